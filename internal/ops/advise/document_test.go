package advise

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/config"
)

var update = flag.Bool("update", false, "write docs/reference/client-settings.md anew")

func TestDocumentation(t *testing.T) {
	const file = "../../../docs/reference/client-settings.md"
	want := document(t)
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("docs/reference/client-settings.md is out of date (go test ./internal/ops/advise -run Documentation -update):\n%s", diff)
	}
}

// typical is a cluster with profile balanced, an address and a name.
func typical() Facts {
	return Facts{Lease: usualLease, WaitTimeout: usualWait, Longest: usualLongest, Ways: []Way{
		{Host: "10.77.0.50", Port: 3306}, {Host: "db.example.org", Port: 3306, Name: true, Kept: time.Second}}}
}

func document(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString(documentHead)
	times(t, &b)

	b.WriteString("\n## Every kind of client\n\nWith profile balanced, a `wait_timeout` of 8 hours and statements of up to a minute.\n")
	for _, k := range Kinds() {
		kind(t, &b, k)
	}

	b.WriteString("\n## The client's kernel, and the servers\n\n| where | key | value | what |\n|---|---|---|---|\n")
	r := rulesOf(typical())
	for _, s := range append(r.patient.system(), r.server()) {
		row(&b, s)
	}
	b.WriteString("\nThe first four are for clients that cannot set options of their own connections. In a container they hold for that alone.\n")

	b.WriteString("\n## What not to set\n\n| for | not | because |\n|---|---|---|\n")
	for _, line := range avoided() {
		b.WriteString(line)
	}
	b.WriteString("\n## After the first switch\n")
	for _, a := range answers(r) {
		fmt.Fprintf(&b, "\n**%s** %s\n", a.Question, a.Answer)
	}
	return b.String()
}

// times shows what the rules come to with each profile.
func times(t *testing.T, b *strings.Builder) {
	t.Helper()
	keys := config.Keys()
	lease := keys[slices.IndexFunc(keys, func(k config.Key) bool { return k.Path == "timing.lease" })]
	var columns [][]limit
	for _, text := range []string{lease.Fast, lease.Balanced, lease.WAN} {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		f := typical()
		f.Lease = d
		r := rulesOf(f)
		columns = append(columns, []limit{r.connect, r.acquire, r.read, r.write, r.check, r.lifetime, r.idle, r.ping, r.probe.idle,
			r.probe.unanswered})
	}

	b.WriteString("| what | fast | balanced | wan |\n|---|---|---|---|\n")
	for i, l := range columns[1] {
		why := regexp.MustCompile(` \([^)]*\)`).ReplaceAllString(l.why, "") // a value of one profile
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", why, short(columns[0][i].is), short(l.is), short(columns[2][i].is))
	}
}

// kind has what only this one needs: what is alike for all stands below.
func kind(t *testing.T, b *strings.Builder, k Kind) {
	t.Helper()
	a, err := For(k.Name, typical())
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(b, "\n### %s\n\n`--for %s`", k.Title, k.Name)
	if len(k.Also) > 0 {
		fmt.Fprintf(b, ", also known as %s", strings.Join(k.Also, ", "))
	}
	b.WriteString("\n\n| where | key | value | what |\n|---|---|---|---|\n")
	for _, s := range a.Settings {
		if s.Where != System && s.Where != Server {
			row(b, s)
		}
	}
}

func row(b *strings.Builder, s Setting) {
	what, _, _ := strings.Cut(s.Reason, ": ") // why stands in the first table
	where := string(s.Where)
	if s.Call != "" {
		where += ", " + s.Call
	}
	fmt.Fprintf(b, "| %s | `%s` | `%s` | %s |\n", where, s.Key, s.Value, what)
}

// avoided has a line for each thing that does harm, with all whom it concerns.
func avoided() (lines []string) {
	whom := map[Avoid][]string{}
	var order []Avoid
	for _, k := range Kinds() {
		for _, a := range k.avoid {
			if whom[a] == nil {
				order = append(order, a)
			}
			whom[a] = append(whom[a], k.Name)
		}
	}
	for _, a := range order {
		lines = append(lines, fmt.Sprintf("| %s | %s | %s |\n", strings.Join(whom[a], ", "), a.What, a.Reason))
	}
	return lines
}

const documentHead = `# Settings for clients

<!-- Written by a test from internal/ops/advise. Do not edit: change the rules or kinds there, then run
     go test ./internal/ops/advise -run Documentation -update -->

With the right settings a driver or pool comes through a [switch](../clients.md#open-connections-during-a-switch) with a short wait instead
of minutes of errors. On any node, this prints those for your cluster, each with its reason, and
ready to be pasted:

` + "```" + `
baton advise client                            # which kinds of clients there are
baton advise client --for hikari
baton advise client --for go --longest 5m      # your longest statement takes 5 minutes
baton advise client --for php --config ./baton.yaml
` + "```" + `

The values follow from the cluster's lease, the servers' ` + "`wait_timeout`" + ` and what leads clients to the
primary. Where no agent answers, the configuration is enough; what is then not known is said.
` + "`-o json`" + ` is for programs: each setting has ` + "`where`" + ` it is written, ` + "`key`, `value`" + ` and ` + "`reason`" + `.

## How long things may take

`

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

var update = flag.Bool("update", false, "regenerate docs/reference/client-settings.md and testdata/settings.golden")

func TestDocumentation_MatchesClientAdvice(t *testing.T) {
	compareWithFile(t, "../../../docs/reference/client-settings.md", renderDocument(t))
}

func TestRecommendClientSettings_MatchesGoldenFile(t *testing.T) {
	compareWithFile(t, "testdata/settings.golden", renderAllSettings(t))
}

func compareWithFile(t *testing.T, file, want string) {
	t.Helper()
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
		t.Errorf("%s is out of date (go test ./internal/ops/advise -update):\n%s", file, diff)
	}
}

// typicalFacts describes a cluster with the profile balanced, a DNS name and an IP address.
// With these facts, every setting applies.
func typicalFacts() ClusterInfo {
	return ClusterInfo{Lease: defaultLease, WaitTimeout: defaultWaitTimeout, LongestStatement: time.Minute, PrimaryAddresses: []ConnectAddress{
		{Host: "db.example.org", Port: 3306, Name: true, TTL: time.Second}, {Host: "10.77.0.50", Port: 3306}}}
}

func renderDocument(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString(documentHeader)
	writeTimeoutTable(t, &b)
	b.WriteString("\n## Settings to avoid\n\n| clients | avoid | reason |\n|---|---|---|\n" + strings.Join(antiPatternRows(), ""))
	return b.String()
}

// renderAllSettings returns the settings of every client kind, and the answers that the command prints.
func renderAllSettings(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("## Settings by kind of client\n")
	for _, k := range ClientKinds() {
		writeKindSection(t, &b, k)
	}

	b.WriteString("\n## Client kernel and server settings\n\n| where | key | value | purpose |\n|---|---|---|---|\n")
	r := deriveTimeouts(typicalFacts())
	for _, s := range append(r.systemKeepalive.sysctlSettings(), r.serverWaitTimeoutSetting()) {
		writeSettingRow(&b, s)
	}

	b.WriteString("\n## Frequently asked questions\n")
	for _, a := range buildFAQ(r) {
		fmt.Fprintf(&b, "\n**%s** %s\n", a.Question, a.Answer)
	}
	return b.String()
}

// writeTimeoutTable writes a table of the recommended timeouts for each profile.
func writeTimeoutTable(t *testing.T, b *strings.Builder) {
	t.Helper()
	keys := config.Keys()
	lease := keys[slices.IndexFunc(keys, func(k config.Key) bool { return k.Path == "timing.lease" })]
	var columns [][]durationWithReason
	for _, text := range []string{lease.FastDefault, lease.BalancedDefault, lease.WANDefault} {
		d, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		f := typicalFacts()
		f.Lease = d
		r := deriveTimeouts(f)
		columns = append(columns, []durationWithReason{r.connect, r.acquireConnection, r.read, r.write, r.pingTimeout, r.lifetime, r.idle, r.pingInterval, r.socketKeepalive.idle,
			r.socketKeepalive.userTimeout})
	}

	b.WriteString("| timeout | fast | balanced | wan |\n|---|---|---|---|\n")
	for i, l := range columns[1] {
		why := regexp.MustCompile(` \([^)]*\)`).ReplaceAllString(l.reason, "") // remove values that are specific to one profile
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", why, formatDuration(columns[0][i].value), formatDuration(l.value), formatDuration(columns[2][i].value))
	}
}

// writeKindSection writes the settings that are specific to one client kind. The common settings
// follow in a later section.
func writeKindSection(t *testing.T, b *strings.Builder, k ClientKind) {
	t.Helper()
	fmt.Fprintf(b, "\n### %s\n\n`--for %s`", k.Title, k.Name)
	if len(k.Aliases) > 0 {
		fmt.Fprintf(b, ", also known as %s", strings.Join(k.Aliases, ", "))
	}
	b.WriteString("\n")
	rows := settingRows(t, k.Name)
	for _, driver := range []struct{ name, link string }{{"connectorj", "[MySQL Connector/J](#mysql-connectorj)"}, {"pymysql", "[PyMySQL](#pymysql)"}} {
		shared := settingRows(t, driver.name)
		own := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(shared, row) })
		if k.Name != driver.name && len(own)+len(shared) == len(rows) {
			fmt.Fprintf(b, "\n**All settings of %s apply here too.**\n", driver.link)
			rows = own
		}
	}
	if len(rows) > 0 {
		b.WriteString("\n| where | key | value | purpose |\n|---|---|---|---|\n" + strings.Join(rows, ""))
	}
}

// settingRows returns the table rows of a client kind, without the kernel and server settings.
func settingRows(t *testing.T, kind string) []string {
	t.Helper()
	a, err := RecommendClientSettings(kind, typicalFacts())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, s := range a.Settings {
		if s.Where != System && s.Where != Server {
			writeSettingRow(&b, s)
		}
	}
	return slices.Collect(strings.Lines(b.String()))
}

func writeSettingRow(b *strings.Builder, s Setting) {
	what, _, _ := strings.Cut(s.Reason, ": ") // the reason is in the first table
	where := string(s.Where)
	if s.Call != "" {
		where += ", " + s.Call
	}
	fmt.Fprintf(b, "| %s | `%s` | `%s` | %s |\n", where, s.Key, s.Value, what)
}

// antiPatternRows returns a table row for each anti-pattern, with all client kinds that it applies
// to.
func antiPatternRows() (lines []string) {
	kindsOf := map[AntiPattern][]string{}
	var order []AntiPattern
	for _, k := range ClientKinds() {
		for _, a := range k.avoid {
			if kindsOf[a] == nil {
				order = append(order, a)
			}
			kindsOf[a] = append(kindsOf[a], k.Name)
		}
	}
	for _, a := range order {
		lines = append(lines, fmt.Sprintf("| %s | %s | %s |\n", strings.Join(kindsOf[a], ", "), a.What, a.Reason))
	}
	return lines
}

const documentHeader = `# Client settings

[中文](../zh/reference/client-settings.md)

<!-- Generated from internal/ops/advise. Do not edit: change the rules or client kinds there, then run
go test ./internal/ops/advise -run Documentation -update -->

With the right settings, a driver or pool recovers from a [failover or switchover](../clients/access.md#open-connections-during-failover-and-switchover) after a short wait, instead of returning errors for minutes.
These commands print the settings for your cluster, with their reasons and code to paste. They know the common clients of Java, Python, PHP, Node.js, Ruby, Perl and Go.

` + "```" + `
baton advise client                            # list the supported kinds of clients
baton advise client --for hikari
baton advise client --for go --connect db.example.org:3306   # the address that this client uses
baton advise client --for go --longest 5m      # add a read timeout for statements of up to 5 minutes
baton advise client --for php --config ./baton.yaml
` + "```" + `

With ` + "`-o json`" + `, each setting has the fields ` + "`where`" + `, ` + "`key`" + `, ` + "`value`" + ` and ` + "`reason`" + `, and ` + "`files`" + ` holds the code.
The files for Java pools are for Spring Boot 3; Druid also needs ` + "`druid-spring-boot-3-starter`" + `.
` + "`make bench-clients`" + ` runs the printed files: first a statement of 70 s, then writes during faults. It changes only their TLS options.

## What the settings do

- **They reject a read-only server.** Otherwise a pool that reconnects while a DNS name still resolves to the old primary keeps that connection, and every write fails with error 1290.
  The initial statement ` + "`SET @read_only = (SELECT 0 UNION SELECT @@read_only <> 'OFF')`" + ` fails there with error 1242. Remove it from pools that read from replicas, and behind ProxySQL.
- **They end connections to a lost host.** TCP keepalive covers only idle connections, and ` + "`TCP_USER_TIMEOUT`" + ` only those with a statement in progress, so a DNS name or site VIPs need both.
  With a keepalive time and interval of 1 s, 3 probes and a user timeout of 3 s, every dead connection closes within 4 s. Clients that cannot set socket options get kernel settings, which in a container apply only to that container.
- **They do not limit the duration of a statement unless you pass ` + "`--longest`" + `.** But ` + "`TCP_USER_TIMEOUT`" + ` also aborts a ` + "`LOAD DATA LOCAL`" + ` that waits for a lock, so omit it for bulk loads.
- **They allow the first login to a new MySQL primary.** With ` + "`caching_sha2_password`" + `, that needs TLS or the server's public key.

**HikariCP can fail a request although the new primary is ready**, if Baton cannot reset its idle connections. It validates them one at a time, for ` + "`validationTimeout`" + ` (1 s) each,
so ten dead connections fail one request after 10 s (` + "`Connection is not available`" + `). That request has sent nothing, and is safe to retry.
To make it wait instead, increase ` + "`connectionTimeout`" + ` by the pool size times ` + "`validationTimeout`" + ` (not measured).

## Timeouts

The values assume a ` + "`wait_timeout`" + ` of 8 hours and ` + "`--longest 1m`" + `.

`

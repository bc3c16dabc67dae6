package e2e_test

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/workload"
)

// TestAProgramThatUsesTheClientComesBack: whatever happens to the primary, no error reaches
// code that allows a repetition, and nothing is written twice.
func TestAProgramThatUsesTheClientComesBack(t *testing.T) {
	programComesBack(t, config.MariaDB)
}

func programComesBack(t *testing.T, flavor string) {
	program := buildProgram(t)
	l := shared(t, flavor)
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	for name, columns := range map[string]string{"once": "id BIGINT NOT NULL, KEY (id)", "often": "id BIGINT PRIMARY KEY"} {
		if err := l.Servers.Do(inTime(t), primaryOf(t, l), "DROP TABLE IF EXISTS app."+name,
			"CREATE TABLE app."+name+" ("+columns+") ENGINE=InnoDB"); err != nil {
			t.Fatal(err)
		}
	}

	for _, fault := range []string{"switchover", "crash", "power", "freeze", "partition", "agent-kill"} {
		t.Run(fault, func(t *testing.T) {
			if err := l.WaitSteady(inTime(t)); err != nil {
				t.Fatal(err)
			}
			old := primaryOf(t, l)
			if err := l.Servers.Do(inTime(t), old, "DELETE FROM app.once", "DELETE FROM app.often"); err != nil {
				t.Fatal(err)
			}
			others, err := l.Load.Start(inTime(t), load.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer others.Stop()
			told := startProgram(t, l, program, false)
			if err := others.UntilEach(inTime(t), others.Now()); err != nil {
				t.Fatal(err)
			}

			waitRows(t, l, old, "app.once")
			inject(t, l, fault, old)
			anotherServes(t, l, old)
			if err := others.UntilEach(inTime(t), others.Now()); err != nil {
				t.Fatal(err)
			}
			waitRows(t, l, primaryOf(t, l), "app.once")
			w := told()
			if _, err := l.Faults.Heal(inTime(t)); err != nil {
				t.Fatal(err)
			}
			if err := l.Settle(inTime(t)); err != nil {
				t.Fatal(err)
			}
			judge(t, l, w)
			t.Logf("%d and %d writes, %d unsure; after others over the virtual address: %s", len(w.Once), len(w.Often),
				len(w.Unsure), behind(w, others.Stop()))
		})
	}
}

// behind is how long after the first client that writes all the time the program had an
// answer of the new primary.
func behind(w workload.Report, j load.Journal) time.Duration {
	if len(w.Acks) < 2 {
		return 0
	}
	now := w.Acks[len(w.Acks)-1]
	first := time.Duration(-1)
	for _, a := range j.Acks {
		if int(a.Server) == now.Server && (first < 0 || a.Acked < first) {
			first = a.Acked
		}
	}
	return now.At.Sub(j.Start.Add(first))
}

// buildProgram builds the application that uses the connector, and returns its path.
func buildProgram(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "application")
	build := exec.CommandContext(inTime(t), "go", "build", "-C", "../client", "-o", program, "./application")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the application: %v\n%s", err, out)
	}
	return program
}

// startProgram runs a program on a client's host. told ends it, and returns what it wrote.
func startProgram(t *testing.T, l *lab.Lab, program string, mixed bool) (told func() workload.Report) {
	t.Helper()
	p := workload.Config{DSN: "app:" + l.Secrets.App + "@/app", Port: lab.HTTPPort, Mixed: mixed}
	if mixed {
		p.DSN += "?multiStatements=true"
	}
	for _, n := range l.DataNodes() {
		host, _, _ := strings.Cut(l.DirectAddress(n), ":")
		p.Hosts = append(p.Hosts, host)
	}
	text, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(inTime(t), "ip", "netns", "exec", "baton-"+l.Name+"-"+l.Clients()[0], program, string(text))
	var out, complaint bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaint
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() (w workload.Report) {
		t.Helper()
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Fatalf("%v: %s", err, complaint.String())
		}
		if err := json.Unmarshal(out.Bytes(), &w); err != nil {
			t.Fatal(err)
		}
		return w
	}
}

// waitRows waits until a table grows.
func waitRows(t *testing.T, l *lab.Lab, node, table string) {
	t.Helper()
	count := func() (string, error) { return l.Servers.Ask(inTime(t), node, "SELECT COUNT(*) FROM "+table) }
	before, err := count()
	for now := before; err == nil && now == before; now, err = count() {
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// judge compares what a program was told with what is there.
func judge(t *testing.T, l *lab.Lab, w workload.Report) {
	t.Helper()
	if len(w.Once) == 0 || len(w.Often) == 0 || len(w.Acks) < 2 {
		t.Errorf("the program wrote %d and %d rows, on %v: nothing is shown", len(w.Once), len(w.Often), w.Acks)
	}
	for _, e := range w.Errors {
		t.Errorf("an error reached the program: %s", e)
	}
	times := map[string]map[int64]int{"once": {}, "often": {}}
	for table, seen := range times {
		list, err := l.Servers.Ask(inTime(t), primaryOf(t, l), "SELECT JSON_ARRAYAGG(id) FROM app."+table)
		if err != nil {
			t.Fatal(err)
		}
		var ids []int64
		if err := json.Unmarshal([]byte(list), &ids); err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			seen[id]++
		}
	}

	for _, id := range w.Once {
		if n := times["once"][id]; n != 1 {
			t.Errorf("row %d, which was acknowledged, is there %d times", id, n)
		}
	}
	for _, id := range w.Unsure {
		if n := times["once"][id]; n > 1 {
			t.Errorf("row %d, of which nobody knows, is there %d times", id, n)
		}
	}
	for _, id := range w.Often {
		if times["often"][id] != 1 {
			t.Errorf("row %d is missing", id)
		}
	}
}

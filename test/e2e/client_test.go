//go:build lab

package e2e_test

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/workload"
)

// TestConnector_RecoversFromPrimaryFaults injects faults on the primary while an application uses
// the Go connector. Code that allows retries must see no error, and no row may be written twice.
func TestConnector_RecoversFromPrimaryFaults(t *testing.T) {
	testConnectorRecovers(t, flavor.MariaDB)
}

func testConnectorRecovers(t *testing.T, flavor string) {
	program := buildTestApplication(t)
	l := useSharedLab(t, flavor)
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
	for name, columns := range map[string]string{"once": "id BIGINT NOT NULL, KEY (id)", "often": "id BIGINT PRIMARY KEY"} {
		if err := l.Servers.Exec(testContext(t), currentPrimary(t, l), "DROP TABLE IF EXISTS app."+name,
			"CREATE TABLE app."+name+" ("+columns+") ENGINE=InnoDB"); err != nil {
			t.Fatal(err)
		}
	}

	for _, fault := range []string{"switchover", "crash", "power", "freeze", "partition", "agent-kill"} {
		t.Run(fault, func(t *testing.T) {
			if err := l.WaitSteady(testContext(t)); err != nil {
				t.Fatal(err)
			}
			old := currentPrimary(t, l)
			if err := l.Servers.Exec(testContext(t), old, "DELETE FROM app.once", "DELETE FROM app.often"); err != nil {
				t.Fatal(err)
			}
			others, err := l.Load.Start(testContext(t), load.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer others.Stop()
			finish := startTestApplication(t, l, program, false)
			if err := others.WaitForAckOnEachHost(testContext(t), others.Now()); err != nil {
				t.Fatal(err)
			}

			waitForNewRows(t, l, old, "app.once")
			mustInjectFault(t, l, fault, old)
			waitForNewPrimary(t, l, old)
			if err := others.WaitForAckOnEachHost(testContext(t), others.Now()); err != nil {
				t.Fatal(err)
			}
			waitForNewRows(t, l, currentPrimary(t, l), "app.once")
			w := finish()
			if _, err := l.Faults.Heal(testContext(t)); err != nil {
				t.Fatal(err)
			}
			if err := l.RestoreSteadyState(testContext(t)); err != nil {
				t.Fatal(err)
			}
			checkApplicationWrites(t, l, w)
			t.Logf("%d non-idempotent writes, %d idempotent writes, %d with unknown outcome; recovered later than the VIP clients by %s", len(w.Transactional), len(w.Idempotent),
				len(w.Uncertain), connectorRecoveryDelay(w, others.Stop()))
		})
	}
}

// connectorRecoveryDelay returns how much later than the first continuously writing client the
// application got a response from the new primary.
func connectorRecoveryDelay(w workload.Report, j load.Journal) time.Duration {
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

// buildTestApplication builds the application that uses the connector, and returns its path.
func buildTestApplication(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "application")
	build := exec.CommandContext(testContext(t), "go", "build", "-C", "../client", "-o", program, "./application")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the application: %v\n%s", err, out)
	}
	return program
}

// startTestApplication runs the application on a client host. The returned function stops it and
// returns its report of the rows that it wrote.
func startTestApplication(t *testing.T, l *lab.Lab, program string, mixed bool) (finish func() workload.Report) {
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

	cmd := exec.CommandContext(testContext(t), "ip", "netns", "exec", "baton-"+l.Name+"-"+l.ClientHosts()[0], program, string(text))
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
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
			t.Fatalf("%v: %s", err, stderr.String())
		}
		if err := json.Unmarshal(out.Bytes(), &w); err != nil {
			t.Fatal(err)
		}
		return w
	}
}

// waitForNewRows waits until the number of rows in a table changes.
func waitForNewRows(t *testing.T, l *lab.Lab, node, table string) {
	t.Helper()
	count := func() (string, error) {
		return l.Servers.QueryValue(testContext(t), node, "SELECT COUNT(*) FROM "+table)
	}
	before, err := count()
	for now := before; err == nil && now == before; now, err = count() {
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// checkApplicationWrites compares the results that the application received with the rows stored on
// the primary.
func checkApplicationWrites(t *testing.T, l *lab.Lab, w workload.Report) {
	t.Helper()
	if len(w.Transactional) == 0 || len(w.Idempotent) == 0 || len(w.Acks) < 2 {
		t.Errorf("test is inconclusive: the application wrote %d and %d rows, with acknowledgements %v", len(w.Transactional), len(w.Idempotent), w.Acks)
	}
	for _, e := range w.Errors {
		t.Errorf("the application received an error: %s", e)
	}
	times := map[string]map[int64]int{"once": {}, "often": {}}
	for table, seen := range times {
		list, err := l.Servers.QueryValue(testContext(t), currentPrimary(t, l), "SELECT JSON_ARRAYAGG(id) FROM app."+table)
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

	for _, id := range w.Transactional {
		if n := times["once"][id]; n != 1 {
			t.Errorf("acknowledged row %d is stored %d times, want once", id, n)
		}
	}
	for _, id := range w.Uncertain {
		if n := times["once"][id]; n > 1 {
			t.Errorf("row %d, whose write had an unknown outcome, is stored %d times, want at most once", id, n)
		}
	}
	for _, id := range w.Idempotent {
		if times["often"][id] != 1 {
			t.Errorf("row %d is missing", id)
		}
	}
}

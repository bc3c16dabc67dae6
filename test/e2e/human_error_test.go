//go:build lab

package e2e_test

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestManualServerChanges_CauseNoFailover makes changes that administrators often make manually and
// forget to undo. None may cause a failover. Replication must recover automatically, and clients
// must keep writing.
func TestManualServerChanges_CauseNoFailover(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	a, b := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	mustRunBaton(t, l, primary, "config", "set", "timing.backup=2s") // by default, a stopped applier stays stopped for hours
	defer mustRunBaton(t, l, primary, "config", "undo")
	do := func(node string, statements ...string) {
		t.Helper()
		if err := l.Servers.Exec(ctx, node, statements...); err != nil {
			t.Fatal(err)
		}
	}
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	for _, change := range []struct {
		name string
		do   func()
	}{
		{"the primary is set read-only", func() { do(primary, "SET GLOBAL read_only = ON") }},
		{"a replica is set writable", func() { do(a, "SET GLOBAL read_only = OFF") }},
		{"replication is stopped everywhere", func() { do(a, "STOP SLAVE"); do(b, "STOP SLAVE") }},
		{"an applier is stopped", func() { do(a, "STOP SLAVE SQL_THREAD") }},
		{"a replica's source configuration is reset", func() { do(b, "STOP SLAVE", "RESET SLAVE ALL") }},
		{"a replica's binary logs are removed", func() { do(a, "RESET MASTER") }},
		{"logs are rotated and purged", func() {
			for _, n := range l.DataNodes() {
				do(n, "FLUSH LOGS", "FLUSH HOSTS", "FLUSH PRIVILEGES", "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
			}
		}},
		{"Baton's and the replicas' sessions are killed repeatedly", func() {
			for range 10 {
				for _, user := range []string{"baton", "baton_probe", "baton_repl"} {
					killUserSessions(t, l, primary, user)
				}
			}
		}},
		{"system tables are upgraded", func() {
			for _, n := range []string{primary, a} {
				upgrade := exec.CommandContext(ctx, "mariadb-upgrade", "--no-defaults", "--force", "--user=root",
					"--socket="+filepath.Join(l.Dir, n, "mysqld.sock"))
				if out, err := upgrade.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
		}},
	} {
		done := c.Now()
		change.do()
		if err := l.WaitSteady(ctx); err != nil {
			t.Fatalf("%s: %v", change.name, err)
		}
		if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
			t.Fatalf("%s: %v", change.name, err)
		}
		t.Logf("%s: the cluster recovered after %s", change.name, (c.Now() - done).Round(time.Millisecond))
	}
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	assertPrimaryUnchanged(t, primary, v)
	for _, n := range l.DataNodes() {
		if got, err := l.Servers.QueryValue(ctx, n, "SELECT @@read_only"); err != nil || (got == "0") != (n == primary) {
			t.Errorf("unexpected read_only on %s: %s (error: %v)", n, got, err)
		}
	}

	// A prepared XA transaction is replicated and does not block a switchover.
	do(primary, "XA START 'left'", "INSERT INTO app.writes VALUES (1, 1, 1, 1)", "XA END 'left'", "XA PREPARE 'left'")
	if err := l.Agents.Switchover(ctx, a); err != nil {
		t.Fatal(err)
	}
	do(a, "XA COMMIT 'left'")
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

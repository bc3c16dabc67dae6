package e2e_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestSwitchover_LongStatementDoesNotBlockWrites runs a long statement that prevents the server
// from becoming read-only. Clients must not be affected, and the switchover's error must name the
// user who ran the statement.
func TestSwitchover_LongStatementDoesNotBlockWrites(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	if err := l.Servers.Exec(ctx, primary, "CREATE TABLE IF NOT EXISTS app.slow (n INT)"); err != nil {
		t.Fatal(err)
	}
	mustRunBaton(t, l, primary, "config", "set", "timing.catch_up=10s")
	defer mustRunBaton(t, l, primary, "config", "undo")
	ended := make(chan error, 1)
	insert := exec.CommandContext(ctx, "mariadb", "--no-defaults",
		"--socket="+filepath.Join(l.Dir, primary, "mysqld.sock"), "--user=root", // this client has no timeout
		"--execute=INSERT INTO app.slow SELECT SLEEP(1000)")
	go func() { ended <- insert.Run() }()
	const find = "SELECT IFNULL(MAX(id), 0) FROM information_schema.processlist WHERE time > 0 AND info LIKE 'INSERT INTO app.slow%'"
	var thread string
	err := lab.WaitUntil(ctx, "the statement has been running for a second", func(ctx context.Context) (err error) {
		if thread, err = l.Servers.QueryValue(ctx, primary, find); err == nil && thread == "0" {
			err = fmt.Errorf("the statement is not running yet")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	switchoverErr := make(chan error, 1)
	go func() { switchoverErr <- l.Agents.Switchover(ctx, "") }()
	err = waitStatus(ctx, l, "the switchover is in the handoff phase", []string{primary}, func(s api.Status) error {
		if waiting := fmt.Sprint(s.Waiting); s.Phase != cluster.PhaseSteady || !strings.Contains(waiting, "INSERT of root") {
			return fmt.Errorf("phase %s, waiting for %s", s.Phase, waiting)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
			t.Fatalf("clients cannot write while the switchover waits: %v", err)
		}
	}
	if err := <-switchoverErr; err == nil || !strings.Contains(err.Error(), "(timing.catch_up): INSERT of root") {
		t.Errorf("switchover returned %v, want an error that names the blocking statement and its user", err)
	}
	if err := l.Servers.Exec(ctx, primary, "KILL QUERY "+thread); err != nil {
		t.Error(err)
	}
	<-ended
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	if len(v.Failures) != 0 || v.Servers[primary] != v.Acknowledged {
		t.Errorf("clients were affected: failures %v, writes per server %v", v.Failures, v.Servers)
	}
	t.Logf("outage %.0f ms", v.OutageMS)
}

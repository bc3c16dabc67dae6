package e2e_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestClientsWriteWhileASwitchoverWaitsForAStatement: somebody's statement keeps the
// server from turning read-only. Clients notice nothing, and whoever asked for the
// switchover is told whose statement that was.
func TestClientsWriteWhileASwitchoverWaitsForAStatement(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	if err := l.Servers.Do(ctx, primary, "CREATE TABLE IF NOT EXISTS app.slow (n INT)"); err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "config", "set", "timing.catch_up=10s")
	defer baton(t, l, primary, "config", "undo")
	ended := make(chan error, 1)
	insert := exec.CommandContext(ctx, "mariadb", "--no-defaults",
		"--socket="+filepath.Join(l.Dir, primary, "mysqld.sock"), "--user=root", // without a time limit
		"--execute=INSERT INTO app.slow SELECT SLEEP(1000)")
	go func() { ended <- insert.Run() }()
	const find = "SELECT IFNULL(MAX(id), 0) FROM information_schema.processlist WHERE time > 0 AND info LIKE 'INSERT INTO app.slow%'"
	var thread string
	err := lab.Until(ctx, "the statement has been running for a second", func(ctx context.Context) (err error) {
		if thread, err = l.Servers.Ask(ctx, primary, find); err == nil && thread == "0" {
			err = fmt.Errorf("it does not run yet")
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
	told := make(chan error, 1)
	go func() { told <- l.Agents.Switchover(ctx, "") }()
	err = waitStatus(ctx, l, "the switchover waits", []string{primary}, func(s api.Status) error {
		if waiting := fmt.Sprint(s.Waiting); s.Phase != cluster.PhaseSteady || !strings.Contains(waiting, "INSERT of root") {
			return fmt.Errorf("phase %s, waiting for %s", s.Phase, waiting)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if err := c.UntilEach(ctx, c.Now()); err != nil {
			t.Fatalf("clients cannot write while the switchover waits: %v", err)
		}
	}
	if err := <-told; err == nil || !strings.Contains(err.Error(), "(timing.catch_up): INSERT of root") {
		t.Errorf("told %v, want whose statement it waited for", err)
	}
	if err := l.Servers.Do(ctx, primary, "KILL QUERY "+thread); err != nil {
		t.Error(err)
	}
	<-ended
	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	if len(v.Failures) != 0 || v.Servers[primary] != v.Acknowledged {
		t.Errorf("clients noticed: failures %v, by server %v", v.Failures, v.Servers)
	}
	t.Logf("outage %.0f ms", v.OutageMS)
}

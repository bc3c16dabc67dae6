//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
	mustRunBaton(t, l, primary, "config", "set", "timing.catch_up=10s") // the test waits for this timeout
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

	c, err := l.Load.Start(ctx, load.Options{ConnectTimeout: 5 * time.Second, ResponseTimeout: 5 * time.Second}) // the machine may be busy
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
	for i := 0; i < 10 || len(switchoverErr) == 0; i++ {
		// The clients' timeouts would hide a short attempt to stop writes.
		const attempts = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SET GLOBAL %read_only = ON'"
		if st, err := l.Agents.Status(ctx, primary); err == nil && st.Phase != cluster.PhaseSteady || mustQueryValue(t, l, primary, attempts) != "0" {
			t.Fatalf("the switchover tries to stop writes while the statement runs (phase %s)", st.Phase)
		}
		if err := c.WaitForAckOnEachHost(ctx, c.Now()+100*time.Millisecond); err != nil {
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

// MariaDB's process list shows the age of the whole CALL for each statement of a stored program.
func TestSwitchover_DoesNotWaitForLoopingStoredProgram(t *testing.T) {
	l, _, primary := useSteadyLab(t, flavor.MariaDB)
	execOn(t, l, primary, "CREATE TABLE app.looped (n INT)", "CREATE USER looper@localhost", "GRANT ALL ON app.* TO looper@localhost",
		"CREATE PROCEDURE app.forever() SQL SECURITY INVOKER LOOP INSERT INTO app.looped VALUES (1), (SLEEP(0.05)); END LOOP")
	call := exec.CommandContext(testContext(t), "mariadb", "--no-defaults", "--socket="+filepath.Join(l.Dir, primary, "mysqld.sock"),
		"--user=looper", "--execute=CALL app.forever()")
	noError(t, call.Start())
	t.Cleanup(func() { _ = call.Wait() }) // read_only ends the program with an error
	awaitValue(t, l, primary, "SELECT COUNT(*) > 80 FROM app.looped", "1")
	mustRunBaton(t, l, primary, "switchover")
	waitSteady(t, l)
	execOn(t, l, currentPrimary(t, l), "DROP PROCEDURE app.forever", "DROP TABLE app.looped", "DROP USER looper@localhost")
}

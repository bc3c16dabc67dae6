//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestInvalidRequests_RejectedWithoutChanges checks on real servers that an invalid request is
// rejected with a reason and a remedy, and changes nothing. TestReclone_ReplicaGetsCopyAndReplicatesAgain covers invalid
// rejoin requests. The tests of package decide cover all cases of both.
func TestInvalidRequests_RejectedWithoutChanges(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) { testInvalidRequests(t, flavorName) })
	}
}

func testInvalidRequests(t *testing.T, flavor string) {
	l, ctx := useSharedLab(t, flavor), testContext(t)
	waitSteady(t, l)
	before, err := l.Agents.Status(ctx, l.DataNodes()[0])
	if err != nil {
		t.Fatal(err)
	}
	primary := string(before.Primary)
	late, other := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	for _, tt := range []struct{ args, reason, instead string }{
		{"switchover --to db9", "\"db9\" is not a data node", "one of db1, db2, db3"},
		{"failover --yes --to db9", "\"db9\" is not a data node", "one of db1, db2, db3"},
		{"maintenance db9 on", "\"db9\" is not a node", "one of db1, db2, db3"},
		{"switchover --to " + primary, primary + " is the primary already", "name another node"},
		{"rejoin " + primary + " --reclone --yes", primary + " is the primary", "baton switchover"},
	} {
		args := strings.Fields(tt.args)
		assertCommandRejected(t, l, other, tt.reason, args...)
		assertCommandRejected(t, l, other, tt.instead, args...)
	}

	release := createApplyBacklog(t, l, primary, late, 2500)
	agent := api.NewClient(l.ControlSocket(other))
	defer agent.Close()
	noError(t, waitStatus(ctx, l, "the applier of "+late+" is reported as blocked", []string{other}, func(api.Status) error {
		all, err := agent.RawFacts(ctx)
		if state := all.Facts[cluster.NodeName(late)].Server.Replica.Backlog.Current.State; err == nil && state != cluster.ApplierBlocked {
			return fmt.Errorf("its state is %q", state)
		}
		return err
	}))
	assertCommandRejected(t, l, other, "transactions still to apply", "switchover", "--to", late)
	assertCommandRejected(t, l, other, "wait until it has caught up", "switchover", "--to", late)
	release()
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	waitForApplyBacklog(t, l, late, "has caught up according to all agents", func(left uint64) bool { return left == 0 })
	if now, err := l.Agents.Status(ctx, primary); err != nil || now.Epoch != before.Epoch ||
		now.Primary != before.Primary {
		t.Errorf("the cluster changed from epoch %d with primary %s to epoch %d with primary %s (error: %v)", before.Epoch, before.Primary, now.Epoch, now.Primary, err)
	}
	testConcurrentSwitchovers(t, l, primary, late, other)
}

// createApplyBacklog blocks a replica's applier, commits the given number of transactions, and
// waits until all agents report the backlog.
func createApplyBacklog(t *testing.T, l *lab.Lab, primary, late string, transactions int) (release func()) {
	t.Helper()
	ctx := testContext(t)
	if err := l.Servers.Exec(ctx, primary, "CREATE TABLE IF NOT EXISTS app.many (id INT AUTO_INCREMENT PRIMARY KEY, v INT) ENGINE=InnoDB"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	release, err := holdSessionLock(ctx, l, late, "FLUSH TABLES WITH READ LOCK")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	writes := make([]string, transactions)
	for i := range writes {
		writes[i] = fmt.Sprintf("INSERT INTO app.many (v) VALUES (%d)", i)
	}
	if err := l.Servers.Exec(ctx, primary, writes...); err != nil {
		t.Fatal(err)
	}
	waitForApplyBacklog(t, l, late, "has a backlog according to all agents", func(left uint64) bool { return left >= uint64(transactions) })
	return release
}

// waitForApplyBacklog waits until, on every agent, isWanted accepts the number of transactions that
// a replica has received but not applied. The agents learn a replica's position once per heartbeat.
func waitForApplyBacklog(t *testing.T, l *lab.Lab, late, what string, isWanted func(left uint64) bool) {
	t.Helper()
	ctx := testContext(t)
	err := waitStatus(ctx, l, late+" "+what, l.DataNodes(), func(api.Status) error {
		var errs []error
		for _, n := range l.DataNodes() {
			switch left, err := countUnappliedTransactions(ctx, l, n, late); {
			case err != nil:
				errs = append(errs, err)
			case !isWanted(left):
				errs = append(errs, fmt.Errorf("%s reports %d transactions that %s has not applied", n, left, late))
			}
		}
		return errors.Join(errs...)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// countUnappliedTransactions returns the number of transactions that a replica has received but not
// applied, according to its latest fact on the given agent.
func countUnappliedTransactions(ctx context.Context, l *lab.Lab, at, late string) (uint64, error) {
	c := api.NewClient(l.ControlSocket(at))
	defer c.Close()
	all, err := c.RawFacts(ctx)
	srv := all.Facts[cluster.NodeName(late)].Server
	return srv.Replica.Received.Subtract(srv.Executed).Count(), err
}

// testConcurrentSwitchovers requests two switchovers to different nodes at the same time. One must
// succeed, and the other must be rejected with a reason.
func testConcurrentSwitchovers(t *testing.T, l *lab.Lab, primary, a, b string) {
	t.Helper()
	type commandResult struct {
		to, text string
		err      error
	}
	results := make(chan commandResult, 2)
	for at, to := range map[string]string{a: a, b: b} {
		go func() {
			out, err := exec.CommandContext(testContext(t), testEnv.binary, "switchover", "--to", to, "--socket",
				l.ControlSocket(at)).CombinedOutput()
			results <- commandResult{to, string(out), err}
		}()
	}

	won, refusals := "", 0
	for range 2 {
		s := <-results
		var exit *exec.ExitError
		switch {
		case s.err == nil:
			won = s.to
		case errors.As(s.err, &exit) && exit.ExitCode() == 3 &&
			(strings.Contains(s.text, "wait for it to end") || strings.Contains(s.text, "try again")):
			refusals++
		default:
			t.Errorf("switchover to %s failed unexpectedly: %v, %s", s.to, s.err, s.text)
		}
	}

	if won == "" || refusals != 1 {
		t.Fatalf("want one successful and one rejected switchover; got new primary %q and %d rejections", won, refusals)
	}
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if now := currentPrimary(t, l); now != won || now == primary {
		t.Errorf("the primary is %s, but the successful switchover was to %s", now, won)
	}
}

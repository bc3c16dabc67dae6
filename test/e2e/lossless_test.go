//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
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

// TestSemiSync_WeakenedSettingsAreRestored changes settings so that commits can return without an
// acknowledgement, for example with a short timeout or by disabling semi-sync. The agent must
// detect, log and revert each change.
func TestSemiSync_WeakenedSettingsAreRestored(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	for _, c := range []struct{ set, name, want, logged string }{
		{"SET GLOBAL rpl_semi_sync_master_timeout = 1", "rpl_semi_sync_master_timeout", "31536000000",
			"rpl_semi_sync_master_timeout is 1"},
		{"SET GLOBAL rpl_semi_sync_master_wait_no_slave = OFF", "rpl_semi_sync_master_wait_no_slave", "1",
			"rpl_semi_sync_master_wait_no_slave is 0"},
		{"SET GLOBAL rpl_semi_sync_master_enabled = OFF", "rpl_semi_sync_master_enabled", "1", "commits do not wait"},
	} {
		log := filepath.Join(l.Dir, primary, "agent.log")
		before, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Servers.Exec(ctx, primary, c.set); err != nil {
			t.Fatal(err)
		}
		err = waitStatus(ctx, l, c.name+" is restored", []string{primary}, func(api.Status) error {
			got, err := l.Servers.QueryValue(ctx, primary, "SELECT @@global."+c.name)
			if err == nil && got != c.want {
				err = fmt.Errorf("the value is %s", got)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		// The agent logs a condition only when it begins, so it must end before the next change.
		if _, err := waitCondition(ctx, l, primary, cluster.SemiSyncOff, false); err != nil {
			t.Fatal(err)
		}
		var after []byte // the status may be older than the condition
		waitForCondition(t, "the log shows that the condition began and ended", func(context.Context) (err error) {
			if after, err = os.ReadFile(log); err == nil && strings.Count(string(after[len(before):]), "what=semi-sync-off") < 2 {
				err = errors.New("a line is missing after " + c.set)
			}
			return err
		})
		if newLog := string(after[len(before):]); !strings.Contains(newLog, "what=semi-sync-off") ||
			!strings.Contains(newLog, c.logged) {
			t.Errorf("after %s the agent did not log %q", c.set, c.logged)
		}
	}

	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

// TestSemiSync_WritesContinueWithoutSemiSyncReplicas freezes all replicas while durability.alone is
// continue. Clients must keep writing, and Baton must report the empty ack set. The replicas must
// rejoin the ack set when they recover. The simulator and the tests of core/decide check that only
// a server with this primary's data can be elected in the meantime.
func TestSemiSync_WritesContinueWithoutSemiSyncReplicas(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	for _, n := range replicaNames(l, primary) {
		mustInjectFault(t, l, "freeze", n) // a killed server would be restarted
	}
	if _, err := waitCondition(ctx, l, primary, cluster.AckSetEmpty, true); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
		t.Fatalf("clients cannot write while the ack set is empty: %v", err)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, c.Now()+time.Second); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	if _, err := waitCondition(ctx, l, currentPrimary(t, l), cluster.AckSetEmpty, false); err != nil {
		t.Error(err)
	}
}

// TestSwitchover_DoesNotHangWhenNoReplicaAcknowledges checks that a switchover either completes or
// fails while all replicas are frozen. The demotion must not hang behind commits that wait for an
// acknowledgement, and clients must be able to write afterwards.
func TestSwitchover_DoesNotHangWhenNoReplicaAcknowledges(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	c := startClients(t, l, load.Options{})
	defer c.Stop()
	rest := replicaNames(l, primary)
	for _, n := range rest {
		mustInjectFault(t, l, "freeze", n)
	}

	// The switchover may be rejected immediately because the candidate does not respond, or it may
	// be rolled back.
	t.Logf("switchover result: %v", l.Agents.Switchover(ctx, rest[0]))
	if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
		t.Fatalf("clients cannot write while the replicas are frozen: %v", err)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, c.Now()+time.Second); err != nil {
		t.Fatalf("the cluster was left without a writable primary: %v", err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
}

// mustInjectFault injects a fault on a host and does not heal it.
func mustInjectFault(t *testing.T, l *lab.Lab, fault, target string) {
	t.Helper()
	f, err := lab.FaultByName(fault)
	if err == nil {
		err = l.Faults.Inject(testContext(t), f, target)
	}
	if err != nil {
		t.Fatal(errors.Join(errors.New("failed to inject a fault on "+target), err))
	}
}

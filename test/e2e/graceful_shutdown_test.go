//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestAgentStop_OnPrimaryTriggersSwitchover stops the primary's agent. No connection may be
// refused, no write may be lost, and the change must count as a switchover, not as a failover.
func TestAgentStop_OnPrimaryTriggersSwitchover(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	c := startClients(t, l, load.Options{})
	defer c.Stop()
	if err := l.Agents.Stop(ctx, primary); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	others := replicaNames(l, primary)
	err := waitStatus(ctx, l, "the switchover has completed", others, func(s api.Status) error {
		if string(s.Primary) == primary || s.Phase != cluster.PhaseSteady || s.Reason != cluster.SwitchoverRequested {
			return fmt.Errorf("the primary is %s, the phase is %s, the reason is %s", s.Primary, s.Phase, s.Reason)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if err := l.Agents.Start(ctx, primary); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	// The running agents save their steps asynchronously. A step of the exited agent would stay unfinished.
	waitForCondition(t, "all steps in the history have ended", func(context.Context) error {
		history, err := runBaton(t, l, primary, "history", "last")
		if strings.Contains(history, "not ended") {
			return fmt.Errorf("the agent exited without recording its part of the switchover in the history:\n%s", history)
		}
		return err
	})
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	if len(v.Connects.Failed) != 0 {
		t.Errorf("connection attempts failed: %v", v.Connects.Failed)
	}
	t.Logf("outage %.0f ms, failures %v, connection attempts %+v", v.OutageMS, v.Failures, v.Connects)
}

// TestServerShutdown_TriggersImmediateFailover sends SHUTDOWN to the primary's server. The failover
// must not wait for the process to exit, which can take minutes.
func TestServerShutdown_TriggersImmediateFailover(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	c := startClients(t, l, load.Options{})
	defer c.Stop()
	if err := l.Servers.Exec(ctx, primary, "SHUTDOWN"); err != nil {
		t.Fatal(err)
	}
	others := replicaNames(l, primary)
	err := waitStatus(ctx, l, "another node is primary and the status gives the reason", others, func(s api.Status) error {
		if string(s.Primary) == primary || s.Phase != cluster.PhaseSteady ||
			s.Detail != "the server of "+primary+" was shut down" {
			return fmt.Errorf("the primary is %s, the phase is %s, the detail is: %s", s.Primary, s.Phase, s.Detail)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	if err := l.RestoreSteadyState(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	t.Logf("outage %.0f ms, failures %v", v.OutageMS, v.Failures)
}

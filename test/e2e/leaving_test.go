package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestWhoStopsThePrimarysAgentGetsAPlannedSwitch: nobody is refused, nothing is lost, and
// no failure is counted.
func TestWhoStopsThePrimarysAgentGetsAPlannedSwitch(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	if err := l.Agents.Stop(ctx, primary); err != nil {
		t.Fatal(err)
	}
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	others := replicas(l, primary)
	err = waitStatus(ctx, l, "the role has moved as planned", others, func(s api.Status) error {
		if string(s.Primary) == primary || s.Phase != cluster.PhaseSteady || s.Reason != cluster.SwitchoverRequested {
			return fmt.Errorf("%s is primary, %s, because of %s", s.Primary, s.Phase, s.Reason)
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
	if told := baton(t, l, primary, "history", "last"); strings.Contains(told, "not ended") {
		t.Errorf("the agent left without having told how it handed the role over:\n%s", told)
	}
	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	if len(v.Connects.Failed) != 0 {
		t.Errorf("connects failed: %v", v.Connects.Failed)
	}
	t.Logf("outage %.0f ms, failures %v, connects %+v", v.OutageMS, v.Failures, v.Connects)
}

// TestWhoShutsTheServerDownIsTakenAtHisWord: nobody waits until its process has
// ended, which may take minutes.
func TestWhoShutsTheServerDownIsTakenAtHisWord(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Do(ctx, primary, "SHUTDOWN"); err != nil {
		t.Fatal(err)
	}
	others := replicas(l, primary)
	err = waitStatus(ctx, l, "another one is primary, and it is said why", others, func(s api.Status) error {
		if string(s.Primary) == primary || s.Phase != cluster.PhaseSteady ||
			s.Detail != "the server of "+primary+" was shut down" {
			return fmt.Errorf("%s is primary, %s, because %s", s.Primary, s.Phase, s.Detail)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	if err := l.Settle(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	t.Logf("outage %.0f ms, failures %v", v.OutageMS, v.Failures)
}

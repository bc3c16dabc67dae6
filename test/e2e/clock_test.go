//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestClockJump_CausesNoFailover shifts the wall clock of the primary's agent, or of a replica's
// agent, by one hour.
func TestClockJump_CausesNoFailover(t *testing.T) {
	for _, name := range []string{"clock-ahead", "clock-behind"} {
		for _, who := range []string{"primary", "replica"} {
			t.Run(name+"/"+who, func(t *testing.T) {
				l := useSharedLab(t, flavor.MariaDB)
				before := currentPrimary(t, l)
				target := before
				if who == "replica" {
					target = replicaNames(l, before)[0]
				}
				v := runFaultUnderLoad(t, l, name, target)
				assertPrimaryUnchanged(t, before, v)
				t.Logf("longest time without an acknowledged write: %.0f ms", v.OutageMS)
			})
		}
	}
}

// TestClockJump_DoesNotBreakSwitchover runs a switchover while the clock of the primary or of the
// candidate jumps forward and backward continuously.
func TestClockJump_DoesNotBreakSwitchover(t *testing.T) {
	for _, who := range []string{"primary", "replica"} {
		t.Run(who, func(t *testing.T) {
			l := useSharedLab(t, flavor.MariaDB)
			before := currentPrimary(t, l)
			target := before
			if who == "replica" {
				target = replicaNames(l, before)[0] // among equal replicas the first is promoted
			}
			ctx, stop := context.WithCancel(testContext(t))
			stopped := make(chan error, 1)
			go func() { stopped <- jumpClockRepeatedly(ctx, l, target) }()
			v := runFaultUnderLoad(t, l, "switchover", "")
			stop()
			if err := <-stopped; err != nil {
				t.Fatal(err)
			}
			if v.Primary == before || len(v.Servers) != 2 {
				t.Errorf("the primary changed from %s to %s with writes per server %v, want writes on two different primaries", before, v.Primary, v.Servers)
			}
			t.Logf("outage %.0f ms, connection attempts %+v", v.OutageMS, v.Connects)
		})
	}
}

// jumpClockRepeatedly sets a node's clock alternately one hour ahead and one hour behind until ctx
// ends.
func jumpClockRepeatedly(ctx context.Context, l *lab.Lab, node string) error {
	tick := time.NewTicker(30 * time.Millisecond)
	defer tick.Stop()
	for ahead := time.Hour; ; ahead = -ahead {
		select {
		case <-ctx.Done():
			return l.Agents.JumpClock(node, 0)
		case <-tick.C:
		}
		if err := l.Agents.JumpClock(node, ahead); err != nil {
			return err
		}
	}
}

// TestClockJump_FailoverSucceedsAfterHourlyFailoverLimitIsReached checks that the cluster gets a
// new primary although the hourly failover limit has been reached and a replica's clock has jumped
// by one hour. The primary's host loses power.
func TestClockJump_FailoverSucceedsAfterHourlyFailoverLimitIsReached(t *testing.T) {
	for _, name := range []string{"clock-ahead", "clock-behind"} {
		t.Run(name, func(t *testing.T) {
			l, ctx := startLab(t, lab.Options{}), testContext(t)
			runFaultUnderLoad(t, l, "crash", "")
			if err := l.Agents.Reconfigure(func(text string) string {
				return strings.Replace(text, "max_per_hour: 0", "max_per_hour: 1", 1)
			}); err != nil {
				t.Fatal(err)
			}

			primary := currentPrimary(t, l)
			wrong, right := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
			mustInjectFault(t, l, name, wrong)
			mustInjectFault(t, l, "power", primary)
			if err := waitStatus(ctx, l, "another node is primary", []string{wrong, right}, func(st api.Status) error {
				if st.Phase != cluster.PhaseSteady || string(st.Primary) == primary {
					return fmt.Errorf("the phase is %s and the primary is %s", st.Phase, st.Primary)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}

			if _, err := l.Faults.Heal(ctx); err != nil {
				t.Fatal(err)
			}
			v, err := l.Load.RunAndEvaluate(ctx, load.Options{}, time.Second, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			assertSafetyGuarantees(t, v)
		})
	}
}

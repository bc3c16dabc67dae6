//go:build lab

package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestLinkFlap_OnPrimaryCausesNoFailover interrupts the primary's network link for up to 75 % of
// the lease duration. An attempt is repeated if the interruption lasted too long because the
// machine was busy.
func TestLinkFlap_OnPrimaryCausesNoFailover(t *testing.T) {
	t.Run("short", func(t *testing.T) { testPrimaryLinkFlaps(t, startLab(t, lab.Options{Profile: "short"})) })
	t.Run("fast", func(t *testing.T) { testPrimaryLinkFlaps(t, startLab(t, lab.Options{Profile: "fast"})) })
	t.Run("balanced", func(t *testing.T) { testPrimaryLinkFlaps(t, startLab(t, lab.Options{})) })
}

func testPrimaryLinkFlaps(t *testing.T, l *lab.Lab) {
	for _, part := range []time.Duration{25, 50, 75} { // percent of the lease duration
		for how, silent := range map[string]bool{"unplugged": false, "silent": true} {
			for i := range runsPerFault(t) {
				t.Run(fmt.Sprintf("%d percent/%s/%d", part, how, i+1), func(t *testing.T) {
					for !flapPrimaryLink(t, l, l.LeaseDuration()*part/100, silent) {
						t.Log("the interruption lasted too long and caused a failover; retrying")
					}
				})
			}
		}
	}
}

// flapPrimaryLink interrupts the primary's link briefly and checks that no failover happens. It
// returns false if the attempt is inconclusive because the interruption lasted longer than intended
// and ended the epoch.
func flapPrimaryLink(t *testing.T, l *lab.Lab, length time.Duration, dropSilently bool) (conclusive bool) {
	t.Helper()
	ctx := testContext(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := currentPrimary(t, l)
	before, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	took, err := l.Faults.InterruptLink(ctx, primary, length, dropSilently)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.RestoreSteadyState(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.RunAndEvaluate(ctx, load.Options{}, time.Second, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	after, err := l.Agents.Status(ctx, primary)
	if err != nil {
		t.Fatal(err)
	}
	if after.Epoch != before.Epoch || after.Primary != before.Primary {
		if took > length+l.LeaseDuration()/20 {
			return false
		}
		t.Errorf("a link interruption of %s with a lease of %s ended the epoch of primary %s: %s (%s)", took, l.LeaseDuration(),
			primary, after.Reason, after.Detail)
	}
	return true
}

// TestLinkFlap_OnReplicaLinksCausesNoFailover interrupts a replica's link, or the link between a
// replica and the primary, for 2 to 10 s. The primary must not change.
func TestLinkFlap_OnReplicaLinksCausesNoFailover(t *testing.T) {
	for _, what := range []string{"link", "partition", "partition-in", "partition-out", "partition-pair"} {
		for _, length := range []time.Duration{2 * time.Second, 5 * time.Second, 10 * time.Second} {
			t.Run(fmt.Sprintf("%s/%s", what, length), func(t *testing.T) {
				l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
				before, err := l.Agents.Status(ctx, primary)
				if err != nil {
					t.Fatal(err)
				}
				node := replicaNames(l, primary)[1]
				if what == "partition-pair" {
					node = primary
				}
				mustInjectFault(t, l, what, node)
				v, err := l.Load.RunAndEvaluate(ctx, load.Options{}, length, length/2)
				if err != nil {
					t.Fatal(err)
				}
				assertSafetyGuarantees(t, v)
				if _, err := l.Faults.Heal(ctx); err != nil {
					t.Fatal(err)
				}
				if err := l.WaitSteady(ctx); err != nil {
					t.Fatal(err)
				}
				after, err := l.Agents.Status(ctx, primary)
				if err != nil {
					t.Fatal(err)
				}
				if after.Epoch != before.Epoch || after.Primary != before.Primary || v.Servers[primary] != v.Acknowledged {
					t.Errorf("fault %s on %s for %s ended the epoch of primary %s: %s (%s); writes per server: %v", what, node, length, primary,
						after.Reason, after.Detail, v.Servers)
				}
			})
		}
	}
}

//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestRecordedOutage_CoversTimeWithoutQuorum powers off a majority of the hosts, so that the failover
// begins long after the last write.
func TestRecordedOutage_CoversTimeWithoutQuorum(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true})
	for _, hosts := range []int{2, 3} {
		t.Run(fmt.Sprintf("%d hosts", hosts), func(t *testing.T) {
			ctx, primary := testContext(t), currentPrimary(t, l)
			nodes := append(replicaNames(l, primary), primary)
			before := waitUntilHistoryIsCached(t, l, nodes[0])
			clients := startClients(t, l, load.Options{})
			defer clients.Stop()
			for _, n := range nodes[len(nodes)-hosts:] {
				mustInjectFault(t, l, "power", n)
			}
			downAt := clients.Now()
			if hosts < len(nodes) {
				noError(t, waitStatus(ctx, l, "the quorum is lost", nodes[:1], func(st api.Status) error {
					if !st.Store.Unreachable {
						return errors.New("the store responds")
					}
					return nil
				}))
				mustRunBaton(t, l, nodes[0], "history")
			}
			waitForCondition(t, "the hosts have been down for longer than a failover takes", func(context.Context) error {
				if down := clients.Now() - downAt; down < 8*time.Second {
					return fmt.Errorf("they have been down for %s", down)
				}
				return nil
			})
			down := clients.Now() - downAt
			_, err := l.Faults.Heal(ctx)
			noError(t, err)
			requireClientsCanWrite(t, clients)
			journal := clients.Stop()
			noError(t, l.RestoreSteadyState(ctx))

			s := requireRecordedOutage(t, l, nodes[0], before+1, down)
			if s.Kind != timeline.KindFailover || s.IsRepresentative() {
				t.Errorf("the outage is a %s, and used for forecasts: %t", s.Kind, s.IsRepresentative())
			}
			t.Logf("the clients measured %s", load.LongestGap(journal, 0, math.MaxInt64).Length())
		})
	}
	if !testsuite.RunsAllCases() {
		return
	}
	for _, fault := range []string{"switchover", "crash", "power", "freeze", "link", "agent-kill", "partition-nodes"} {
		t.Run(fault, func(t *testing.T) {
			before := waitUntilHistoryIsCached(t, l, currentPrimary(t, l))
			runFaultUnderLoad(t, l, fault, "")
			requireRecordedOutage(t, l, currentPrimary(t, l), before+1, time.Millisecond)
		})
	}
}

// TestRecordedOutage_CoversBlockedWrites blocks the writes without causing a failover. Then either the
// cause ends, or the primary fails too and cannot report what it has seen.
func TestRecordedOutage_CoversBlockedWrites(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true})
	for _, tt := range []struct{ fault, then, want string }{
		{"backup-lock", "", `writes-locked: .* held by \w+ from localhost`},
		{"agents-apart", "", "store-silent|without a quorum"},
		{"backup-lock", "power", `blocked writes at its start \(writes-locked`},
		{"backup-lock", "agent-kill", `blocked writes at its start \(writes-locked`},
	} {
		t.Run(strings.TrimSpace(tt.fault+" "+tt.then), func(t *testing.T) {
			ctx, primary := testContext(t), currentPrimary(t, l)
			asked := replicaNames(l, primary)[0]
			epoch := waitUntilHistoryIsCached(t, l, asked)
			clients := startClients(t, l, load.Options{})
			defer clients.Stop()
			mustInjectFault(t, l, tt.fault, primary)
			down := waitForBlockedClients(t, clients)
			if tt.fault == "backup-lock" {
				requireCondition(t, l, primary, cluster.WritesLocked, "held by")
			}
			if tt.then != "" {
				mustInjectFault(t, l, tt.then, primary)
				requireClientsCanWrite(t, clients)
			}
			_, err := l.Faults.Heal(ctx)
			noError(t, err)
			requireClientsCanWrite(t, clients)
			journal := clients.Stop()
			noError(t, l.RestoreSteadyState(ctx))

			var recorded string
			if waitUntilHistoryIsCached(t, l, asked) > epoch {
				recorded = requireRecordedOutage(t, l, asked, epoch+1, down).DescribeOutage()
			} else {
				recorded = requireRecordedInterruption(t, l, asked, down)
			}
			if !regexp.MustCompile(tt.want).MatchString(recorded) {
				t.Errorf("the history does not match %s:\n%s", tt.want, recorded)
			}
			t.Logf("the clients measured %s", load.LongestGap(journal, 0, math.MaxInt64).Length())
		})
	}
}

// A pause prevents the failover, so the gate stays closed until the primary's agent returns.
func TestRecordedOutage_CoversTimeWithoutAgent(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Witness: true, Defaults: true})
	clients := startClients(t, l, load.Options{})
	defer clients.Stop()
	requireClientsCanWrite(t, clients)

	mustRunBaton(t, l, "db1", "pause", "--why", "test")
	mustInjectFault(t, l, "agent-kill", "db1")
	down := waitForBlockedClients(t, clients)
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
	requireClientsCanWrite(t, clients)
	if history := requireRecordedInterruption(t, l, "db1", down); !strings.Contains(history, "the agent was not running") {
		t.Error("the history does not name the cause")
	}
}

// waitForBlockedClients waits until no client has completed a write for longer than a failover takes. It
// returns that time minus 10 %, which is the accepted error of a recorded outage.
func waitForBlockedClients(t *testing.T, clients *load.Client) (down time.Duration) {
	t.Helper()
	waitForCondition(t, "the clients are blocked", func(context.Context) error {
		gap := load.LongestGap(clients.Journal(), clients.Now()-time.Second, math.MaxInt64)
		if down = gap.Length(); !gap.Ongoing || down < 8*time.Second {
			return fmt.Errorf("their last write was %s ago", down)
		}
		return nil
	})
	return down - down/10
}

// requireRecordedInterruption is like requireRecordedOutage for the latest outage without a change of the
// primary. It returns the output of baton history.
func requireRecordedInterruption(t *testing.T, l *lab.Lab, node string, down time.Duration) string {
	t.Helper()
	waitForCondition(t, "the history has the outage", func(context.Context) error {
		var s timeline.Switch
		out, err := runBaton(t, l, node, "history", "last", "-o", "json")
		if err = cmp.Or(err, json.Unmarshal([]byte(out), &s)); err != nil {
			return err
		}
		if n := len(s.Interruptions); n == 0 || s.Interruptions[n-1].TookAtLeast || s.Interruptions[n-1].Took.Duration() < down {
			return fmt.Errorf("the outages are %+v, but no write was possible for %s", s.Interruptions, down)
		}
		return nil
	})
	out := mustRunBaton(t, l, node, "history")
	t.Log(out)
	return out
}

// waitUntilHistoryIsCached waits until a node has read the history of the current epoch, and returns that epoch.
func waitUntilHistoryIsCached(t *testing.T, l *lab.Lab, node string) (epoch cluster.Epoch) {
	t.Helper()
	noError(t, waitStatus(testContext(t), l, "the history is read", []string{node}, func(st api.Status) error {
		if epoch = st.Epoch; st.LastSwitch == nil || st.LastSwitch.Epoch != epoch {
			return fmt.Errorf("the last change is %+v", st.LastSwitch)
		}
		return nil
	}))
	return epoch
}

// requireRecordedOutage waits until the history has an upper bound for the outage of an epoch. The
// bound must cover down, the time for which the test has prevented all writes.
func requireRecordedOutage(t *testing.T, l *lab.Lab, node string, epoch cluster.Epoch, down time.Duration) (s timeline.Switch) {
	t.Helper()
	waitForCondition(t, "the history has the outage", func(context.Context) error {
		out, err := runBaton(t, l, node, "history", fmt.Sprint(epoch), "-o", "json")
		if s = (timeline.Switch{}); err == nil {
			err = json.Unmarshal([]byte(out), &s)
		}
		if err == nil && (!s.Ended || s.Writing == nil || s.TookAtLeast || s.Took.Duration() < down) {
			err = fmt.Errorf("the outage is %q, but no write was possible for %s:\n%s", s.DescribeOutage(), down, out)
		}
		return err
	})
	t.Logf("recorded outage: %s", s.DescribeOutage())
	return s
}

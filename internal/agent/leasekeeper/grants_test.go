package leasekeeper

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const responseDelay = 70 * time.Millisecond

var (
	leaseSettings = cluster.Settings{Lease: 2 * time.Second, RenewInterval: 500 * time.Millisecond, StoreTimeout: 250 * time.Millisecond,
		HeartbeatInterval: time.Second, Margin: 50 * time.Millisecond}
	threeVoters = []cluster.NodeName{"db1", "db2", "db3"}
)

// grantors are the slow store and voters of a running Renewer. They fail the test if the gate ever
// outlasts what they have granted.
type grantors struct {
	*Renewer
	t     *testing.T
	clock clock.Clock

	mu                      sync.Mutex
	storeErr, gateErr       error
	recordRev               cluster.Revision
	refusesVotes            bool
	grantedUntil, gateUntil cluster.Instant
	write                   node.LeaseRenewal
	request                 lease.VoteRequest
}

// startRenewer returns a renewer that holds the lease of epoch 5. It must run in a synctest bubble.
func startRenewer(t *testing.T, cache node.ClusterCache) *grantors {
	time.Sleep(100 * 365 * 24 * time.Hour) // ticks are aligned only after the real start of the process
	began := time.Now()
	g := &grantors{t: t, clock: func() cluster.Instant { return cluster.Instant(time.Hour + time.Since(began)) }}
	g.Renewer = NewRenewer(node.LeaseHolder{Settings: leaseSettings, Self: "db1", Agent: "new"}, RenewerOptions{
		Renew: g.renew, RequestVote: g.vote, ExtendInKernel: g.extend, Clock: g.clock, Log: slog.New(slog.DiscardHandler),
		StoreDowntime: func(cluster.Instant) time.Duration { return time.Minute }, OnRenewed: func(cluster.Instant) {}, OnLateRenewal: func(string) {}})
	go g.Run(t.Context())
	go g.RunRenewalsByVoters(t.Context())
	t.Cleanup(func() { time.Sleep(time.Second) }) // for the last responses
	cache.RecordRev = 1
	g.SetDesiredEpoch(5, &cache)
	if time.Sleep(time.Second); !g.holds(5) {
		t.Fatal("the lease was not acquired")
	}
	return g
}

func (g *grantors) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *grantors) renew(_ context.Context, r node.LeaseRenewal) (_ cluster.Revision, err error) {
	g.locked(func() {
		if g.write, err = r, g.storeErr; r.Record < g.recordRev {
			err = store.ErrConflict
		} else if err == nil && (r.Key == nil || r.RewriteRecord != nil) {
			g.grantedUntil = max(g.grantedUntil, g.clock().Add(r.Lease.Length))
		}
	})
	time.Sleep(responseDelay)
	return cluster.Revision(r.Lease.Seq + 10), err
}

func (g *grantors) vote(_ cluster.NodeName, q lease.VoteRequest, respond func(lease.VoteResponse)) {
	g.locked(func() {
		response := lease.VoteResponse{Granted: !g.refusesVotes}
		if g.request = q; response.Granted {
			g.grantedUntil = max(g.grantedUntil, g.clock().Add(q.Length))
		}
		time.AfterFunc(responseDelay, func() { respond(response) })
	})
}

func (g *grantors) extend(_ context.Context, until cluster.Instant) (err error) {
	g.locked(func() {
		if excess := until.Add(leaseSettings.Margin).Sub(g.grantedUntil); excess > 0 {
			g.t.Errorf("the gate and its margin outlast the grants by %s", excess)
		}
		if err = g.gateErr; err == nil {
			g.gateUntil = until
		}
	})
	return err
}

func (g *grantors) holds(epoch cluster.Epoch) bool {
	_, isValid := g.LeaseExpiry(epoch)
	return isValid
}

func (g *grantors) gateTimeLeft() (left time.Duration) {
	g.locked(func() { left = g.gateUntil.Sub(g.clock()) })
	return left
}

func (g *grantors) stopGranting() {
	g.locked(func() { g.storeErr, g.refusesVotes = store.ErrOutcomeUnknown, true })
}

// withOpenGate runs test with a lease from the store, and with one from the voters.
func withOpenGate(t *testing.T, name string, test func(*testing.T, *grantors)) {
	for mode, voters := range map[string][]cluster.NodeName{"store": nil, "voters": threeVoters} {
		t.Run(name+"/"+mode, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				g := startRenewer(t, node.ClusterCache{Record: cluster.Record{Voters: voters}})
				for _, other := range []cluster.Epoch{4, 6} {
					if g.holds(other) || g.OpenGate(t.Context(), other) == nil || g.gateTimeLeft() > 0 {
						t.Fatalf("the lease of epoch 5 counts for epoch %d", other)
					}
				}
				if err := g.OpenGate(t.Context(), 5); err != nil {
					t.Fatal(err)
				}
				test(t, g)
			})
		})
	}
}

func TestRenewer_KeepsGateOpenOnlyUnderLease(t *testing.T) {
	for name, tt := range map[string]struct {
		event            func(*grantors)
		hasLease, isOpen bool
	}{
		"no event":      {func(*grantors) {}, true, true},
		"gate closed":   {(*grantors).OnGateClosed, true, false},
		"fenced":        {event: func(g *grantors) { g.RevokeLease(5) }},
		"no grants":     {event: (*grantors).stopGranting},
		"not wanted":    {event: func(g *grantors) { g.SetDesiredEpoch(0, &node.ClusterCache{}) }},
		"gate failures": {event: func(g *grantors) { g.locked(func() { g.gateErr = ErrGateNotExtended }) }},
	} {
		withOpenGate(t, name, func(t *testing.T, g *grantors) {
			tt.event(g)
			if time.Sleep(3 * leaseSettings.Lease); g.holds(5) != tt.hasLease || g.gateTimeLeft() > 0 != tt.isOpen {
				t.Errorf("lease held: %t, gate open for %s", g.holds(5), g.gateTimeLeft())
			}
			if err := g.OpenGate(t.Context(), 5); (err == nil) != tt.hasLease {
				t.Errorf("OpenGate returned %v", err)
			}
		})
	}
}

func TestOpenGate_FailureStartsNoExtensions(t *testing.T) {
	withOpenGate(t, "kernel error", func(t *testing.T, g *grantors) {
		g.OnGateClosed()
		g.locked(func() { g.gateErr = ErrGateNotExtended })
		if g.OpenGate(t.Context(), 5) == nil || g.IsKeepingGateOpen() {
			t.Error("the gate counts as open")
		}
	})
}

func TestRevokeLease_WaitsForExtensionOfGate(t *testing.T) {
	withOpenGate(t, "slow kernel", func(t *testing.T, g *grantors) {
		began, ended := make(chan struct{}), atomic.Bool{}
		g.Renewer.mu.Lock()
		g.opts.ExtendInKernel = func(context.Context, cluster.Instant) error {
			if !ended.Load() {
				close(began)
				time.Sleep(time.Millisecond)
				ended.Store(true)
			}
			return nil
		}
		g.Renewer.mu.Unlock()
		<-began
		if g.RevokeLease(5); !ended.Load() {
			t.Error("a renewal can still open the gate")
		}
	})
}

func TestExtendForRestart_ExtendsOnlyWhatWasGranted(t *testing.T) {
	for _, name := range []string{"granted", "not granted", "gate closed", "record changed"} {
		withOpenGate(t, name, func(t *testing.T, g *grantors) {
			mustFail := name == "not granted"
			if mustFail {
				g.stopGranting()
			} else if name == "gate closed" {
				g.OnGateClosed()
			}
			err := g.ExtendForRestart(t.Context(), func(context.Context) (cluster.Revision, error) {
				if name == "record changed" {
					mustFail = true
					return 0, store.ErrConflict
				}
				g.locked(func() { g.recordRev = 2 })
				return 2, nil
			})
			if isLong := g.gateTimeLeft() > 2*leaseSettings.Lease; (err != nil) != mustFail || isLong != (!mustFail && name != "gate closed") {
				t.Errorf("the gate is open for %s, error: %v", g.gateTimeLeft(), err)
			}
		})
	}
}

func TestRenewer_CoversLeaseOfPreviousAgent(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		g := startRenewer(t, node.ClusterCache{InitialRecord: node.FirstSeenRecord{Record: &cluster.Record{}, Rev: 1},
			Lease: lease.Observation{Rev: 3, Holder: "db1", Agent: "old", SeenAt: cluster.Instant(time.Hour), Length: time.Minute}})
		g.locked(func() {
			if g.write.RewriteRecord == nil || g.grantedUntil < cluster.Instant(time.Hour+time.Minute) {
				t.Errorf("the renewal %+v must rewrite the record, and last as long as the inherited gate", g.write)
			}
		})
	})
}

func TestRenewer_TellsVotersAboutOutageAndReleasedLease(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		released := &cluster.ReleasedLease{Node: "db2"}
		g := startRenewer(t, node.ClusterCache{Record: cluster.Record{Voters: threeVoters, Released: released}})
		g.locked(func() {
			if g.request.StoreOutage != time.Minute || g.request.Released != released {
				t.Errorf("got the request %+v", g.request)
			}
		})
	})
}

// The lease moves to the store, which grants nothing afterwards. The old voters still grant it.
func TestVoterChange_OldVotersCountOnlyAfterDefiniteRefusal(t *testing.T) {
	for result, keepsLease := range map[error]bool{nil: false, store.ErrOutcomeUnknown: false, context.DeadlineExceeded: false, store.ErrConflict: true} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			g := startRenewer(t, node.ClusterCache{Record: cluster.Record{Voters: threeVoters}})
			g.locked(func() { g.storeErr = store.ErrOutcomeUnknown })
			sent := g.clock()
			key, ok := g.PrepareVoterChange(nil, 1)
			time.Sleep(responseDelay)
			g.FinishVoterChange(t.Context(), 5, 99, sent, result)
			if time.Sleep(key.Length - responseDelay); !ok || g.holds(5) != keepsLease {
				t.Errorf("result %v: prepared: %t, lease held: %t", result, ok, g.holds(5))
			}
		})
	}
}

package netcheck

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeNetwork simulates what the other nodes see of db2's VIP, and records how db2 reacts.
type fakeNetwork struct {
	*VIPVerifier
	mu      sync.Mutex
	lookups map[cluster.NodeName]vip.LookupResult
	actions verifierActions
	// tokens maps echo tokens to their senders, and reaches lists the addresses that each sender's
	// echoes reach.
	tokens  map[string]cluster.NodeName
	reaches map[cluster.NodeName][]string
}

// WaitForEchoRequest blocks for a missing echo, like the real listener.
func (n *fakeNetwork) WaitForEchoRequest(ctx context.Context, token string, ip netip.Addr) bool {
	n.mu.Lock()
	arrived := slices.Contains(n.reaches[n.tokens[token]], ip.String())
	n.mu.Unlock()
	if !arrived {
		<-ctx.Done()
	}
	return arrived
}

func (n *fakeNetwork) Close() {}

// verifierActions records what db2 has done so far.
type verifierActions struct {
	requests   map[cluster.NodeName]int
	announced  int
	conditions map[cluster.Reason]string
}

// settledActions returns the recorded actions once all goroutines are idle.
func (n *fakeNetwork) settledActions() verifierActions {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.actions
	now.requests = maps.Clone(now.requests)
	return now
}

func newFakeNetwork() *fakeNetwork {
	_, ip := newPrimaryView()
	n := &fakeNetwork{lookups: map[cluster.NodeName]vip.LookupResult{}, actions: verifierActions{requests: map[cluster.NodeName]int{}}}
	facts := map[cluster.NodeName]cluster.Fact{"db1": {MACs: []string{macDB1}}, "db2": {MACs: []string{macDB2}},
		"db3": {MACs: []string{macDB3}}}
	n.VIPVerifier = NewVIPVerifier(Options{Others: []cluster.NodeName{"db1", "db3", "w1"}, Log: slog.New(slog.DiscardHandler),
		Node: Node{Self: "db2", ClusterState: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
			return cluster.Record{}, facts
		}},
		Timeline: timeline.NewRecorder(timeline.Options{Node: "db2", Now: clock.Now}),
		VIPPlacements: func() (map[netip.Addr]vip.BoundLocation, error) {
			return map[netip.Addr]vip.BoundLocation{ip: {MAC: macDB2}}, nil
		},
		IPs: []netip.Addr{ip}, HostAddr: netip.MustParseAddr("10.77.0.12"),
		ListenForEchoes: func(ips []netip.Addr, tokens []string) (ICMPEchoListener, error) {
			if diff := cmp.Diff([]string{"10.77.0.10", "10.77.0.12"}, []string{ips[0].String(), ips[1].String()}); diff != "" {
				return nil, errors.New(diff)
			}
			return n, nil
		},
		RequestCheck: func(_ context.Context, of cluster.NodeName, q CheckRequest) (CheckResponse, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.actions.requests[of]++
			if n.tokens == nil {
				n.tokens = map[string]cluster.NodeName{}
			}
			n.tokens[q.Token] = of
			s, ok := n.lookups[of]
			if !ok {
				return CheckResponse{}, errors.New("it is gone")
			}
			s.IP = ip
			return CheckResponse{Lookups: []vip.LookupResult{s}}, nil
		},
		Announce: func(ips []netip.Addr) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.actions.announced++
			return nil
		},
		SetConditions: func(all map[cluster.Reason]string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.actions.conditions = all
		}})

	n.Timeline.ObserveClusterRecord(cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"}, 60)
	return n
}

// setLookup sets what a node sees from now on.
func (n *fakeNetwork) setLookup(name cluster.NodeName, s vip.LookupResult) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lookups[name] = s
}

func (n *fakeNetwork) events() map[timeline.Step][]string {
	part, _ := n.Timeline.EpochTimeline(6)
	all := map[timeline.Step][]string{}
	for _, e := range part.Events {
		all[e.Step] = append(all[e.Step], string(e.Outcome)+": "+e.Detail)
	}
	return all
}

// The previous primary is down, db3 has missed the first announcement, and the witness sees no
// problem.
func TestVIPVerifier_ChecksVIPsAfterNodeBecomesPrimary(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		n := newFakeNetwork()
		n.setLookup("db3", vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2), Cached: macDB1})
		n.setLookup("w1", vip.LookupResult{Interface: "ens3", Answers: repliesFrom(macDB2)})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); n.Run(ctx) }()

		in := inputAfterTakeover(clock.Now())
		in.Host.BoundCount = 0
		n.OnTick(t.Context(), nil, node.TickResult{Input: in}) // the VIPs are not bound yet
		if got := n.settledActions(); len(got.requests) > 0 {
			t.Fatalf("checks were requested too early: %v", got.requests)
		}
		in.Host.BoundCount = 2
		for range 3 {
			n.OnTick(t.Context(), nil, node.TickResult{Input: in})
			synctest.Wait()
		}
		got := n.settledActions()
		if diff := cmp.Diff(map[cluster.NodeName]int{"db3": 1, "w1": 1}, got.requests); diff != "" ||
			got.announced != 1 || len(got.conditions) > 0 {
			t.Errorf("after the first check: announced %d times, conditions %v, requests\n%s", got.announced, got.conditions, diff)
		}
		n.setLookup("db3", vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2), Cached: macDB2})
		time.Sleep(time.Second)
		if got := n.settledActions(); got.announced != 1 || len(got.conditions) > 0 || got.requests["db1"] != 1 {
			t.Errorf("after the second check: %+v", got)
		}
		want := map[timeline.Step][]string{
			"seen-from db3": {"failed: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 02:00:00:00:00:11 (db1))", "ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
			"seen-from w1": {"ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms",
				"ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		}
		if diff := cmp.Diff(want, n.events()); diff != "" {
			t.Errorf("on the timeline:\n%s", diff)
		}

		// Much later, a foreign host starts to answer permanently.
		time.Sleep(time.Minute)
		checks := n.settledActions().requests["w1"]
		n.setLookup("w1", vip.LookupResult{Interface: "ens3", Answers: repliesFrom(macDB2, macForeign)})
		time.Sleep(maxCheckInterval + 2*minCheckInterval)
		wantConditions := map[cluster.Reason]string{cluster.AddressOnUnmanagedHost: macForeign +
			" also answers for 10.77.0.10: it is not a node of this cluster (seen from w1)"}
		got = n.settledActions()
		if diff := cmp.Diff(wantConditions, got.conditions); diff != "" || got.announced < 3 || checks > 10 {
			t.Errorf("foreign host: announced %d times, %d checks in the first minute, conditions\n%s", got.announced, checks, diff)
		}
		n.setLookup("w1", vip.LookupResult{Interface: "ens3", Answers: repliesFrom(macDB2)})
		time.Sleep(maxCheckInterval)
		if got := n.settledActions(); len(got.conditions) > 0 {
			t.Errorf("conditions remain: %v", got.conditions)
		}
		if diff := cmp.Diff(want, n.events()); diff != "" {
			t.Errorf("later checks were added to the failover's timeline:\n%s", diff)
		}

		// Once the lease has expired, no more checks are requested.
		n.setLookup("w1", vip.LookupResult{Interface: "ens3"})
		time.Sleep(maxCheckInterval + 2*minCheckInterval)
		if got := n.settledActions(); got.conditions[cluster.AddressUnverified] == "" {
			t.Errorf("no host answers, but the conditions are %v", got.conditions)
		}
		in.Lease = lease.Lease{}
		n.OnTick(t.Context(), nil, node.TickResult{Input: in})
		before := n.settledActions().requests["w1"]
		time.Sleep(time.Minute)
		if got := n.settledActions(); got.requests["w1"] != before || len(got.conditions) > 0 {
			t.Errorf("%d more requests, conditions %v", got.requests["w1"]-before, got.conditions)
		}
		stop()
		<-done
	})
}

// The previous primary is not asked immediately, because it releases the VIPs shortly after the new
// primary binds them.
func TestVIPVerifier_AsksPreviousPrimaryIfNoOtherPeerExists(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		n := newFakeNetwork()
		n.Others = []cluster.NodeName{"db1"}
		n.setLookup("db1", vip.LookupResult{Interface: "eth0", LocalCopies: []string{"10.77.0.10/32 on eth0"}})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); n.Run(ctx) }()
		n.OnTick(t.Context(), nil, node.TickResult{Input: inputAfterTakeover(clock.Now())})
		if got := n.settledActions(); len(got.requests) > 0 || got.announced > 0 {
			t.Errorf("a check was requested immediately: %+v", got)
		}
		n.setLookup("db1", vip.LookupResult{Interface: "eth0", Answers: repliesFrom(macDB2)})
		time.Sleep(time.Second)
		synctest.Wait()
		if diff := cmp.Diff(map[timeline.Step][]string{
			"seen-from db1": {"ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"}}, n.events()); diff != "" {
			t.Error(diff)
		}
		stop()
		<-done
	})
}

// Echo requests are used for a VIP on the loopback interface or in another network. If all echoes
// are filtered, no problem is reported.
func TestVIPVerifier_NodeBehindRouterUsesICMPEcho(t *testing.T) {
	const own, address = "10.77.0.12", "10.77.0.10"
	routed := func(answered bool) vip.EchoResult {
		r := vip.EchoResult{Via: "10.78.1.1 on eth0", Answered: answered}
		if answered {
			r.Latency = 1500 * time.Microsecond
		}
		return r
	}

	for name, tt := range map[string]struct {
		lookup    vip.EchoResult
		reaches   []string
		event     string
		condition string
	}{
		"the echo arrives": {routed(true), []string{own, address},
			"ok: an echo to 10.77.0.10 via 10.78.1.1 on eth0 reaches db2, 1.5 ms", ""},
		"the echo arrives, but the reply is lost": {routed(false), []string{own, address},
			"ok: an echo to 10.77.0.10 via 10.78.1.1 on eth0 reaches db2, but no reply comes back", ""},
		"the route points to another host": {routed(true), []string{own},
			"failed: an echo to 10.77.0.10 via 10.78.1.1 on eth0 is answered by a host other than db2",
			"packets to 10.77.0.10 via 10.78.1.1 on eth0 are answered by a host other than db2 (seen from w1)"},
		"the router has no route": {routed(false), []string{own},
			"failed: an echo to 10.77.0.10 via 10.78.1.1 on eth0 does not reach db2, but one to 10.77.0.12 does",
			"packets to 10.77.0.10 via 10.78.1.1 on eth0 do not reach db2 (seen from w1)"},
		"echoes are filtered": {routed(false), nil,
			"ok: no echo reaches db2, neither at 10.77.0.10 via 10.78.1.1 on eth0 nor at 10.77.0.12", ""},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				n := newFakeNetwork()
				n.Others, n.reaches = []cluster.NodeName{"w1"}, map[cluster.NodeName][]string{"w1": tt.reaches}
				n.VIPPlacements = func() (map[netip.Addr]vip.BoundLocation, error) {
					return map[netip.Addr]vip.BoundLocation{netip.MustParseAddr(address): {Present: true}}, nil
				}
				n.setLookup("w1", vip.LookupResult{Routed: &tt.lookup})
				ctx, stop := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() { defer close(done); n.Run(ctx) }()
				n.OnTick(t.Context(), nil, node.TickResult{Input: inputAfterTakeover(clock.Now())})
				time.Sleep(minCheckInterval + 2*echoWaitTimeout)
				condition := n.settledActions().conditions[cluster.AddressUnverified]
				if events := n.events()["seen-from w1"]; len(events) == 0 || events[0] != tt.event || condition != tt.condition {
					t.Errorf("on the timeline: %q, want %q\ncondition: %q, want %q", events, tt.event, condition, tt.condition)
				}
				stop()
				<-done
			})
		})
	}
}

// inputAfterTakeover returns the input of db2 after it has taken over from db1 in epoch 6.
func inputAfterTakeover(now cluster.Instant) reconcile.Input {
	return reconcile.Input{
		Self: "db2", Now: now,
		Record: cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"},
		Lease:  lease.Lease{Epoch: 6, ExpiresAt: now.Add(time.Second)},
		Host:   reconcile.Host{Gate: reconcile.GateOpenLeased, AddressCount: 2, BoundCount: 2},
	}
}

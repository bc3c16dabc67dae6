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
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// network is what the others of db2 see, and what db2 does about it.
type network struct {
	*Observers
	mu   sync.Mutex
	sees map[cluster.NodeName]vip.Lookup
	did  did
	// tokens are whose echoes bear them, and reaches to which addresses those come.
	tokens  map[string]cluster.NodeName
	reaches map[cluster.NodeName][]string
}

// Came waits like what hears real echoes.
func (n *network) Came(ctx context.Context, token string, ip netip.Addr) bool {
	n.mu.Lock()
	came := slices.Contains(n.reaches[n.tokens[token]], ip.String())
	n.mu.Unlock()
	if !came {
		<-ctx.Done()
	}
	return came
}

func (n *network) Close() {}

// did is what db2 has done so far.
type did struct {
	asked     map[cluster.NodeName]int
	announced int
	said      map[cluster.Reason]string
}

// settled is that once nothing goes on any more.
func (n *network) settled() did {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.did
	now.asked = maps.Clone(now.asked)
	return now
}

func newNetwork() *network {
	_, ip := primary()
	n := &network{sees: map[cluster.NodeName]vip.Lookup{}, did: did{asked: map[cluster.NodeName]int{}}}
	facts := map[cluster.NodeName]cluster.Fact{"db1": {MACs: []string{macDB1}}, "db2": {MACs: []string{macDB2}},
		"db3": {MACs: []string{macDB3}}}
	n.Observers = New(Options{Others: []cluster.NodeName{"db1", "db3", "w1"}, Log: slog.New(slog.DiscardHandler),
		Node: Node{Self: "db2", Situation: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
			return cluster.Record{}, facts
		}},
		Timeline: timeline.NewRecorder(timeline.Options{Node: "db2", Now: clock.Now}),
		Homes:    func() (map[netip.Addr]vip.Home, error) { return map[netip.Addr]vip.Home{ip: {MAC: macDB2}}, nil },
		IPs:      []netip.Addr{ip}, Own: netip.MustParseAddr("10.77.0.12"),
		Hear: func(ips []netip.Addr, tokens []string) (Ear, error) {
			if diff := cmp.Diff([]string{"10.77.0.10", "10.77.0.12"}, []string{ips[0].String(), ips[1].String()}); diff != "" {
				return nil, errors.New(diff)
			}
			return n, nil
		},
		Ask: func(_ context.Context, of cluster.NodeName, q Question) (Seen, error) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.did.asked[of]++
			if n.tokens == nil {
				n.tokens = map[string]cluster.NodeName{}
			}
			n.tokens[q.Token] = of
			s, ok := n.sees[of]
			if !ok {
				return Seen{}, errors.New("it is gone")
			}
			s.IP = ip
			return Seen{Lookups: []vip.Lookup{s}}, nil
		},
		Announce: func(ips []netip.Addr) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.did.announced++
			return nil
		},
		Say: func(all map[cluster.Reason]string) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.did.said = all
		}})

	n.Timeline.Saw(cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"}, 60)
	return n
}

// see sets what a node sees from now on.
func (n *network) see(who cluster.NodeName, s vip.Lookup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sees[who] = s
}

func (n *network) events() map[timeline.Step][]string {
	part, _ := n.Timeline.Part(6)
	all := map[timeline.Step][]string{}
	for _, e := range part.Events {
		all[e.Step] = append(all[e.Step], string(e.Outcome)+": "+e.Detail)
	}
	return all
}

// TestOthersLookAfterATakeover: the host before is dead, db3 has not heeded the first
// announcement, and the witness sees nothing wrong.
func TestOthersLookAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		n.see("db3", vip.Lookup{Interface: "eth0", Answers: answers(macDB2), Cached: macDB1})
		n.see("w1", vip.Lookup{Interface: "ens3", Answers: answers(macDB2)})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); n.Run(ctx) }()

		in := tookOver(clock.Now())
		in.Host.BoundCount = 0
		n.Tend(in) // the addresses are not bound yet
		if got := n.settled(); len(got.asked) > 0 {
			t.Fatalf("asked already: %v", got.asked)
		}
		in.Host.BoundCount = 2
		for range 3 {
			n.Tend(in)
			synctest.Wait()
		}
		got := n.settled()
		if diff := cmp.Diff(map[cluster.NodeName]int{"db3": 1, "w1": 1}, got.asked); diff != "" ||
			got.announced != 1 || len(got.said) > 0 {
			t.Errorf("after the first look: announced %d times, said %v, asked\n%s", got.announced, got.said, diff)
		}
		n.see("db3", vip.Lookup{Interface: "eth0", Answers: answers(macDB2), Cached: macDB2})
		time.Sleep(time.Second)
		if got := n.settled(); got.announced != 1 || len(got.said) > 0 || got.asked["db1"] != 1 {
			t.Errorf("after the second: %+v", got)
		}
		want := map[timeline.Step][]string{
			"seen-from db3": {"failed: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms (its kernel had 02:00:00:00:00:11 (db1))", "ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
			"seen-from w1": {"ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms",
				"ok: 10.77.0.10 answers with 02:00:00:00:00:12, 1.5 ms"},
		}
		if diff := cmp.Diff(want, n.events()); diff != "" {
			t.Errorf("on the timeline:\n%s", diff)
		}

		// Much later somebody else answers, for good.
		time.Sleep(time.Minute)
		looks := n.settled().asked["w1"]
		n.see("w1", vip.Lookup{Interface: "ens3", Answers: answers(macDB2, macForeign)})
		time.Sleep(slow + 2*soon)
		says := map[cluster.Reason]string{cluster.AddressForeign: macForeign +
			" also answers for 10.77.0.10: it is none of our hosts (seen from w1)"}
		got = n.settled()
		if diff := cmp.Diff(says, got.said); diff != "" || got.announced < 3 || looks > 10 {
			t.Errorf("a stranger: announced %d times, %d looks in the first minute, said\n%s", got.announced, looks, diff)
		}
		n.see("w1", vip.Lookup{Interface: "ens3", Answers: answers(macDB2)})
		time.Sleep(slow)
		if got := n.settled(); len(got.said) > 0 {
			t.Errorf("still said: %v", got.said)
		}
		if diff := cmp.Diff(want, n.events()); diff != "" {
			t.Errorf("what comes later is no part of the switch:\n%s", diff)
		}

		// The lease is over: nobody is asked any more.
		n.see("w1", vip.Lookup{Interface: "ens3"})
		time.Sleep(slow + 2*soon)
		if got := n.settled(); got.said[cluster.AddressUnverified] == "" {
			t.Errorf("nobody answers, and it says %v", got.said)
		}
		in.Lease = lease.Lease{}
		n.Tend(in)
		before := n.settled().asked["w1"]
		time.Sleep(time.Minute)
		if got := n.settled(); got.asked["w1"] != before || len(got.said) > 0 {
			t.Errorf("asked %d times more, said %v", got.asked["w1"]-before, got.said)
		}
		stop()
		<-done
	})
}

// TestTheHostBeforeIsAskedWhereThereIsNoOther: not at once, for it gives the addresses
// up a moment after the new one has them.
func TestTheHostBeforeIsAskedWhereThereIsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		n.Others = []cluster.NodeName{"db1"}
		n.see("db1", vip.Lookup{Interface: "eth0", Here: []string{"10.77.0.10/32 on eth0"}})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); n.Run(ctx) }()
		n.Tend(tookOver(clock.Now()))
		if got := n.settled(); len(got.asked) > 0 || got.announced > 0 {
			t.Errorf("asked at once: %+v", got)
		}
		n.see("db1", vip.Lookup{Interface: "eth0", Answers: answers(macDB2)})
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

// TestANodeBehindARouterLooksByEchoes: for an address on loopback, or one in another
// network. Where no echo comes through at all nothing is concluded.
func TestANodeBehindARouterLooksByEchoes(t *testing.T) {
	const own, address = "10.77.0.12", "10.77.0.10"
	routed := func(answered bool) vip.Routed {
		r := vip.Routed{Via: "10.78.1.1 on eth0", Answered: answered}
		if answered {
			r.After = 1500 * time.Microsecond
		}
		return r
	}

	for name, tt := range map[string]struct {
		lookup  vip.Routed
		reaches []string
		told    string
		said    string
	}{
		"it comes here": {routed(true), []string{own, address},
			"ok: an echo to 10.77.0.10 via 10.78.1.1 on eth0 comes to db2, 1.5 ms", ""},
		"it comes here, and no answer comes back": {routed(false), []string{own, address},
			"ok: an echo to 10.77.0.10 via 10.78.1.1 on eth0 comes to db2, and no answer comes back", ""},
		"the router leads to another host": {routed(true), []string{own},
			"failed: an echo to 10.77.0.10 via 10.78.1.1 on eth0 is answered elsewhere than at db2",
			"what is sent to 10.77.0.10 via 10.78.1.1 on eth0 is answered elsewhere than at db2 (seen from w1)"},
		"the router knows no way": {routed(false), []string{own},
			"failed: an echo to 10.77.0.10 via 10.78.1.1 on eth0 does not come to db2, and one to 10.77.0.12 does",
			"what is sent to 10.77.0.10 via 10.78.1.1 on eth0 does not come to db2 (seen from w1)"},
		"echoes are filtered": {routed(false), nil,
			"ok: no echo comes through to db2, neither to 10.77.0.10 via 10.78.1.1 on eth0 nor to 10.77.0.12", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork()
				n.Others, n.reaches = []cluster.NodeName{"w1"}, map[cluster.NodeName][]string{"w1": tt.reaches}
				n.Homes = func() (map[netip.Addr]vip.Home, error) {
					return map[netip.Addr]vip.Home{netip.MustParseAddr(address): {Here: true}}, nil
				}
				n.see("w1", vip.Lookup{Routed: &tt.lookup})
				ctx, stop := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() { defer close(done); n.Run(ctx) }()
				n.Tend(tookOver(clock.Now()))
				time.Sleep(soon + 2*earWait)
				said := n.settled().said[cluster.AddressUnverified]
				if told := n.events()["seen-from w1"]; len(told) == 0 || told[0] != tt.told || said != tt.said {
					t.Errorf("on the timeline: %q, want %q\nsaid: %q, want %q", told, tt.told, said, tt.said)
				}
				stop()
				<-done
			})
		})
	}
}

// tookOver is what db2 rests on when it has taken over from db1 at epoch 6.
func tookOver(now cluster.Instant) reconcile.Input {
	return reconcile.Input{
		Self: "db2", Now: now,
		Record: cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"},
		Lease:  lease.Lease{Epoch: 6, Until: now.Add(time.Second)},
		Host:   reconcile.Host{Gate: reconcile.GateOpenLeased, AddressCount: 2, BoundCount: 2},
	}
}

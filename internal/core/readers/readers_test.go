package readers

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

var (
	vip1 = netip.MustParseAddr("10.0.0.1")
	vip2 = netip.MustParseAddr("10.0.0.2")
	vip3 = netip.MustParseAddr("fd00::3")
)

func neverBarred(cluster.NodeName, netip.Addr) bool { return false }

func TestAssign_SpreadsReaderVIPsOverHealthyNodes(t *testing.T) {
	type had = map[netip.Addr]cluster.NodeName
	at := func(name cluster.NodeName, behind time.Duration) Candidate {
		return Candidate{name, behind, behind < 5*time.Second}
	}
	db2, db3 := at("db2", 0), at("db3", time.Second)
	for name, tt := range map[string]struct {
		well      []Candidate
		otherwise cluster.NodeName
		had, want had
		barred    func(cluster.NodeName, netip.Addr) bool
	}{
		"addresses are spread, lowest lag first": {[]Candidate{db3, db2}, "", nil,
			had{vip1: "db2", vip2: "db3", vip3: "db2"}, neverBarred},
		"current holders keep their addresses": {[]Candidate{db2, db3}, "", had{vip1: "db3", vip2: "db2", vip3: "db3"},
			had{vip1: "db3", vip2: "db2", vip3: "db3"}, neverBarred},
		"an unhealthy holder loses its addresses": {[]Candidate{db2}, "", had{vip1: "db3", vip2: "db2", vip3: "db3"},
			had{vip1: "db2", vip2: "db2", vip3: "db2"}, neverBarred},
		"a recovered node gets addresses back": {[]Candidate{db2, db3}, "", had{vip1: "db2", vip2: "db2", vip3: "db2"},
			had{vip1: "db3", vip2: "db2", vip3: "db2"}, neverBarred},
		"a node gets none back before it has caught up": {[]Candidate{db2, at("db3", 8*time.Second)}, "",
			had{vip1: "db2", vip2: "db2", vip3: "db2"}, had{vip1: "db2", vip2: "db2", vip3: "db2"}, neverBarred},
		"a lagging node within the limit keeps its address": {[]Candidate{db2, at("db3", 8*time.Second)}, "",
			had{vip1: "db2", vip2: "db3", vip3: "db2"}, had{vip1: "db2", vip2: "db3", vip3: "db2"}, neverBarred},
		"a lagging node is preferred to the fallback": {[]Candidate{at("db3", 8*time.Second)}, "db1", nil,
			had{vip1: "db3", vip2: "db3", vip3: "db3"}, neverBarred},
		"no healthy node": {nil, "db1", had{vip1: "db2", vip2: "db3"},
			had{vip1: "db1", vip2: "db1", vip3: "db1"}, neverBarred},
		"no healthy node and no fallback": {nil, "", had{vip1: "db2", vip2: "db3"}, had{}, neverBarred},
		"the fallback returns its addresses": {[]Candidate{db2}, "db1", had{vip1: "db1", vip2: "db1", vip3: "db1"},
			had{vip1: "db2", vip2: "db2", vip3: "db2"}, neverBarred},
		"one node cannot bind": {[]Candidate{db2, db3}, "db1", had{vip1: "db2", vip2: "db3", vip3: "db3"},
			had{vip1: "db3", vip2: "db3", vip3: "db3"},
			func(n cluster.NodeName, _ netip.Addr) bool { return n == "db2" }},
		"no node can bind one address": {[]Candidate{db2, db3}, "db1", nil, had{vip1: "db1", vip2: "db2", vip3: "db3"},
			func(_ cluster.NodeName, ip netip.Addr) bool { return ip == vip1 }},
	} {
		t.Run(name, func(t *testing.T) {
			got := AssignVIPs([]netip.Addr{vip1, vip2, vip3}, tt.well, tt.otherwise, tt.had, tt.barred)
			if diff := cmp.Diff(tt.want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
				t.Error(diff)
			}
			if again := AssignVIPs([]netip.Addr{vip1, vip2, vip3}, tt.well, tt.otherwise, got, tt.barred); !cmp.Equal(got, again,
				cmp.Comparer(func(a, b netip.Addr) bool { return a == b })) {
				t.Errorf("a second call changed the assignment to %v", again)
			}
		})
	}
}

const second = cluster.Instant(time.Second)

// newTestAssignments returns db1's table for an epoch that started at 100 s.
func newTestAssignments() *VIPAssignments {
	b := &VIPAssignments{GrantDuration: 5 * time.Second, Nodes: []cluster.NodeName{"db1", "db2", "db3"}, Self: "db1"}
	b.Reset(100 * second)
	return b
}

func (b *VIPAssignments) request(node cluster.NodeName, want map[netip.Addr]cluster.NodeName, at cluster.Instant,
	has ...netip.Addr) []netip.Addr {
	b.RecordRequest(node, VIPRequest{Agent: "x", Seq: b.requests[node].seq + 1, Bound: has}, at)
	return b.Grant(node, want, at).Addresses
}

func TestAssignments_GrantVIPToOneNodeAtATime(t *testing.T) {
	b := newTestAssignments()
	to := func(n cluster.NodeName) map[netip.Addr]cluster.NodeName {
		return map[netip.Addr]cluster.NodeName{vip1: n}
	}
	expect := func(what string, got []netip.Addr, want ...netip.Addr) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}

	expect("before all nodes have reported", b.request("db2", to("db2"), 100*second))
	b.request("db1", nil, 100*second)
	expect("db3 has the address from an earlier epoch", b.request("db3", to("db2"), 101*second, vip1))
	expect("db2 does not get it while db3 has it", b.request("db2", to("db2"), 101*second))
	expect("db3 keeps it while it is assigned there", b.request("db3", to("db3"), 102*second, vip1), vip1)
	expect("reassigned to db2 before db3 has released it", b.request("db2", to("db2"), 103*second))
	b.request("db3", to("db2"), 104*second) // db3 has released the address
	expect("now db2 gets it", b.request("db2", to("db2"), 104*second), vip1)
	expect("db2 stops responding", b.request("db3", to("db3"), 108*second))
	expect("db2's grant has expired", b.request("db3", to("db3"), 109*second), vip1)
	expect("db2 is back", b.request("db2", to("db3"), 110*second))
	if h := b.HolderByVIP(110 * second); h[vip1] != "db3" {
		t.Errorf("unexpected holders: %v", h)
	}
}

func TestAssignments_GrantVIPOfSilentNodeOnlyAfterItsGrantWouldExpire(t *testing.T) {
	b := newTestAssignments()
	want := map[netip.Addr]cluster.NodeName{vip1: "db2"}
	b.request("db1", nil, 100*second)
	if got := b.request("db2", want, 104*second); len(got) > 0 {
		t.Errorf("granted %v without waiting for db3, which may have the address", got)
	}
	if got := b.request("db2", want, 105*second); len(got) != 1 {
		t.Errorf("got %v after db3's possible grant has expired", got)
	}
	if b.IsNodeAvailable("db3", 105*second) || !b.IsNodeAvailable("db2", 105*second) || b.IsNodeAvailable("db2", 111*second) {
		t.Error("IsNodeAvailable does not match the recent requests")
	}
	if b.RecordRequest("db2", VIPRequest{Agent: "y", Seq: 1, Unable: true}, 105*second); b.IsNodeAvailable("db2", 105*second) {
		t.Error("a node that cannot serve reads counts as available")
	}
}

func TestAssignments_GrantPrimarysOwnVIPWithoutWaitingForOtherNodes(t *testing.T) {
	b := newTestAssignments()
	b.Reset(100*second, vip1)
	want := map[netip.Addr]cluster.NodeName{vip1: "db2", vip2: "db2"}
	if got := b.request("db2", want, 100*second); len(got) > 0 {
		t.Errorf("granted %v before db1 reported that it released the address", got)
	}
	b.request("db1", nil, 100*second, vip1)
	if got := b.request("db2", want, 101*second); len(got) > 0 {
		t.Errorf("granted %v while db1 still has the address", got)
	}
	b.request("db1", nil, 101*second)
	if got := b.request("db2", want, 102*second); !slices.Equal(got, []netip.Addr{vip1}) {
		t.Errorf("got %v, want only the first address, because db3 may have the other", got)
	}
}

func TestAssignments_IgnoreOutOfOrderRequest(t *testing.T) {
	b := newTestAssignments()
	b.RecordRequest("db2", VIPRequest{Agent: "x", Seq: 2, Bound: []netip.Addr{vip1}}, 100*second)
	if b.RecordRequest("db2", VIPRequest{Agent: "x", Seq: 1}, 101*second) || b.RecordRequest("db2", VIPRequest{Agent: "x", Seq: 2}, 101*second) {
		t.Error("an old request was accepted")
	}
	if b.HolderByVIP(101 * second)[vip1] != "db2" {
		t.Error("an old request removed the grant")
	}
	if !b.RecordRequest("db2", VIPRequest{Agent: "y", Seq: 1}, 101*second) || len(b.HolderByVIP(101*second)) > 0 {
		t.Error("the request of a newly started agent was ignored")
	}
}

func TestAssignments_BackOffAfterBindFailure(t *testing.T) {
	b := newTestAssignments()
	b.RecordRequest("db2", VIPRequest{Seq: 1, Failed: []netip.Addr{vip1}}, 100*second)
	if !b.HasRecentBindFailure("db2", vip1, 129*second) || b.HasRecentBindFailure("db2", vip1, 131*second) ||
		b.HasRecentBindFailure("db2", vip2, 101*second) || b.HasRecentBindFailure("db3", vip1, 101*second) {
		t.Error("the wrong node or address is barred, or for too long")
	}
}

// The test simulates nodes that send requests at random times, lose requests and responses, and
// restart, under a series of primaries with separate tables. It checks the addresses in the nodes'
// kernels after every event.
func TestAssignments_NeverGiveSameVIPToTwoNodes(t *testing.T) {
	const hold, lasts = 3 * time.Second, 3*time.Second + 30*time.Millisecond
	names := []cluster.NodeName{"db1", "db2", "db3", "db4"}
	given := 0
	for run := range 60 {
		rnd := rand.New(rand.NewPCG(7, uint64(run)))
		b := &VIPAssignments{GrantDuration: lasts, Nodes: names}
		now := 100 * second
		b.Reset(now)
		kernel := map[cluster.NodeName]map[netip.Addr]cluster.Instant{}
		seqs := map[cluster.NodeName]uint64{}
		for _, n := range names {
			kernel[n] = map[netip.Addr]cluster.Instant{}
		}
		addresses := []netip.Addr{vip1, vip2, vip3}
		for step := range 400 {
			now = now.Add(time.Duration(rnd.IntN(600)) * time.Millisecond)
			if rnd.IntN(60) == 0 {
				b = &VIPAssignments{GrantDuration: lasts, Nodes: names, Self: names[rnd.IntN(len(names))]} // a new primary's epoch starts
				var own []netip.Addr
				of := kernel[b.Self]
				for ip, until := range of {
					if until > now {
						own = append(own, ip)
					}
				}
				if rnd.IntN(2) == 0 {
					clear(of) // the new primary releases its addresses
				}
				b.Reset(now, own...)
			}

			n := names[rnd.IntN(len(names))]
			seqs[n]++
			sent := now
			q := VIPRequest{Agent: "x", Seq: seqs[n]}
			for ip, until := range kernel[n] {
				if until > now {
					q.Bound = append(q.Bound, ip)
				}
			}

			now = now.Add(time.Duration(rnd.IntN(200)) * time.Millisecond)
			if rnd.IntN(10) == 0 {
				continue // the request is lost
			}
			if !b.RecordRequest(n, q, now) {
				t.Fatal("a new request was ignored")
			}
			var well []Candidate
			for _, w := range names {
				if b.IsNodeAvailable(w, now) && rnd.IntN(4) > 0 {
					well = append(well, Candidate{w, time.Duration(rnd.IntN(9)) * time.Second, rnd.IntN(2) == 0})
				}
			}

			barred := func(n cluster.NodeName, ip netip.Addr) bool { return b.HasRecentBindFailure(n, ip, now) }
			answer := b.Grant(n, AssignVIPs(addresses, well, "db1", b.HolderByVIP(now), barred), now)
			now = now.Add(time.Duration(rnd.IntN(200)) * time.Millisecond)
			if rnd.IntN(10) == 0 {
				continue // the response is lost
			}
			for _, ip := range addresses {
				if slices.Contains(answer.Addresses, ip) {
					kernel[n][ip] = sent.Add(hold)
					given++
				} else {
					delete(kernel[n], ip)
				}
			}

			for _, ip := range addresses {
				var who []string
				for _, n := range names {
					if kernel[n][ip] > now {
						who = append(who, fmt.Sprintf("%s until %v", n, time.Duration(kernel[n][ip])))
					}
				}
				if len(who) > 1 {
					t.Fatalf("run %d, step %d, at %v: %s is on %v", run, step, time.Duration(now), ip, who)
				}
			}
		}
	}

	if given < 1000 {
		t.Errorf("invalid test setup: addresses were granted only %d times", given)
	}
}

package readervip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/node/nodetest"
	"github.com/baton-db/baton/internal/core/readers"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/vip"
)

const second = nodetest.Second

var (
	vip4 = netip.MustParseAddr("10.77.0.60")
	vip6 = netip.MustParseAddr("fd77::60")
)

// fakeHost is a host with reader VIPs, whose fake kernel expires them by the test's clock.
type fakeHost struct {
	*Holder
	cell    *testCluster
	kernel  map[netip.Addr]cluster.Instant
	actions []string
	broken  bool // binding always fails
	// onDrop is called after the host has removed VIPs.
	onDrop func()
	status Status
}

// testCluster has three fake hosts and the network between them. db1 is the primary.
type testCluster struct {
	hosts map[cluster.NodeName]*fakeHost
	now   cluster.Instant
	down  map[cluster.NodeName]bool // frozen or partitioned nodes
}

func newTestCluster() *testCluster {
	c := &testCluster{hosts: map[cluster.NodeName]*fakeHost{}, now: 100 * second, down: map[cluster.NodeName]bool{}}
	for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
		h := &fakeHost{cell: c, kernel: map[netip.Addr]cluster.Instant{}}
		h.Holder = New(Options{Self: n, Agent: "x", Addresses: []netip.Addr{vip4, vip6},
			Ports: []uint16{3306}, MaxLag: 10 * time.Second,
			FallbackToPrimary: true, AssignmentTTL: 3 * time.Second, VIPs: h, Log: slog.New(slog.DiscardHandler),
			HeldLease:    func() lease.Lease { return lease.Lease{Epoch: h.state.epoch, ExpiresAt: c.now.Add(time.Second)} },
			Members:      func() vip.NodesByMAC { return vip.NodesByMAC{"02:00:00:00:00:02": "db2"} },
			ReportStatus: func(s Status) { h.status = s },
			RequestAssignment: func(_ context.Context, of cluster.NodeName, q readers.VIPRequest) (readers.VIPResponse, error) {
				if c.down[of] || c.down[n] {
					return readers.VIPResponse{}, errors.New("no response")
				}
				return c.hosts[of].HandleRequest(n, q)
			}})

		h.now = func() cluster.Instant { return c.now }
		h.assignments = readers.VIPAssignments{GrantDuration: 5 * time.Second, Nodes: []cluster.NodeName{"db1", "db2", "db3"}, Self: n}
		h.resetConns = func(_ context.Context, at []netip.AddrPort) (int, error) {
			h.actions = append(h.actions, fmt.Sprintf("reset %v", at))
			return 1, nil
		}
		c.hosts[n] = h
	}

	c.setEpoch("db1", 5, "db2", "db3")
	return c
}

// setEpoch gives every reachable node a view with the serving primary and the healthy replicas.
func (c *testCluster) setEpoch(primary cluster.NodeName, epoch cluster.Epoch, healthy ...cluster.NodeName) {
	view := clusterState{at: c.now, epoch: epoch, primary: primary}
	for _, n := range healthy {
		view.healthyReplicas = append(view.healthyReplicas, readers.Candidate{Name: n, CaughtUp: true})
	}
	for n, h := range c.hosts {
		if !c.down[n] {
			own := view
			own.isAssigner = n == primary
			own.canServeReads = slices.Contains(healthy, n) || own.isAssigner && h.FallbackToPrimary
			h.setClusterState(own)
		}
	}
}

// advance lets time pass, during which every running node requests its assignment.
func (c *testCluster) advance(t *testing.T, seconds int) {
	t.Helper()
	for range 4 * seconds {
		c.now = c.now.Add(250 * time.Millisecond)
		for _, n := range slices.Sorted(maps.Keys(c.hosts)) {
			h := c.hosts[n]
			h.mu.Lock()
			h.state.at = c.now
			h.mu.Unlock()
			if !c.down[n] {
				h.Holder.renewAssignment(t.Context())
				c.owners(t) // check after every node, not only after all of them
			}
		}
	}
}

// owners returns the host of each VIP, and fails the test if two hosts have the same VIP.
func (c *testCluster) owners(t *testing.T) map[netip.Addr]cluster.NodeName {
	t.Helper()
	all := map[netip.Addr]cluster.NodeName{}
	for n, h := range c.hosts {
		for ip, until := range h.kernel {
			if until <= c.now {
				delete(h.kernel, ip)
			} else if all[ip] != "" {
				t.Fatalf("%s is on %s and on %s", ip, n, all[ip])
			} else {
				all[ip] = n
			}
		}
	}
	return all
}

func (c *testCluster) expect(t *testing.T, what string, four, six cluster.NodeName) {
	t.Helper()
	want := map[netip.Addr]cluster.NodeName{vip4: four, vip6: six}
	maps.DeleteFunc(want, func(_ netip.Addr, n cluster.NodeName) bool { return n == "" })
	if diff := cmp.Diff(want, c.owners(t), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
		t.Errorf("%s: VIP owners (-want +got):\n%s", what, diff)
	}
}

// A replica that is elected releases its reader VIPs immediately, even while its request to the
// failed primary is in progress.
func TestReaderVIP_CancelsRequestToFailedPrimary(t *testing.T) {
	c := newTestCluster()
	c.advance(t, 10)
	db2 := c.hosts["db2"]
	had := len(db2.kernel)
	requested, gone := make(chan struct{}), make(chan struct{})
	first := true
	db2.RequestAssignment = func(ctx context.Context, _ cluster.NodeName, _ readers.VIPRequest) (readers.VIPResponse, error) {
		if first {
			first = false
			close(requested)
		}
		<-ctx.Done() // a failed host never responds
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Error("the request was not cancelled before its timeout")
		}
		return readers.VIPResponse{}, ctx.Err()
	}

	ctx, cancel := context.WithCancel(t.Context())
	db2.AssignmentTTL, db2.interval = time.Hour, time.Hour
	var all sync.WaitGroup
	all.Go(func() { db2.Run(ctx) })
	<-requested
	db2.onDrop = func() { close(gone) }
	c.now = c.now.Add(100 * time.Millisecond)
	own := clusterState{at: c.now, epoch: 6, primary: "db2"}
	db2.setClusterState(own)
	<-gone
	cancel()
	all.Wait()
	if had == 0 || len(db2.kernel) != 0 {
		t.Errorf("db2 had %d VIPs and now has %v", had, db2.kernel)
	}
}

func (h *fakeHost) Bind(_ context.Context, claim vip.BindRequest) (report vip.BindReport, err error) {
	for _, ip := range claim.IPs {
		a := vip.AddressBindReport{Address: vip.Address{IP: ip, Interface: "eth0"}, BindOutcome: vip.Bound}
		switch {
		case h.broken:
			a.BindOutcome, a.Owner, err = vip.OwnedOutsideCluster, net.HardwareAddr{2, 0, 0, 0, 0, 0x99}, vip.ErrOwnedOutsideCluster
		case h.kernel[ip] > h.cell.now:
			a.BindOutcome = vip.AlreadyBound
		}
		if !h.broken {
			h.kernel[ip] = claim.Until
		}
		report = append(report, a)
	}
	return report, err
}

func (h *fakeHost) DropAddresses(_ context.Context, ips ...netip.Addr) error {
	for _, ip := range ips {
		h.actions = append(h.actions, "drop "+ip.String())
		delete(h.kernel, ip)
	}
	if h.onDrop != nil {
		h.onDrop()
	}
	return nil
}

func (h *fakeHost) Observe(context.Context) (o vip.Observation, err error) {
	for _, ip := range h.Addresses {
		is := h.kernel[ip] > h.cell.now
		o.Addresses = append(o.Addresses, vip.AddressState{
			Address: vip.Address{IP: ip, Interface: "eth0"}, Present: is, Bound: is})
	}
	return o, nil
}

func (h *fakeHost) Reannounce() error { return nil }

func TestReaderVIP_IsAssignedToHealthyReplica(t *testing.T) {
	c := newTestCluster()
	c.advance(t, 1)
	c.expect(t, "all replicas are healthy", "db2", "db3")
	if h := c.hosts["db3"]; !slices.Equal(h.status.Bound, []string{"fd77::60"}) {
		t.Errorf("db3 reports %v as bound", h.status.Bound)
	}
	c.hosts["db3"].actions = nil
	c.setEpoch("db1", 5, "db2") // db3 is too far behind
	c.advance(t, 1)
	c.expect(t, "db3 is too far behind", "db2", "db2")
	if diff := cmp.Diff([]string{"reset [[fd77::60]:3306]", "drop fd77::60"}, c.hosts["db3"].actions); diff != "" {
		t.Errorf("actions of db3: %s", diff)
	}
	c.setEpoch("db1", 5, "db2", "db3")
	c.advance(t, 1)
	c.expect(t, "it has caught up", "db3", "db2")
	c.setEpoch("db1", 5)
	c.advance(t, 1)
	c.expect(t, "no replica is healthy", "db1", "db1")
	c.setEpoch("db1", 5, "db2")
	c.advance(t, 1)
	c.expect(t, "one replica is healthy", "db2", "db2")
}

func TestReaderVIP_MovesOnlyAfterAssignmentOfFrozenReplicaExpires(t *testing.T) {
	c := newTestCluster()
	c.advance(t, 1)
	c.down["db3"] = true // frozen: its agent does not run
	c.advance(t, 2)
	c.expect(t, "db3's assignment has not expired", "db2", "db3")
	c.advance(t, 4)
	c.expect(t, "db3's assignment has expired, although db3 still counts as healthy", "db2", "db2")
	c.down["db3"] = false
	c.advance(t, 1)
	c.expect(t, "db3 has returned", "db3", "db2")
}

func TestReaderVIP_NewPrimaryKeepsExistingAssignments(t *testing.T) {
	c := newTestCluster()
	c.advance(t, 1)
	c.down["db1"] = true
	c.setEpoch("", 6, "db2", "db3")
	c.advance(t, 1)
	c.expect(t, "while a new primary is elected", "db2", "db3")
	c.setEpoch("db2", 6, "db3")
	c.advance(t, 1)
	c.expect(t, "db2 had the other VIP itself, so it need not wait", "db3", "db3")
	c.setEpoch("db2", 6)
	c.advance(t, 1)
	c.expect(t, "no replica is left", "db2", "db2")
}

func TestReaderVIP_NewEpochDoesNotReclaimReleasedVIPs(t *testing.T) {
	c := newTestCluster()
	c.setEpoch("db1", 5)
	c.advance(t, 7)
	c.expect(t, "no replica is healthy", "db1", "db1")
	c.setEpoch("db1", 5, "db2", "db3")
	c.advance(t, 1)
	c.expect(t, "two replicas are healthy", "db2", "db3")
	c.setEpoch("db1", 7, "db2", "db3") // such as after a switchover that was rolled back
	c.advance(t, 1)
	c.expect(t, "the same primary in a new epoch", "db2", "db3")
}

func TestReaderVIP_NewPrimaryWaitsForVIPExpiry(t *testing.T) {
	c := newTestCluster()
	c.advance(t, 1)
	c.down["db1"], c.down["db2"] = true, true // db2's kernel still has a VIP
	c.setEpoch("db3", 6)
	c.advance(t, 1)
	c.expect(t, "db2's assignment has not expired", "db2", "db3")
	c.advance(t, 5)
	c.expect(t, "db2's assignment has expired", "db3", "db3")
}

func TestReaderVIP_IsReportedIfNoHostBindsIt(t *testing.T) {
	c := newTestCluster()
	for _, h := range c.hosts {
		h.FallbackToPrimary = false
	}
	c.setEpoch("db1", 5)
	c.advance(t, 4)
	if why := c.hosts["db1"].status.UnboundDetail; why != "" {
		t.Errorf("too early: %s", why)
	}
	c.advance(t, 3)
	if why := c.hosts["db1"].status.UnboundDetail; why != "10.77.0.60 is on no host: no replica is healthy and at most 10s behind; fd77::60 is on no host: no replica is healthy and at most 10s behind" {
		t.Errorf("db1 reports %q", why)
	}
	if why := c.hosts["db2"].status.UnboundDetail; why != "" {
		t.Errorf("db2, which is not the primary, reports %q", why)
	}
	c.setEpoch("db1", 5, "db3")
	c.advance(t, 1)
	c.expect(t, "one replica is healthy again", "db3", "db3")
	if why := c.hosts["db1"].status.UnboundDetail; why != "" {
		t.Errorf("db1 still reports %q", why)
	}
}

func TestReaderVIP_IsNotAssignedToNodeThatCannotBindIt(t *testing.T) {
	c := newTestCluster()
	c.hosts["db2"].broken = true // a foreign host has the VIPs in db2's network
	c.advance(t, 2)
	c.expect(t, "db2 finds a foreign host", "db3", "db3")
	if why := c.hosts["db2"].status.ConflictDetail; why != "" {
		t.Errorf("db2 has no assignment any more, but reports %q", why)
	}
	c.hosts["db2"].broken = false
	c.advance(t, 31)
	c.expect(t, "db2 is retried after a while", "db2", "db3")
}

func TestReaderVIP_IsAssignedOnlyByServingPrimary(t *testing.T) {
	c := newTestCluster()
	h := c.hosts["db1"]
	for name, change := range map[string]func(*readers.VIPRequest){
		"":                                 func(*readers.VIPRequest) {},
		"the request is for another epoch": func(q *readers.VIPRequest) { q.Epoch = 4 },
		"the lease has expired": func(*readers.VIPRequest) {
			h.HeldLease = func() lease.Lease { return lease.Lease{Epoch: 5, ExpiresAt: c.now} }
		},
		"the main loop has stalled":         func(*readers.VIPRequest) { c.now = c.now.Add(4 * time.Second) },
		"the node is no longer the primary": func(*readers.VIPRequest) { h.state.isAssigner = false },
	} {
		c := c
		held := h.HeldLease
		q := readers.VIPRequest{Epoch: 5, Agent: name, Seq: 1}
		h.state.isAssigner, h.state.at = true, c.now
		change(&q)
		_, err := h.HandleRequest("db2", q)
		if (err == nil) != (name == "") || err != nil && !strings.Contains(err.Error(), "does not serve as primary") {
			t.Errorf("%q: %v", name, err)
		}
		h.HeldLease = held
	}
}

// Update selects the healthy replicas by the same rules as the DNS zone.
func TestReaderVIP_OnlyHealthyReplicasAreCandidates(t *testing.T) {
	both := []readers.Candidate{{Name: "db2", Lag: 4 * time.Second, CaughtUp: true},
		{Name: "db3", Lag: 5 * time.Second, CaughtUp: true}}
	for name, tt := range map[string]struct {
		change func(*Holder, *node.Node, *reconcile.Input)
		want   []readers.Candidate
		able   bool
	}{
		"both replicas": {func(*Holder, *node.Node, *reconcile.Input) {}, both, true},
		"one is held":   {func(_ *Holder, _ *node.Node, in *reconcile.Input) { in.LocalFact.HoldReason = "diverged" }, both[:1], false},
		"one is far behind": {func(h *Holder, n *node.Node, _ *reconcile.Input) {
			h.MaxLag = 25 * time.Second
			nodetest.EditFact(n, "db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.Server.Executed = gtid.MustParse("0-1-100") })
		}, []readers.Candidate{{Name: "db2", Lag: 19 * time.Second}, both[1]}, true},
		"this node is the primary but does not serve": {func(_ *Holder, _ *node.Node, in *reconcile.Input) { in.Record.Primary = "db3" }, nil, false},
		"this node is the serving primary": {func(_ *Holder, _ *node.Node, in *reconcile.Input) {
			in.Record.Primary, in.Host.Gate = "db3", reconcile.GateOpenLeased
			in.LocalFact.Server.ReadOnly, in.LocalFact.Server.Replica, in.Lease = false, cluster.ReplicaFact{},
				lease.Lease{Epoch: 5, ExpiresAt: 200 * second}
		}, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			h, n := New(Options{Self: "db3", MaxLag: 10 * time.Second, FallbackToPrimary: true}), &node.Node{}
			in := nodetest.SetUpReplica(n)
			tt.change(h, n, &in)
			n.RecordStoreContact(in, decide.World{}, 0)
			h.OnTick(t.Context(), n, node.TickResult{Input: in})
			if diff := cmp.Diff(tt.want, h.state.healthyReplicas); diff != "" || h.state.canServeReads != tt.able {
				t.Errorf("can serve reads: %t; healthy replicas: %s", h.state.canServeReads, diff)
			}
		})
	}
}

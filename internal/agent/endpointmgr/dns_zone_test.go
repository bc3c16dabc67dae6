package endpointmgr

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/node/nodetest"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint/dns/server"
)

const second = nodetest.Second

// zoneFixture is db3's view of the cluster, and the zone that db3 serves.
type zoneFixture struct {
	node.Node
	in           reconcile.Input
	w            decide.World
	storeHeardAt cluster.Instant
	zone         DNSZone
}

func newZoneFixture() *zoneFixture {
	n := &zoneFixture{storeHeardAt: 100 * second, zone: DNSZone{maxLag: 10 * time.Second, fallbackToPrimary: true,
		Server: server.New(server.Options{
			Log: slog.New(slog.DiscardHandler), Zone: server.Zone{Name: "shop.test",
				Nodes: []server.Node{{Name: "db1", Address: netip.MustParseAddr("10.77.0.11")}}}})}}
	n.in = nodetest.SetUpReplica(&n.Node)
	return n
}

func (n *zoneFixture) updateZone() {
	n.RecordStoreContact(n.in, n.w, n.in.Now.Sub(n.storeHeardAt))
	n.zone.OnTick(context.Background(), &n.Node, node.TickResult{Input: n.in})
}

func (n *zoneFixture) change(who cluster.NodeName, edit func(*decide.ObservedValue[cluster.Fact])) {
	nodetest.EditFact(&n.Node, who, edit)
}

func TestDNSZone_ResolvesToPrimaryAndReplicas(t *testing.T) {
	type change = func(*zoneFixture)
	phase := func(p cluster.Phase, primary, previous cluster.NodeName) change {
		return func(n *zoneFixture) {
			n.in.Record.Phase, n.in.Record.Primary, n.in.Record.Previous, n.in.Record.Epoch = p, primary, previous, 6
		}
	}

	onlyDB3 := []cluster.NodeName{"db3"}
	both := []cluster.NodeName{"db2", "db3"}
	for name, tt := range map[string]struct {
		change   change
		primary  cluster.NodeName
		replicas []cluster.NodeName
	}{
		"all nodes are healthy": {func(*zoneFixture) {}, "db1", both},
		"the primary has just died": {func(n *zoneFixture) {
			n.in.LocalFact.Server.Replica.Receiving = false
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.Server.Replica.Receiving = false })
		}, "db1", both},
		"the primary drains":               {phase(cluster.PhaseHandoff, "db1", ""), "db1", both},
		"the primary is being fenced":      {phase(cluster.PhaseFencing, "", "db1"), "db1", both},
		"an election":                      {phase(cluster.PhaseElecting, "", "db1"), "db1", both},
		"the candidate does not serve yet": {phase(cluster.PhasePromoting, "db2", "db1"), "db1", onlyDB3},
		"the candidate serves": {func(n *zoneFixture) {
			phase(cluster.PhasePromoting, "db2", "db1")(n)
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.ServingEpoch = 6 })
		}, "db2", onlyDB3},
		"this node is the candidate and does not serve yet": {phase(cluster.PhasePromoting, "db3", "db1"),
			"db1", []cluster.NodeName{"db2"}},
		"this node is the candidate and serves": {func(n *zoneFixture) {
			phase(cluster.PhasePromoting, "db3", "db1")(n)
			n.in.LocalFact.ServingEpoch = 6
		}, "db3", []cluster.NodeName{"db2"}},
		"a replica stops reporting": {func(n *zoneFixture) {
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.At = 95 * second })
		}, "db1", onlyDB3},
		"a replica has never reported": {func(n *zoneFixture) { delete(n.Cache.Facts, "db2") }, "db1", onlyDB3},
		"a replica has a replication error": {func(n *zoneFixture) {
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.Server.Replica.Error = "1062" })
		}, "db1", onlyDB3},
		"a replica's gate is closed": {func(n *zoneFixture) {
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.Gate = string(reconcile.GateClosed) })
		}, "db1", onlyDB3},
		"a replica is too far behind": {func(n *zoneFixture) {
			n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) { s.Value.Server.Executed = gtid.MustParse("0-1-100") })
		}, "db1", onlyDB3},
		"a replica's lag is unknown": {func(n *zoneFixture) { n.in.LocalFact.Server.Executed = gtid.MustParse("0-1-99") },
			"db1", []cluster.NodeName{"db2"}},
		"a replica is in maintenance": {func(n *zoneFixture) {
			n.in.Record = n.in.Record.WithMaintenance(cluster.Maintenance{Node: "db2"})
		}, "db1", onlyDB3},
		"no replica is healthy": {func(n *zoneFixture) { delete(n.Cache.Facts, "db2"); n.in.LocalFact.HoldReason = "diverged" },
			"db1", []cluster.NodeName{"db1"}},
		"no replica is healthy, without fallback": {func(n *zoneFixture) {
			delete(n.Cache.Facts, "db2")
			n.in.LocalFact.HoldReason,
				n.zone.fallbackToPrimary = "diverged", false
		}, "db1", nil},
		"the store has been unreachable for a long time": {func(n *zoneFixture) { n.in.Now = 150 * second }, "db1", both},
		"the cluster is bootstrapping":                   {phase(cluster.PhasePromoting, "db1", ""), "", both},
	} {
		t.Run(name, func(t *testing.T) {
			n := newZoneFixture()
			tt.change(n)
			n.updateZone()
			got := n.zone.CurrentSnapshot()
			want := server.Snapshot{Serial: 51, LastStoreContact: 100 * second, Epoch: n.in.Record.Epoch,
				Primary: tt.primary, Replicas: tt.replicas}
			if diff := cmp.Diff(&want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestDNSZone_IgnoresMissingOrUnreadableClusterRecord(t *testing.T) {
	n := newZoneFixture()
	n.in.Rev = 0
	if n.updateZone(); n.zone.CurrentSnapshot() != nil {
		t.Error("the zone has data without a record")
	}
	n.in.Rev = 51
	n.updateZone()
	n.in.Now, n.storeHeardAt = 130*second, 130*second
	n.w.DecodeError = "record: a newer version wrote it"
	n.updateZone()
	if got := n.zone.CurrentSnapshot(); got.LastStoreContact != 100*second {
		t.Errorf("an unreadable record counts as an update at %s", time.Duration(got.LastStoreContact))
	}
	n.w.DecodeError = ""
	n.change("db2", func(s *decide.ObservedValue[cluster.Fact]) {
		s.Rev, s.At, s.Value.HoldReason = 70, 130*second, "diverged"
	})
	n.in.LocalFact.Server.Executed = gtid.MustParse("0-1-201")
	n.PrimaryHistory.Add(130*second, gtid.MustParse("0-1-201"))
	n.updateZone()
	want := server.Snapshot{Serial: 70, LastStoreContact: 130 * second, Epoch: 5, Primary: "db1",
		Replicas: []cluster.NodeName{"db3"}}
	if diff := cmp.Diff(&want, n.zone.CurrentSnapshot()); diff != "" {
		t.Error(diff)
	}
}

package endpointmgr

import (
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

// named is a cluster as db3 knows it, and the names that it answers for.
type named struct {
	node.Node
	in    reconcile.Input
	w     decide.World
	heard cluster.Instant // the store
	zone  Zone
}

func newNamed() *named {
	n := &named{heard: 100 * second, zone: Zone{maxLag: 10 * time.Second, orPrimary: true,
		Server: server.New(server.Options{
			Log: slog.New(slog.DiscardHandler), Zone: server.Zone{Name: "shop.test",
				Nodes: []server.Node{{Name: "db1", Address: netip.MustParseAddr("10.77.0.11")}}}})}}
	n.in = nodetest.SetUpReplica(&n.Node)
	return n
}

func (n *named) hearAndName() {
	n.NoteStoreContact(n.in, n.w, n.in.Now.Sub(n.heard))
	n.zone.Look(&n.Node, n.in)
}

func (n *named) change(who cluster.NodeName, edit func(*decide.Observed[cluster.Fact])) {
	nodetest.EditFact(&n.Node, who, edit)
}

func TestWhereTheNamesLead(t *testing.T) {
	type change = func(*named)
	phase := func(p cluster.Phase, primary, previous cluster.NodeName) change {
		return func(n *named) {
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
		"all is well": {func(*named) {}, "db1", both},
		"the primary has just died": {func(n *named) {
			n.in.Own.Server.Replica.Receiving = false
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Value.Server.Replica.Receiving = false })
		}, "db1", both},
		"the primary drains":                  {phase(cluster.PhaseHandoff, "db1", ""), "db1", both},
		"the primary is being fenced":         {phase(cluster.PhaseFencing, "", "db1"), "db1", both},
		"an election":                         {phase(cluster.PhaseElecting, "", "db1"), "db1", both},
		"a candidate that does not serve yet": {phase(cluster.PhasePromoting, "db2", "db1"), "db1", onlyDB3},
		"one that serves": {func(n *named) {
			phase(cluster.PhasePromoting, "db2", "db1")(n)
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Value.ServingEpoch = 6 })
		}, "db2", onlyDB3},
		"this one is, and does not serve yet": {phase(cluster.PhasePromoting, "db3", "db1"),
			"db1", []cluster.NodeName{"db2"}},
		"this one is, and serves": {func(n *named) {
			phase(cluster.PhasePromoting, "db3", "db1")(n)
			n.in.Own.ServingEpoch = 6
		}, "db3", []cluster.NodeName{"db2"}},
		"a replica that says nothing any more": {func(n *named) {
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.At = 95 * second })
		}, "db1", onlyDB3},
		"one that was never heard": {func(n *named) { delete(n.Cache.Facts, "db2") }, "db1", onlyDB3},
		"one that is broken": {func(n *named) {
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Value.Server.Replica.Error = "1062" })
		}, "db1", onlyDB3},
		"one whose gate is shut": {func(n *named) {
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Value.Gate = string(reconcile.GateClosed) })
		}, "db1", onlyDB3},
		"one that is too far behind": {func(n *named) {
			n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Value.Server.Executed = gtid.MustParse("0-1-100") })
		}, "db1", onlyDB3},
		"one of which nobody knows how far": {func(n *named) { n.in.Own.Server.Executed = gtid.MustParse("0-1-99") },
			"db1", []cluster.NodeName{"db2"}},
		"one in maintenance": {func(n *named) {
			n.in.Record = n.in.Record.WithMaintenance(cluster.Maintenance{Node: "db2"})
		}, "db1", onlyDB3},
		"none is well": {func(n *named) { delete(n.Cache.Facts, "db2"); n.in.Own.HoldReason = "diverged" },
			"db1", []cluster.NodeName{"db1"}},
		"none is, and nobody instead": {func(n *named) {
			delete(n.Cache.Facts, "db2")
			n.in.Own.HoldReason,
				n.zone.orPrimary = "diverged", false
		}, "db1", nil},
		"the store was lost for long":     {func(n *named) { n.in.Now = 150 * second }, "db1", both},
		"a cluster that just comes to be": {phase(cluster.PhasePromoting, "db1", ""), "", both},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNamed()
			tt.change(n)
			n.hearAndName()
			got := n.zone.Known()
			want := server.Snapshot{Serial: 51, HeardAt: 100 * second, Epoch: n.in.Record.Epoch,
				Primary: tt.primary, Replicas: tt.replicas}
			if diff := cmp.Diff(&want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestWhatCannotBeBelievedIsNoNewsForTheZone(t *testing.T) {
	n := newNamed()
	n.in.Rev = 0
	if n.hearAndName(); n.zone.Known() != nil {
		t.Error("something is known without a record")
	}
	n.in.Rev = 51
	n.hearAndName()
	n.in.Now, n.heard = 130*second, 130*second
	n.w.DecodeError = "record: a newer version wrote it"
	n.hearAndName()
	if got := n.zone.Known(); got.HeardAt != 100*second {
		t.Errorf("with a record that cannot be read, it counts as heard at %s", time.Duration(got.HeardAt))
	}
	n.w.DecodeError = ""
	n.change("db2", func(s *decide.Observed[cluster.Fact]) { s.Rev, s.At, s.Value.HoldReason = 70, 130*second, "diverged" })
	n.in.Own.Server.Executed = gtid.MustParse("0-1-201")
	n.PrimaryHistory.Add(130*second, gtid.MustParse("0-1-201"))
	n.hearAndName()
	want := server.Snapshot{Serial: 70, HeardAt: 130 * second, Epoch: 5, Primary: "db1",
		Replicas: []cluster.NodeName{"db3"}}
	if diff := cmp.Diff(&want, n.zone.Known()); diff != "" {
		t.Error(diff)
	}
}

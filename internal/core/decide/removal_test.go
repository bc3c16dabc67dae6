package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestPlanNodeRemoval_RefusesUnsafeNodeRemoval(t *testing.T) {
	more := func(nodes ...cluster.Node) worldOption {
		return func(w *World) { w.Settings.Nodes = append(w.Settings.Nodes, nodes...) }
	}
	w1, w2 := cluster.Node{Name: "w1", Role: cluster.WitnessRole}, cluster.Node{Name: "w2", Role: cluster.WitnessRole}
	all := func(answer int) StoreMemberCounts {
		return StoreMemberCounts{Total: 5, Responding: answer, IncludesNode: true, NodeResponds: true}
	}
	for name, tt := range map[string]struct {
		world   World
		node    cluster.NodeName
		voters  StoreMemberCounts
		refused string
		against []string
		means   string
	}{
		"no objections": {world: newWorld(more(w1, w2)), node: "db3", voters: all(5),
			means: "of 4 nodes, 1 may fail at the same time, the same as with 3 nodes: with one more node, which may be a witness, 2 may fail"},
		"a witness":    {world: newWorld(more(w1)), node: "w1", means: "of 3 nodes, 1 may fail"},
		"unknown node": {world: newWorld(more(w1)), node: "db9", refused: "\"db9\" is not a node of this cluster; the nodes are db1, db2, db3, w1"},
		"the primary":  {world: newWorld(more(w1)), node: "db1", refused: "baton switchover"},
		"a failover is in progress": {world: newWorld(more(w1), inPhase(cluster.PhaseElecting, 0), editRecord(func(r *cluster.Record) {
			r.Primary = ""
		})), node: "db2", refused: "a failover or switchover is in progress"},
		"two nodes would remain": {world: newWorld(), node: "db2", refused: "2 nodes would remain"},
		"one server would remain": {world: newWorld(more(w1, w2), func(w *World) {
			w.Settings.Nodes[2].Role = cluster.WitnessRole
		}), node: "db2", refused: "only db1 would have a server"},

		"the remaining members have no quorum": {world: newWorld(more(w1, w2)), node: "db3", voters: all(3),
			against: []string{"only 2 of the 4 other members of the store respond"}},
		"removing a dead member keeps the quorum": {world: newWorld(more(w1, w2)), node: "db3",
			voters: StoreMemberCounts{Total: 5, Responding: 3, IncludesNode: true}},
		"no other replica replicates": {world: newWorld(more(w1), withStaleFact("db2")), node: "db3",
			against: []string{"no other node could take over from db1"}},
		"the other replica is marked never": {world: newWorld(more(w1), func(w *World) { w.Settings.Nodes[1].NeverPromote = true }),
			node: "db3", against: []string{"no other node could take over from db1"}},
		"the only ack set member": {world: newWorld(more(w1), editRecord(func(r *cluster.Record) {
			r.Quorums[0].Members = []cluster.NodeName{"db3"}
		})), node: "db3", against: []string{"only db3 acknowledges"}},
		"the only ack set member with alone: wait": {world: newWorld(more(w1), editRecord(func(r *cluster.Record) {
			r.Quorums[0].Members = []cluster.NodeName{"db3"}
		}), func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }), node: "db3", refused: "commits would wait indefinitely"},
	} {
		t.Run(name, func(t *testing.T) {
			got := PlanNodeRemoval(tt.world, tt.node, tt.voters, testNow)
			if !strings.Contains(got.Refused, tt.refused) || (got.Refused == "") != (tt.refused == "") {
				t.Errorf("refused: %q, want %q", got.Refused, tt.refused)
			}
			if tt.refused == "" && (len(got.Objections) != len(tt.against) || !strings.Contains(strings.Join(got.Effects, ""), tt.means)) {
				t.Errorf("%+v, want %q and %q", got, tt.against, tt.means)
			}
			for i, want := range tt.against {
				if i < len(got.Objections) && !strings.Contains(got.Objections[i], want) {
					t.Errorf("%q, want %q", got.Objections[i], want)
				}
			}
		})
	}
}

func TestWhyNodeIsStillNeeded_ExplainsWhyNodeCannotBeRemoved(t *testing.T) {
	r := newWorld().Record
	for name, tt := range map[string]struct {
		edit func(*cluster.Record)
		node cluster.NodeName
		want string
	}{
		"member of the ack set": {func(*cluster.Record) {}, "db2", "acknowledge"},
		"joining the ack set":   {func(r *cluster.Record) { r.Joining = "db4" }, "db4", "acknowledge"},
		"primary of an unsettled epoch": {func(r *cluster.Record) {
			r.Quorums = append([]cluster.AckQuorum{{Epoch: 1, Primary: "db4"}}, r.Quorums...)
		}, "db4", "first write"},
		"rejoin in progress": {func(r *cluster.Record) { r.Rejoin = &cluster.Rejoin{Node: "db4"} }, "db4", "--hold"},
		"not needed":         {func(*cluster.Record) {}, "db4", ""},
	} {
		changed := r
		tt.edit(&changed)
		if got := WhyNodeIsStillNeeded(changed, tt.node); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

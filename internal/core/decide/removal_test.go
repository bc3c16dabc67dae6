package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestWhatTheRemovalOfANodeMeans(t *testing.T) {
	more := func(nodes ...cluster.Node) change {
		return func(w *World) { w.Settings.Nodes = append(w.Settings.Nodes, nodes...) }
	}
	w1, w2 := cluster.Node{Name: "w1", Role: cluster.WitnessRole}, cluster.Node{Name: "w2", Role: cluster.WitnessRole}
	all := func(answer int) Voters { return Voters{All: 5, Answer: answer, Member: true, Answers: true} }
	for name, tt := range map[string]struct {
		world   World
		node    cluster.NodeName
		voters  Voters
		refused string
		against []string
		means   string
	}{
		"nothing speaks against it": {world: newWorld(more(w1, w2)), node: "db3", voters: all(5),
			means: "of 4 nodes, 1 may fail at the same time, as of 3: one more, which may be a witness, lets 2 fail"},
		"a witness":   {world: newWorld(more(w1)), node: "w1", means: "of 3 nodes, 1 may fail"},
		"nobody":      {world: newWorld(more(w1)), node: "db9", refused: `"db9" is no node of this cluster; there are db1, db2, db3, w1`},
		"the primary": {world: newWorld(more(w1)), node: "db1", refused: "baton switchover"},
		"a switch is going on": {world: newWorld(more(w1), phase(cluster.PhaseElecting, 0), record(func(r *cluster.Record) {
			r.Primary = ""
		})), node: "db2", refused: "a switch is going on"},
		"two would be left": {world: newWorld(), node: "db2", refused: "2 nodes would be left"},
		"one server would be left": {world: newWorld(more(w1, w2), func(w *World) {
			w.Settings.Nodes[2].Role = cluster.WitnessRole
		}), node: "db2", refused: "only db1 would have a server"},

		"the others are no majority": {world: newWorld(more(w1, w2)), node: "db3", voters: all(3),
			against: []string{"only 2 of the 4 other members of the store answer"}},
		"the dead one is no loss": {world: newWorld(more(w1, w2)), node: "db3",
			voters: Voters{All: 5, Answer: 3, Member: true}},
		"nobody else follows": {world: newWorld(more(w1), silent("db2")), node: "db3",
			against: []string{"nobody else could take over from db1"}},
		"the other one is never to be primary": {world: newWorld(more(w1), func(w *World) { w.Settings.Nodes[1].NeverPromote = true }),
			node: "db3", against: []string{"nobody else could take over from db1"}},
		"it alone acknowledges": {world: newWorld(more(w1), record(func(r *cluster.Record) {
			r.Quorums[0].Members = []cluster.NodeName{"db3"}
		})), node: "db3", against: []string{"db3 alone acknowledges"}},
		"it alone acknowledges, and somebody must": {world: newWorld(more(w1), record(func(r *cluster.Record) {
			r.Quorums[0].Members = []cluster.NodeName{"db3"}
		}), func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }), node: "db3", refused: "commits would wait for ever"},
	} {
		t.Run(name, func(t *testing.T) {
			got := WithoutNode(tt.world, tt.node, tt.voters, noon)
			if !strings.Contains(got.Refused, tt.refused) || (got.Refused == "") != (tt.refused == "") {
				t.Errorf("refused: %q, want %q", got.Refused, tt.refused)
			}
			if tt.refused == "" && (len(got.Against) != len(tt.against) || !strings.Contains(strings.Join(got.Means, ""), tt.means)) {
				t.Errorf("%+v, want %q and %q", got, tt.against, tt.means)
			}
			for i, want := range tt.against {
				if i < len(got.Against) && !strings.Contains(got.Against[i], want) {
					t.Errorf("%q, want %q", got.Against[i], want)
				}
			}
		})
	}
}

func TestANodeIsCountedOnUntilTheRecordIsWithoutIt(t *testing.T) {
	r := newWorld().Record
	for name, tt := range map[string]struct {
		edit func(*cluster.Record)
		node cluster.NodeName
		want string
	}{
		"it acknowledges":      {func(*cluster.Record) {}, "db2", "acknowledge"},
		"it is to acknowledge": {func(r *cluster.Record) { r.Joining = "db4" }, "db4", "acknowledge"},
		"its term is not over": {func(r *cluster.Record) {
			r.Quorums = append([]cluster.AckQuorum{{Epoch: 1, Primary: "db4"}}, r.Quorums...)
		}, "db4", "first write"},
		"it rejoins":      {func(r *cluster.Record) { r.Rejoin = &cluster.Rejoin{Node: "db4"} }, "db4", "--hold"},
		"nobody needs it": {func(*cluster.Record) {}, "db4", ""},
	} {
		changed := r
		tt.edit(&changed)
		if got := CountsOn(changed, tt.node); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

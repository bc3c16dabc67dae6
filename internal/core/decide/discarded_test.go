package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// db2 was elected with 500 transactions and crashed before its marker was acknowledged.
func TestElection_WaitsIfCrashedPrimaryLostWritesDiscardedFromRelayLog(t *testing.T) {
	for name, c := range map[string]struct {
		recovered, laggardSource string
		want                     bool
	}{
		"the primary has recovered everything":                     {"0-1-500", "db2", true},
		"recovery dropped transactions that the replica discarded": {"0-1-490", "db2", false},
		"no member has changed its source to it":                   {"0-1-490", "db1", true},
	} {
		fact := func(start, holds, source string) ObservedValue[cluster.Fact] {
			return ObservedValue[cluster.Fact]{Value: cluster.Fact{
				Server:  cluster.ServerFact{Incarnation: start, Replica: cluster.ReplicaFact{Source: cluster.NodeName(source)}},
				Promise: &cluster.Promise{Epoch: 3, Incarnation: start, Executed: gtid.MustParse(holds)}}}
		}
		w := World{
			Settings: cluster.Settings{Nodes: []cluster.Node{{Name: "db2", Role: cluster.DataRole}, {Name: "db3", Role: cluster.DataRole}}},
			Record: cluster.Record{Epoch: 3, Phase: cluster.PhaseElecting, Required: gtid.MustParse("0-1-500"), Quorums: []cluster.AckQuorum{
				{Epoch: 1, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1},
				{Epoch: 2, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1, PrimaryIncarnation: "boot-1"},
			}},
			Facts: map[cluster.NodeName]ObservedValue[cluster.Fact]{
				"db2": fact("boot-2", c.recovered, ""), "db3": fact("boot-1", "0-1-10", c.laggardSource)},
		}
		if got := w.quorumsAdjustedForRestarts()[0].IsSatisfiedBy(w.nodesThatVoted()); got != c.want {
			t.Errorf("%s: the earlier ack set is satisfied: %t, want %t", name, got, c.want)
		}
	}
}

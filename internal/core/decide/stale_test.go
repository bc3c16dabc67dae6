package decide

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestAckSet_RejectsReplicaWithStaleState(t *testing.T) {
	twoSites := func(w *World) {
		w.Settings.AcrossSites = true
		w.Settings.Nodes[0].Site, w.Settings.Nodes[1].Site, w.Settings.Nodes[2].Site = "a", "a", "b"
	}
	withoutDb3 := editRecord(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{"db2"} })
	knowsElection := editFact("db1", func(f *cluster.Fact) { f.Epoch = 6 })
	for evidence, tt := range map[string]struct {
		change worldOption
		want   bool
	}{
		"a new fact": {func(*World) {}, true},
		"a fact read from the store at start": {func(w *World) {
			seen := w.Facts["db3"]
			seen.AgeUnknown = true
			w.Facts["db3"] = seen
		}, false},
		"an old fact after the store has returned": {func(w *World) { withStaleFact("db3")(w); w.StoreRecoveredAt = testNow }, false},
	} {
		t.Run(evidence, func(t *testing.T) {
			out := Next(newWorld(seenFrom("db1"), withoutDb3, tt.change), testNow)
			if got := out.Why == cluster.AckSetJoined; got != tt.want {
				t.Errorf("in a steady epoch: %s, %s", out.Why, out.Detail)
			}
			for _, w := range []World{
				newWorld(electingAfterDb1, knowsElection, tt.change),
				newWorld(electingAfterDb1, knowsElection, twoSites, withoutDb3, tt.change),
			} {
				if got := w.initialAckSet("db1", testNow); slices.Contains(got, "db3") != tt.want {
					t.Errorf("a new epoch begins with %v (across sites: %t)", got, w.Settings.AcrossSites)
				}
			}
		})
	}
}

package timeline

import (
	"maps"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestRejoins_SurviveRestartAndFailover(t *testing.T) {
	w := newProbedCluster()
	rewind := cluster.Rejoin{ID: "a", Node: "db1", Method: cluster.RejoinRewind}
	reclone := cluster.Rejoin{ID: "b", Node: "db2", Method: cluster.RejoinReclone, Donor: "db3", By: "ann"}
	w.nodes["db1"].RecordRejoin(rewind, OutcomeUnfinished, "")
	w.save("db1")
	w.restartAgent()
	rewind.ID = "c"
	w.nodes["db1"].RecordRejoin(rewind, OutcomeOK, "")
	w.nodes["db2"].RecordRejoin(reclone, OutcomeUnfinished, "")
	w.save("db1", "db2")
	w.losePrimary()
	w.nodes["db2"].RecordRejoin(reclone, OutcomeFailed, "no space")
	w.save("db2")

	history := GroupByPrimaryChange(slices.Collect(maps.Values(w.stored)))
	var got []string
	for _, j := range history[0].Rejoins {
		got = append(got, j.String())
	}
	slices.Sort(got)
	want := []string{"automatic rewind of db1: ok", "automatic rewind of db1: unfinished", "reclone of db2 from db3, requested by ann: failed"}
	if !slices.Equal(got, want) || len(history[1].Rejoins) > 0 {
		t.Errorf("got %q and %v, want %q", got, history[1].Rejoins, want)
	}
}

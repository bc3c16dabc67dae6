package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestElection_ReportsDataLossRisks(t *testing.T) {
	allRebooted := func(w *World) {
		w.Record.Quorums[0].PrimaryIncarnation = "b1-db1"
		w.Record.Quorums[0].BootIDs = map[cluster.NodeName]string{"db2": "b1", "db3": "b1"}
		for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
			editFact(n, func(f *cluster.Fact) { f.Server.Incarnation, f.Server.Flavor = "b2-"+string(n), "mariadb" })(w)
		}
	}
	for name, tt := range map[string]struct {
		world World
		want  []cluster.Reason
	}{
		"lossless": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100")), nil},
		"forced": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), editRecord(func(r *cluster.Record) { r.Force = true })),
			[]cluster.Reason{cluster.FailoverRequested}},
		"commits did not wait before the crash": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
			editFact("db1", func(f *cluster.Fact) { f.UnprotectedEpoch = 5 })), []cluster.Reason{cluster.SemiSyncOff}},
		"commits did not wait in an earlier epoch": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
			editFact("db1", func(f *cluster.Fact) { f.UnprotectedEpoch = 2 })), nil},
		"all hosts rebooted": {newWorld(electingAfterDb1, allRebooted, withPromise("db1", "0-1-100"), withPromise("db2", "0-1-100"),
			withPromise("db3", "0-1-100")), []cluster.Reason{cluster.AwaitingPromises}},
		"asynchronous": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), asyncMode, inPhase(cluster.PhaseElecting, 2*time.Second)),
			[]cluster.Reason{cluster.Asynchronous}},
	} {
		out := Next(tt.world, testNow)
		var got []cluster.Reason
		for _, risk := range out.Loss.Risks {
			got = append(got, risk.Reason)
		}
		if out.Why != cluster.ElectionDecided || !slices.Equal(got, tt.want) {
			t.Errorf("%s: the outcome is %s with the risks %v, want %v", name, out.Why, got, tt.want)
		}
	}
}

func TestSwitchover_OnlyDataLossRiskIsReplicationFilterOnCandidate(t *testing.T) {
	w := newWorld(asyncMode, editFact("db2", func(f *cluster.Fact) { f.Server.Filters = []string{"replicate_ignore_db=app"} }))
	for candidate, want := range map[cluster.NodeName]int{"db2": 1, "db3": 0} {
		w.Record.Candidate = candidate
		if got := completeSwitchover(w, cluster.Position{}, testNow).Loss.Risks; len(got) != want {
			t.Errorf("switchover to %s: got the risks %v, want %d", candidate, got, want)
		}
	}
}

func TestElection_OrdersBackfillIfCommitsDidNotWait(t *testing.T) {
	shutDown := editFact("db1", func(f *cluster.Fact) { f.Commits.Gap = cluster.GapShutdown })
	for name, tt := range map[string]struct {
		options []worldOption
		from    cluster.NodeName
	}{
		"crash":                   {nil, ""},
		"shutdown":                {[]worldOption{shutDown}, "db1"},
		"shutdown of a lost host": {[]worldOption{shutDown, withStaleFact("db1")}, ""},
	} {
		out := Next(newWorld(append([]worldOption{electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100")}, tt.options...)...), testNow)
		if out.Next.Backfill.From != tt.from || out.Loss.IsLossless() != (tt.options == nil) {
			t.Errorf("%s: got the back-fill %+v and the verdict %+v", name, out.Next.Backfill, out.Loss)
		}
	}
}

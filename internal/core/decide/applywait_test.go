package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db2IsApplying sets up a promotion of db2 after the loss of db1, with one transaction left to
// apply.
func db2IsApplying(w *World) {
	electingAfterDb1(w)
	w.Record.Phase, w.Record.Primary, w.Record.Required = cluster.PhasePromoting, "db2", mustParseGTID("0-1-101")
	w.Record.FailoverTimes = []int64{w.WallTime - 20}
	withPromise("db2", "0-1-101")(w)
	withPromise("db3", "0-1-101")(w)
}

func fetchesFromDb3(w *World) {
	w.Record.Source = "db3"
	withPromise("db2", "0-1-100")(w)
}

func TestPromotion_ReportsBacklogThatItWaitsFor(t *testing.T) {
	in := func(n cluster.NodeName, current cluster.LongTransaction) worldOption {
		current.Tables = []string{"app.orders"}
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica.Backlog.Current = current })
	}
	update := cluster.LongTransaction{State: cluster.ApplierRows, Rows: 400, TotalRows: 1000, RowRate: 50}
	for want, w := range map[string]World{
		"db2 has 1 transaction to apply: app.orders, 400 of about 1000 rows, 50 rows/s; about 12s left": newWorld(db2IsApplying, in("db2", update)),
		"db2 has 1 transaction to apply: app.orders, one statement has been running for 20s (1m0s on the source); about 40s left": newWorld(db2IsApplying,
			in("db2", cluster.LongTransaction{State: cluster.ApplierStatement, Seconds: 20, SourceSeconds: 60})),
		"db2 has 1 transaction to apply: app.orders, the applier makes no progress; time left unknown": newWorld(db2IsApplying,
			in("db2", cluster.LongTransaction{State: cluster.ApplierBlocked})),
		"db2 fetches from db3, which first has 1 transaction to apply: app.orders, 400 of about 1000 rows, 50 rows/s; about 12s left": newWorld(db2IsApplying,
			fetchesFromDb3, in("db3", update)),
		"db2: epoch 6": newWorld(db2IsApplying, editFact("db2", func(f *cluster.Fact) { f.Server.Executed, f.Progress = mustParseGTID("0-1-101"), "epoch 6|0-1-101" })),
	} {
		if got := Next(w, testNow); got.Why != cluster.AwaitingCatchUp || got.Detail != want {
			t.Errorf("got %s: %q\nwant %q", got.Why, got.Detail, want)
		}
	}
}

// The candidate has waited for its source for longer than timing.promote_stall, and has just received the transaction.
func TestPromotion_DoesNotTimeOutWhileSourceReplicaMakesProgress(t *testing.T) {
	w := newWorld(db2IsApplying, fetchesFromDb3, withPromise("db2", "0-1-101"), inPhase(cluster.PhasePromoting, time.Minute))
	source := w.Facts["db3"]
	source.ProgressAt = testNow.Add(-time.Second)
	w.Facts["db3"] = source
	if got := Next(w, testNow); got.Why != cluster.AwaitingCatchUp {
		t.Errorf("got %s: %s", got.Why, got.Detail)
	}
}

func TestPromotion_HungCandidateTimesOutDespiteSourceProgress(t *testing.T) {
	hung := editFact("db2", func(f *cluster.Fact) { f.Server.State = cluster.ServerHung })
	w := newWorld(db2IsApplying, fetchesFromDb3, hung, inPhase(cluster.PhasePromoting, time.Minute))
	source := w.Facts["db3"]
	source.ProgressAt = testNow.Add(-time.Second)
	w.Facts["db3"] = source
	if got := Next(w, testNow); got.Why != cluster.CandidateStalled {
		t.Errorf("got %s: %s", got.Why, got.Detail)
	}
}

func TestAckSet_KeepsReplicaThatWillSoonConnectToNewPrimary(t *testing.T) {
	applies := func(seconds float64) worldOption {
		return editFact("db2", func(f *cluster.Fact) {
			f.Server.Replica.Started = false
			f.Server.Replica.Backlog.Current = cluster.LongTransaction{State: cluster.ApplierStatement, SourceSeconds: seconds}
		})
	}
	alone := func(p cluster.EmptyAckSetPolicy) worldOption { return func(w *World) { w.Settings.OnEmptyAckSet = p } }
	for name, tt := range map[string]struct {
		changes []worldOption
		want    bool
	}{
		"a short statement":          {[]worldOption{alone(cluster.EmptyAckSetContinue), applies(1)}, true},
		"a long one":                 {[]worldOption{alone(cluster.EmptyAckSetContinue), applies(600)}, false},
		"a long one with alone wait": {[]worldOption{alone(cluster.EmptyAckSetWait), applies(600)}, true},
		"the cluster is paused":      {[]worldOption{applies(1), editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{} })}, false},
	} {
		if got := newWorld(tt.changes...).isPreparingToChangeSource("db2", testNow); got != tt.want {
			t.Errorf("%s: isRepointing = %t, want %t", name, got, tt.want)
		}
	}
}

func TestPromotion_ReplacingStuckCandidateDoesNotCountAsSecondFailover(t *testing.T) {
	for name, tt := range map[string]struct {
		change worldOption
		want   int
	}{
		"the candidate is stuck":              {func(*World) {}, 1},
		"the only candidate is stuck again":   {editRecord(func(r *cluster.Record) { r.Previous, r.Failed = "db2", []cluster.NodeName{"db1", "db2"} }), 1},
		"the candidate of a switchover fails": {editRecord(func(r *cluster.Record) { r.Planned, r.Failed = true, nil }), 2},
		"the candidate may have served":       {func(w *World) { w.Lease.Holder, w.Lease.Epoch = "db2", 6 }, 2},
	} {
		got := Next(newWorld(db2IsApplying, inPhase(cluster.PhasePromoting, time.Minute), tt.change), testNow)
		if got.Why != cluster.CandidateStalled || len(got.Next.FailoverTimes) != tt.want {
			t.Errorf("%s: got %s and %+v, want %d failovers", name, got.Why, got.Next, tt.want)
		}
	}
}

package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db2Applies: db2 was elected after db1 was lost, and has one transaction left.
func db2Applies(w *World) {
	electingAfterDb1(w)
	w.Record.Phase, w.Record.Primary, w.Record.Required = cluster.PhasePromoting, "db2", position("0-1-101")
	w.Record.FailoverTimes = []int64{w.Wall - 20}
	promise("db2", "0-1-101")(w)
	promise("db3", "0-1-101")(w)
}

func fetchesFromDb3(w *World) {
	w.Record.Source = "db3"
	promise("db2", "0-1-100")(w)
}

func TestPromoting_DescribesTheWait(t *testing.T) {
	in := func(n cluster.NodeName, current cluster.LongTransaction) change {
		current.Tables = []string{"app.orders"}
		return fact(n, func(f *cluster.Fact) { f.Server.Replica.Backlog.Current = current })
	}
	update := cluster.LongTransaction{State: cluster.ApplierRows, Rows: 400, TotalRows: 1000, RowRate: 50}
	for want, w := range map[string]World{
		"db2 has 1 transaction to apply: app.orders, 400 of about 1000 rows, 50 rows/s; about 12s left": newWorld(db2Applies, in("db2", update)),
		"db2 has 1 transaction to apply: app.orders, one statement has been running for 20s (1m0s on the source); about 40s left": newWorld(db2Applies,
			in("db2", cluster.LongTransaction{State: cluster.ApplierStatement, Seconds: 20, SourceSeconds: 60})),
		"db2 has 1 transaction to apply: app.orders, the applier makes no progress; time left unknown": newWorld(db2Applies,
			in("db2", cluster.LongTransaction{State: cluster.ApplierBlocked})),
		"db2 fetches from db3, which first has 1 transaction to apply: app.orders, 400 of about 1000 rows, 50 rows/s; about 12s left": newWorld(db2Applies,
			fetchesFromDb3, in("db3", update)),
		"db2: epoch 6": newWorld(db2Applies, fact("db2", func(f *cluster.Fact) { f.Server.Executed, f.Progress = position("0-1-101"), "epoch 6|0-1-101" })),
	} {
		if got := Next(w, noon); got.Why != cluster.AwaitingCatchUp || got.Detail != want {
			t.Errorf("got %s: %q\nwant %q", got.Why, got.Detail, want)
		}
	}
}

// The candidate has waited for its source for longer than timing.promote_stall, and has just received the transaction.
func TestPromoting_WaitForTheSourceIsNoStall(t *testing.T) {
	w := newWorld(db2Applies, fetchesFromDb3, promise("db2", "0-1-101"), phase(cluster.PhasePromoting, time.Minute))
	source := w.Facts["db3"]
	source.MovedAt = noon.Add(-time.Second)
	w.Facts["db3"] = source
	if got := Next(w, noon); got.Why != cluster.AwaitingCatchUp {
		t.Errorf("got %s: %s", got.Why, got.Detail)
	}
}

func TestPromoting_SourceProgressDoesNotExcuseHungCandidate(t *testing.T) {
	hung := fact("db2", func(f *cluster.Fact) { f.Server.State = cluster.ServerHung })
	w := newWorld(db2Applies, fetchesFromDb3, hung, phase(cluster.PhasePromoting, time.Minute))
	source := w.Facts["db3"]
	source.MovedAt = noon.Add(-time.Second)
	w.Facts["db3"] = source
	if got := Next(w, noon); got.Why != cluster.CandidateStalled {
		t.Errorf("got %s: %s", got.Why, got.Detail)
	}
}

func TestAckSet_WaitsForRepointingMemberWithinLimits(t *testing.T) {
	applies := func(seconds float64) change {
		return fact("db2", func(f *cluster.Fact) {
			f.Server.Replica.Started = false
			f.Server.Replica.Backlog.Current = cluster.LongTransaction{State: cluster.ApplierStatement, SourceSeconds: seconds}
		})
	}
	alone := func(p cluster.EmptyAckSetPolicy) change { return func(w *World) { w.Settings.OnEmptyAckSet = p } }
	for name, tt := range map[string]struct {
		changes []change
		want    bool
	}{
		"a short statement":          {[]change{alone(cluster.EmptyAckSetContinue), applies(1)}, true},
		"a long one":                 {[]change{alone(cluster.EmptyAckSetContinue), applies(600)}, false},
		"a long one with alone wait": {[]change{alone(cluster.EmptyAckSetWait), applies(600)}, true},
		"the cluster is paused":      {[]change{applies(1), record(func(r *cluster.Record) { r.Paused = &cluster.Pause{} })}, false},
	} {
		if got := newWorld(tt.changes...).isRepointing("db2", noon); got != tt.want {
			t.Errorf("%s: isRepointing = %t, want %t", name, got, tt.want)
		}
	}
}

func TestPromoting_OneIncidentCountsAsOneFailover(t *testing.T) {
	for name, tt := range map[string]struct {
		change change
		want   int
	}{
		"the candidate is stuck":              {func(*World) {}, 1},
		"the only candidate is stuck again":   {record(func(r *cluster.Record) { r.Previous, r.Failed = "db2", []cluster.NodeName{"db1", "db2"} }), 1},
		"the candidate of a switchover fails": {record(func(r *cluster.Record) { r.Planned, r.Failed = true, nil }), 2},
		"the candidate may have served":       {func(w *World) { w.Lease.Holder, w.Lease.Epoch = "db2", 6 }, 2},
	} {
		got := Next(newWorld(db2Applies, phase(cluster.PhasePromoting, time.Minute), tt.change), noon)
		if got.Why != cluster.CandidateStalled || len(got.Next.FailoverTimes) != tt.want {
			t.Errorf("%s: got %s and %+v, want %d failovers", name, got.Why, got.Next, tt.want)
		}
	}
}

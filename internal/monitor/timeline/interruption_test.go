package timeline

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// probedCluster has db1 as its primary since a bootstrap, and a store that keeps the saved timelines.
type probedCluster struct {
	*fakeCluster
	stored map[[2]any]NodeTimeline
	saves  int
}

func newProbedCluster() *probedCluster {
	w := &probedCluster{fakeCluster: newFakeCluster(skewedClocks()), stored: map[[2]any]NodeTimeline{}}
	w.swapRecord(-3_000_000, "db1", newRecord(7, cluster.PhaseSteady, func(r *cluster.Record) { r.Primary, r.Reason = "db1", cluster.Bootstrapped }),
		cluster.Bootstrapped, "", map[cluster.NodeName]float64{"db2": 1, "db3": 1})
	w.save("db1", "db2", "db3")
	return w
}

func (w *probedCluster) save(nodes ...cluster.NodeName) {
	for _, n := range nodes {
		for _, p := range w.nodes[n].UnsavedTimelines() {
			w.stored[[2]any{n, p.Epoch}] = p
			w.nodes[n].MarkSaved(p)
			w.saves++
		}
	}
}

// probe runs a write probe on db1 every 500 ms, from and to the given times. Without a reason, the
// probes succeed. db1 also renews its lease and saves its timeline at that interval.
func (w *probedCluster) probe(from, to float64, reason cluster.Reason) {
	for ms := from; ms <= to; ms += 500 {
		w.renewLease(ms)
		w.nodes["db1"].BeginWriteProbe()
		if reason == cluster.NoReason {
			w.nodes["db1"].RecordCompletedWrite()
		} else {
			w.nodes["db1"].RecordFailedWrite(reason, "")
		}
		w.save("db1")
	}
}

func (w *probedCluster) renewLease(ms float64) {
	w.setTime(ms)
	w.rev++
	for n, r := range w.nodes {
		r.RecordClockSyncPoint(w.rev, n == "db1")
	}
}

// losePrimary lets db1 fail 2 s before time 0, and db2 serve 100 ms after it. db1 saves nothing more.
func (w *probedCluster) losePrimary() {
	w.recordStep("db2", StepDetectFailure, -2000, 0, OutcomeOK, "")
	for i, phase := range []cluster.Phase{cluster.PhaseElecting, cluster.PhasePromoting, cluster.PhaseSteady} {
		w.swapRecord(float64(50*i), "db2", newRecord(8, phase, func(r *cluster.Record) { r.Previous, r.Primary, r.Reason = "db1", "db2", cluster.LeaseExpired }),
			cluster.LeaseExpired, "", nil)
	}
	w.recordStep("db2", StepOpenFirewallGate, 90, 100, OutcomeOK, "")
	w.save("db2")
}

func (w *probedCluster) restartAgent() {
	w.nodes["db1"] = NewRecorder(w.nodes["db1"].Options)
	w.nodes["db1"].ObserveClusterRecord(newRecord(7, cluster.PhaseSteady, func(r *cluster.Record) { r.Primary = "db1" }), w.rev)
	w.nodes["db1"].RestoreTimeline(w.stored[[2]any{cluster.NodeName("db1"), cluster.Epoch(7)}])
}

// history returns the outage of the last change, and the other outages.
func (w *probedCluster) history(t *testing.T) (last Switch, others string) {
	var parts []NodeTimeline
	for _, p := range w.stored {
		b, err := EncodeNodeTimeline(p)
		if err == nil {
			p, err = DecodeNodeTimeline(b)
		}
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, p)
	}
	all := GroupByPrimaryChange(parts)
	var b strings.Builder
	if err := (TextRenderer{}).WriteHistoryTable(&b, all); err != nil {
		t.Fatal(err)
	}
	_, others, _ = strings.Cut(b.String(), "PRIMARY  OUTAGE")
	_, others, _ = strings.Cut(others, "\n")
	return all[len(all)-1], strings.Join(strings.Fields(others), " ")
}

func TestInterruption_IsListedInHistory(t *testing.T) {
	for name, tt := range map[string]struct {
		run  func(w *probedCluster)
		want string
	}{
		"a lock": {func(w *probedCluster) {
			w.probe(500, 19_500, cluster.WritesLocked)
			w.nodes["db1"].DescribeInterruption(cluster.WritesLocked, "held by backup")
			w.nodes["db1"].DescribeInterruption(cluster.RowsLocked, "another lock")
			w.probe(20_000, 20_000, cluster.WritesLocked)
			w.probe(20_500, 21_000, "")
		}, "7 - db1 20.50 s writes-locked: held by backup"},
		"a lock and its backlog": {func(w *probedCluster) {
			w.probe(500, 19_500, cluster.WritesLocked)
			w.nodes["db1"].DescribeInterruption(cluster.WritesLocked, "held by backup")
			w.probe(20_000, 20_000, cluster.PrimaryCannotWrite)
			w.probe(20_500, 21_000, "")
		}, "7 - db1 20.50 s writes-locked: held by backup"},
		"an overload whose backlog waits for acknowledgements": {func(w *probedCluster) {
			w.probe(500, 19_000, cluster.PrimaryOverloaded)
			w.nodes["db1"].DescribeInterruption(cluster.PrimaryOverloaded, "a report")
			w.probe(19_500, 20_000, cluster.CommitsBlocked)
			w.probe(20_500, 21_000, "")
		}, "7 - db1 20.50 s primary-overloaded: a report"},
		"a later cause that lasts longer": {func(w *probedCluster) {
			w.probe(500, 5000, cluster.WritesLocked)
			w.nodes["db1"].DescribeInterruption(cluster.WritesLocked, "held by backup")
			w.probe(5500, 20_000, cluster.CommitsBlocked)
			w.probe(20_500, 21_000, "")
		}, "7 - db1 20.50 s commits-blocked"},
		"no new connections, while old ones write": {func(w *probedCluster) {
			w.probe(500, 16_000, "")
			w.nodes["db1"].RecordUnreachable(w.nodes["db1"].Now().Add(-6*time.Second), "no route")
			w.probe(16_500, 29_500, "")
			w.nodes["db1"].RecordUnreachable(w.nodes["db1"].Now().Add(-19*time.Second), "no route")
			w.nodes["db1"].RecordUnreachable(0, "")
			w.probe(30_000, 30_000, "")
		}, "7 - db1 20.00 s no-new-connections: no route"},
		"a short lock":       {func(w *probedCluster) { w.probe(500, 3000, cluster.WritesLocked); w.probe(3500, 4000, "") }, ""},
		"an uncertain one":   {func(w *probedCluster) { w.probe(500, 4500, cluster.CommitsBlocked); w.probe(5000, 5000, "") }, "7 - db1 4.00 s to 5.00 s commits-blocked"},
		"one that continues": {func(w *probedCluster) { w.probe(500, 10_500, cluster.WritesLocked) }, "7 - db1 >=10.00 s writes-locked"},
		"a slow write": {func(w *probedCluster) {
			w.setTime(200)
			w.nodes["db1"].BeginWriteProbe()
			w.setTime(5000)
			w.nodes["db1"].RecordCompletedWrite()
			w.save("db1")
		}, "7 - db1 5.00 s primary-cannot-write"},
		"probes without a result": {func(w *probedCluster) {
			w.nodes["db1"].BeginWriteProbe()
			w.nodes["db1"].CancelWriteProbe()
			w.probe(60_000, 60_000, "")
		}, ""},
		"a lost quorum": {func(w *probedCluster) {
			quorum := w.nodes["db1"].BeginStep(StepAwaitQuorum, "")
			w.probe(500, 19_000, cluster.PrimaryCannotWrite)
			quorum.End(OutcomeOK, "")
			w.probe(19_500, 19_500, cluster.PrimaryCannotWrite)
			w.probe(20_000, 20_000, "")
		}, "7 - db1 20.00 s store-silent"},
		"the agent restarts": {func(w *probedCluster) {
			w.probe(500, 10_000, cluster.WritesLocked)
			w.restartAgent()
			w.probe(11_000, 19_500, cluster.WritesLocked)
			w.probe(20_000, 20_000, "")
		}, "7 - db1 20.00 s writes-locked"},
		"the gate closes without an agent": {func(w *probedCluster) {
			w.setTime(2000)
			closedAt := w.nodes["db1"].Now()
			w.setTime(11_500)
			w.restartAgent()
			w.nodes["db1"].RecordGateExpiryAtStartup(closedAt)
			w.probe(12_000, 13_000, "")
		}, "7 - db1 10.00 s lease-expired: the agent was not running"},
		"it ends while the agent restarts": {func(w *probedCluster) {
			w.probe(500, 10_500, cluster.WritesLocked)
			w.restartAgent()
			w.probe(15_000, 15_000, "")
		}, "7 - db1 10.00 s to 15.00 s writes-locked"},
	} {
		w := newProbedCluster()
		w.probe(-1000, 0, "")
		tt.run(w)
		if _, got := w.history(t); got != tt.want {
			t.Errorf("%s: the history lists %q, want %q", name, got, tt.want)
		}
	}
}

func TestOutage_IncludesWritesBlockedBeforePrimaryFailed(t *testing.T) {
	for name, tt := range map[string]struct {
		run          func(w *probedCluster)
		want, others string
	}{
		"a lock": {run: func(w *probedCluster) { w.probe(-19_500, -2000, cluster.WritesLocked) },
			want: "20.10 s from the last write on db1 to the first write on db2, including 18.00 s of blocked writes at its start (writes-locked)"},
		"a write that never returns": {run: func(w *probedCluster) {
			w.setTime(-19_500)
			w.nodes["db1"].BeginWriteProbe()
			for ms := -19_500.0; ms <= -2000; ms += 500 {
				w.renewLease(ms)
				w.save("db1")
			}
		}, want: "20.10 s from"},
		"the saves stop early": {run: func(w *probedCluster) { w.probe(-19_500, -11_500, cluster.CommitsBlocked) }, want: "10.10 s to 20.10 s from"},
		"the lock has ended": {run: func(w *probedCluster) { w.probe(-19_500, -5500, cluster.WritesLocked); w.probe(-5000, -2000, "") },
			want: "2.10 s from", others: "7 - db1 15.00 s writes-locked"},
	} {
		w := newProbedCluster()
		w.probe(-21_000, -20_000, "")
		tt.run(w)
		w.losePrimary()
		s, others := w.history(t)
		if !strings.HasPrefix(s.DescribeOutage(), tt.want) || others != tt.others || s.IsRepresentative() != (tt.others != "") {
			t.Errorf("%s: got %q and %q (used for forecasts: %t), want %q and %q", name, s.DescribeOutage(), others, s.IsRepresentative(), tt.want, tt.others)
		}
	}
}

func TestOutage_ExcludesOldUnfinishedInterruption(t *testing.T) {
	w := newProbedCluster()
	w.probe(-600_000, -600_000, "")
	w.probe(-599_500, -589_500, cluster.WritesLocked) // then an agent of an earlier version runs
	w.losePrimary()
	if s, others := w.history(t); s.formatOutageDuration() != "2.10 s" || others != "7 - db1 >=10.00 s writes-locked" {
		t.Errorf("got the outage %q, and %q", s.DescribeOutage(), others)
	}
}

func TestOutage_UsesWallClockForInterruptionBeforeAllHostsFailed(t *testing.T) {
	w := newProbedCluster()
	zero := time.Date(2026, 3, 1, 2, 58, 7, 0, time.UTC)
	w.nodes["db1"].WallNow = func() time.Time { return zero.Add(w.now - time.Hour) }
	w.probe(-20_000, -20_000, "")
	w.probe(-19_500, -2000, cluster.WritesLocked)
	w.nodes["db2"].clockSyncPoints = nil
	w.losePrimary()
	if s, _ := w.history(t); s.formatOutageDuration() != "20.10 s" {
		t.Errorf("got the outage %q, want 20.10 s", s.DescribeOutage())
	}
}

func TestInterruptions_HaveBoundedCost(t *testing.T) {
	w := newProbedCluster()
	before := w.saves
	if w.probe(0, 60_000, ""); w.saves != before {
		t.Errorf("a healthy primary has saved its timeline %d times", w.saves-before)
	}
	if w.probe(60_500, 3_660_000, cluster.WritesLocked); w.saves-before > 200 {
		t.Errorf("a lock of one hour has caused %d writes to the store", w.saves-before)
	}
	for ms := 3_660_500.0; ms < 4_000_000; ms += 5000 {
		w.probe(ms, ms+4000, cluster.WritesLocked)
		w.probe(ms+4500, ms+4500, "")
	}
	if s, _ := w.history(t); len(s.Interruptions) != maxInterruptionsPerEpoch {
		t.Errorf("the history has %d interruptions", len(s.Interruptions))
	}
}

func TestInterruption_OfPrimaryThatFailedInItsPromotionIsNotListed(t *testing.T) {
	unfinished := []InterruptionEvent{{From: cluster.Instant(time.Second), Until: cluster.Instant(20 * time.Second)}}
	timelines := []NodeTimeline{{Node: "db3", Epoch: 6, Interruptions: unfinished}, {Node: "db2", Epoch: 7, Interruptions: unfinished}}
	if got := (Switch{First: 6, Epoch: 7}).listInterruptions(timelines, nil); len(got) != 1 || got[0].Node != "db2" {
		t.Errorf("got %+v, want only the interruption of db2, which has replaced db3", got)
	}
}

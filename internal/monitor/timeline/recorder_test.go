package timeline

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/baton-db/baton/internal/core/cluster"
)

func stepNames(p NodeTimeline) []Step {
	var names []Step
	for _, e := range p.Events {
		names = append(names, e.Step)
	}
	return names
}

func mustPart(t *testing.T, r *Recorder, epoch cluster.Epoch) NodeTimeline {
	t.Helper()
	p, ok := r.EpochTimeline(epoch)
	if !ok {
		t.Fatalf("no part of epoch %d", epoch)
	}
	return p
}

func TestRecorder_AssignsEventsToCorrectPrimaryChange(t *testing.T) {
	one := map[cluster.NodeName]time.Duration{"db1": 0}
	steady := func(e cluster.Epoch) cluster.Record {
		return newRecord(e, cluster.PhaseSteady, func(*cluster.Record) {})
	}
	fencing := newRecord(4, cluster.PhaseFencing, func(*cluster.Record) {})
	for name, tt := range map[string]struct {
		scenario func(w *fakeCluster)
		want     []Step
	}{
		"a record read at startup is not a switch": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(4), 9)
		}, nil},
		"includes a suspicion that led to the switch": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepDetectFailure, -900, -100, OutcomeOK, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, []Step{StepDetectFailure}},
		"includes an open suspicion": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.setTime(-500)
			w.nodes["db1"].BeginStep(StepDetectFailure, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, []Step{StepDetectFailure}},
		"excludes a cleared suspicion": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepDetectFailure, -900, -100, OutcomeFalseAlarm, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, nil},
		"excludes a suspicion from an hour ago": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepDetectFailure, -3_600_000, -3_500_000, OutcomeOK, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, nil},
		"includes old fencing by a partitioned node": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepCloseFirewallGate, -3_600_000, -3_500_000, OutcomeOK, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, []Step{StepCloseFirewallGate}},
		"excludes fencing that was undone": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepCloseFirewallGate, -3000, -2900, OutcomeOK, "")
			w.recordStep("db1", StepOpenFirewallGate, -2000, -1900, OutcomeOK, "")
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, []Step{StepOpenFirewallGate}},
		"a suspicion survives a change of the ack set": {func(w *fakeCluster) {
			w.nodes["db1"].ObserveClusterRecord(steady(3), 9)
			w.recordStep("db1", StepDetectFailure, -900, -500, OutcomeOK, "")
			w.swapRecord(-200, "db1", steady(3), cluster.AckSetLeft, "", nil)
			w.swapRecord(0, "db1", fencing, "", "", nil)
		}, []Step{StepDetectFailure}},
		"includes the final steps after the record is steady": {func(w *fakeCluster) {
			w.swapRecord(0, "db1", fencing, "", "", nil)
			w.swapRecord(100, "db1", steady(4), "", "", nil)
			w.recordStep("db1", StepStartReplication, 200, 900, OutcomeOK, "")
		}, []Step{StepStartReplication}},
		"excludes steps much later in the epoch": {func(w *fakeCluster) {
			w.swapRecord(0, "db1", fencing, "", "", nil)
			w.swapRecord(100, "db1", steady(4), "", "", nil)
			w.recordStep("db1", StepStartReplication, 600_000, 600_100, OutcomeOK, "")
		}, nil},
		"excludes a new suspicion right after the switch": {func(w *fakeCluster) {
			w.swapRecord(0, "db1", fencing, "", "", nil)
			w.swapRecord(100, "db1", steady(4), "", "", nil)
			w.recordStep("db1", StepDetectFailure, 200, 250, OutcomeOK, "")
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(one)
			w.setTime(-4_000_000)
			tt.scenario(w)
			p, _ := w.nodes["db1"].EpochTimeline(4)
			if diff := cmp.Diff(tt.want, stepNames(p), cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestRecorder_MergesOwnStoreWriteWithItsWatchEvent(t *testing.T) {
	w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0})
	r := w.nodes["db1"]
	rec := newRecord(4, cluster.PhaseFencing, func(*cluster.Record) {})
	r.ObserveClusterRecord(newRecord(3, cluster.PhaseSteady, func(*cluster.Record) {}), 9)
	w.setTime(10)
	seenAt := cluster.Instant(w.now)
	r.ObserveClusterRecord(rec, 10) // the watch delivers before the swap returns
	w.setTime(12)
	r.RecordClusterRecordWrite(rec, 10, cluster.LeaseExpired, "not renewed for 800ms")
	got := mustPart(t, r, 4).Observations
	want := []ClusterRecordObservation{{Rev: 10, At: seenAt, WrittenHere: true, Why: cluster.LeaseExpired,
		Detail: "not renewed for 800ms", Record: SummarizeClusterRecord(rec)}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRecorder_ReturnsChangedTimelinesUntilSaved(t *testing.T) {
	w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0})
	r := w.nodes["db1"]
	w.swapRecord(0, "db1", newRecord(4, cluster.PhaseFencing, func(*cluster.Record) {}), "", "", nil)
	first := r.UnsavedTimelines()
	if len(first) != 1 || len(r.UnsavedTimelines()) != 1 {
		t.Fatal("an unsaved part is not returned again")
	}
	w.recordStep("db1", StepFence, 1, 2, OutcomeOK, "") // the part changes while it is being saved
	r.MarkSaved(first[0])
	again := r.UnsavedTimelines()
	if len(again) != 1 || len(again[0].Events) != 1 {
		t.Fatalf("the change made during the save is not returned: %+v", again)
	}
	r.MarkSaved(again[0])
	if rest := r.UnsavedTimelines(); len(rest) != 0 {
		t.Errorf("a saved part is still returned: %+v", rest)
	}
}

func TestRestoreTimeline_ContinuesAfterAgentRestart(t *testing.T) {
	w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0})
	w.swapRecord(0, "db1", newRecord(4, cluster.PhaseElecting, func(*cluster.Record) {}), cluster.PrimaryResigned, "", nil)
	w.recordStep("db1", StepBlockReplication, 1, 2, OutcomeOK, "")
	w.nodes["db1"].BeginStep(StepElectionPromise, "")
	stored := mustPart(t, w.nodes["db1"], 4)

	now := func() cluster.Instant { return cluster.Instant(w.now) }
	again := NewRecorder(Options{Node: "db1", Clock: "boot-db1", Now: now})
	if !again.RestoreTimeline(stored) {
		t.Fatal("Resume rejected a part from the same boot")
	}
	again.ObserveClusterRecord(newRecord(4, cluster.PhaseElecting, func(*cluster.Record) {}), w.rev)
	w.setTime(50)
	again.RecordInstantStep(StepElectionPromise, OutcomeOK, "")
	got := mustPart(t, again, 4)
	if diff := cmp.Diff([]Step{StepBlockReplication, StepElectionPromise, StepElectionPromise}, stepNames(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if !got.Observations[0].WrittenHere || len(got.Observations) != 1 {
		t.Errorf("the node's own swap was lost: %+v", got.Observations)
	}
	if got.Seq <= stored.Seq {
		t.Errorf("version %d is not greater than the stored version %d", got.Seq, stored.Seq)
	}

}

// A starting agent may record steps before it has read its stored part. Neither those steps nor the
// stored ones may be lost.
func TestRestoreTimeline_KeepsBothStoredAndNewEvents(t *testing.T) {
	for name, tt := range map[string]struct {
		clock string
		want  []Step
	}{
		"same boot":      {"boot-db1", []Step{StepBlockReplication, StepApplyRelayLog, StepPromote}},
		"previous boot":  {"another-boot", []Step{StepApplyRelayLog, StepPromote}},
		"no stored part": {"", []Step{StepApplyRelayLog, StepPromote}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0, "db2": 0})
			both := map[cluster.NodeName]float64{"db2": 0}
			w.swapRecord(0, "db1", newRecord(4, cluster.PhaseElecting, func(*cluster.Record) {}), cluster.PrimaryResigned, "", both)
			w.recordStep("db1", StepBlockReplication, 1, 2, OutcomeOK, "")
			stored := mustPart(t, w.nodes["db1"], 4)

			now := func() cluster.Instant { return cluster.Instant(w.now) }
			again := NewRecorder(Options{Node: "db1", Clock: tt.clock, Now: now})
			w.nodes["db1"] = again
			again.ObserveClusterRecord(newRecord(4, cluster.PhaseElecting, func(*cluster.Record) {}), w.rev)
			w.recordStep("db1", StepApplyRelayLog, 20, 30, OutcomeOK, "")
			if tt.clock != "" {
				again.RestoreTimeline(stored)
			}
			w.recordStep("db1", StepPromote, 40, 50, OutcomeOK, "")
			if diff := cmp.Diff(tt.want, stepNames(mustPart(t, again, 4))); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			s := mustMerge(t, w.parts())
			present := slices.ContainsFunc(s.Spans, func(sp Span) bool { return sp.Step == StepBlockReplication })
			if present != (tt.clock != "") {
				t.Errorf("steps from before the restart are present: %t", present)
			}
		})
	}
}

// An agent that restarts finds a steady record. Its first steps belong to the switch only if that
// switch ended recently.
func TestRestoreTimeline_RestoresEndTimeOfPrimaryChange(t *testing.T) {
	for name, tt := range map[string]struct {
		restarts float64
		belongs  bool
	}{"a moment ago": {2000, true}, "an hour ago": {3_600_000, false}} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, read late: %t", name, late), func(t *testing.T) {
				w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0})
				steady := newRecord(4, cluster.PhaseSteady, func(*cluster.Record) {})
				w.swapRecord(0, "db1", newRecord(4, cluster.PhaseElecting, func(*cluster.Record) {}), "", "", nil)
				w.swapRecord(100, "db1", steady, "", "", nil)
				stored := mustPart(t, w.nodes["db1"], 4)
				again := NewRecorder(Options{Node: "db1", Clock: "boot-db1",
					Now: func() cluster.Instant { return cluster.Instant(w.now) }})
				w.nodes["db1"] = again
				w.setTime(tt.restarts)
				if !late {
					again.RestoreTimeline(stored)
				}
				again.ObserveClusterRecord(steady, w.rev)
				w.recordStep("db1", StepStartReplication, tt.restarts+10, tt.restarts+20, OutcomeOK, "")
				if late {
					again.RestoreTimeline(stored)
				}
				if got := len(mustPart(t, again, 4).Events) > 0; got != tt.belongs {
					t.Errorf("step belongs to the switch = %t", got)
				}
			})
		}
	}
}

func TestRecorder_EnforcesSizeLimits(t *testing.T) {
	w := newFakeCluster(map[cluster.NodeName]time.Duration{"db1": 0})
	r := w.nodes["db1"]
	for e := range cluster.Epoch(50) {
		for range 500 {
			w.recordStep("db1", StepFence, 0, 1, OutcomeOK, "")
			r.RecordClockSyncPoint(w.rev, true)
		}
		for range 200 {
			w.swapRecord(0, "db1", newRecord(e+1, cluster.PhaseFencing, func(*cluster.Record) {}), "", "", nil)
		}
		w.swapRecord(0, "db1", newRecord(e+1, cluster.PhaseSteady, func(*cluster.Record) {}), "", "", nil)
	}

	parts := r.UnsavedTimelines()
	if len(parts) > maxEpochsInMemory {
		t.Errorf("%d parts are kept", len(parts))
	}
	for _, p := range parts {
		if len(p.Events) > maxEventsPerEpoch || len(p.Observations) > maxObservationsPerEpoch || len(p.Beacons) > maxClockSyncPoints {
			t.Errorf("epoch %d: %d events, %d sights, %d beacons", p.Epoch, len(p.Events), len(p.Observations), len(p.Beacons))
		}
	}
}

func TestRecorder_IsSafeForConcurrentUse(t *testing.T) {
	r := NewRecorder(Options{Node: "db1", Clock: "c", Now: func() cluster.Instant { return 1 }})
	r.RecordClusterRecordWrite(newRecord(1, cluster.PhaseFencing, func(*cluster.Record) {}), 1, "", "")
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for range 20 {
				s := r.BeginStep(StepFence, "")
				r.ObserveClusterRecord(newRecord(1, cluster.PhaseFencing, func(*cluster.Record) {}), cluster.Revision(i))
				r.RecordClockSyncPoint(cluster.Revision(i), false)
				for _, p := range r.UnsavedTimelines() {
					r.MarkSaved(p)
				}
				s.End(OutcomeOK, "")
			}
		})
	}

	wg.Wait()
	if got := len(mustPart(t, r, 1).Events); got != 160 {
		t.Errorf("%d of 160 events were kept", got)
	}
}

func TestNodeTimeline_PreservesUnknownJSONFields(t *testing.T) {
	p, err := DecodeNodeTimeline([]byte(`{"schema":1,"node":"db1","epoch":4,"clock":"x","seq":3,"sights":null,"weather":{"rain":true}}`))
	if err != nil {
		t.Fatal(err)
	}
	b, err := EncodeNodeTimeline(p)
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(b, &fields); err != nil {
		t.Fatal(err)
	}
	if string(fields["weather"]) != `{"rain":true}` {
		t.Errorf("the unknown field was lost: %s", b)
	}
	if _, err := DecodeNodeTimeline([]byte(`{"schema":2}`)); !errors.Is(err, cluster.ErrNewerSchema) {
		t.Errorf("schema 2 gave %v", err)
	}
	if _, err := DecodeNodeTimeline([]byte(`{`)); err == nil || !strings.Contains(err.Error(), "stored timeline") {
		t.Errorf("broken JSON gave %v", err)
	}
}

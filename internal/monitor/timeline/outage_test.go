package timeline

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// handover tells of a planned switch from db1 to db2: clients write until db1 is
// read-only, 600 ms after the request, and again 180 ms later.
func handover() *world {
	w := newWorld(skewed())
	w.at(-60_000)
	for _, r := range w.nodes {
		r.Saw(record(7, cluster.PhaseSteady, func(r *cluster.Record) { r.Primary = "db1" }), w.rev)
	}
	return w
}

func (w *world) handsOver() {
	others := map[cluster.NodeName]float64{"db2": 1, "db3": 1}
	asked := func(e cluster.Epoch, p cluster.Phase, primary, candidate cluster.NodeName) cluster.Record {
		return record(e, p, func(r *cluster.Record) {
			r.Primary, r.Candidate, r.Reason, r.Detail, r.Planned = primary, candidate, cluster.SwitchoverRequested,
				"asked by root", candidate == ""
		})
	}

	w.swap(0, "db1", asked(8, cluster.PhaseHandoff, "db1", "db2"), cluster.SwitchoverRequested, "", others)
	w.step("db1", StepReadOnly, 100, 300, Failed, "a lock does not come")
	w.at(600)
	held := w.nodes["db1"].Begin(StepHoldGate, "")
	w.step("db1", StepReadOnly, 620, 630, OK, "")
	w.at(640)
	held.End(OK, "")
	w.swap(650, "db1", asked(9, cluster.PhasePromoting, "db2", ""), cluster.DrainedAndApplied, "", others)
	w.step("db2", StepOpenGate, 660, 670, OK, "")
	w.step("db2", StepWritable, 671, 700, OK, "")
	w.step("db2", StepAddress, 701, 750, OK, "")
	w.step("db2", StepMarker, 701, 780, OK, "")
	w.swap(790, "db2", asked(9, cluster.PhaseSteady, "db2", ""), cluster.EpochBegan, "",
		map[cluster.NodeName]float64{"db1": 1, "db3": 1})
}

func TestAnOutageIsFromTheLastWriteToTheNext(t *testing.T) {
	for name, tt := range map[string]struct {
		before func(w *world)
		after  func(w *world)
		took   float64
		says   string
	}{
		"a planned switch": {took: 180},
		"after another node's agent had been restarted": {
			before: func(w *world) { w.step("db3", StepFollow, -7300, -7000, OK, "db1") }, took: 180},
		"after another node's server had been restarted": {
			before: func(w *world) { w.nodes["db3"].Note(StepDetect, OK, "the server's process is gone") }, took: 180},
		"after db1 had answered no writes for a while": {
			before: func(w *world) { w.step("db1", StepStall, -9000, -5000, OK, "") }, took: 180},
		"on a new primary that soon waits for an acknowledgement": {
			after: func(w *world) { w.step("db2", StepStall, 3000, 18_400, OK, "waits-for-acknowledgement") }, took: 15_580,
			says: "15.4"},
		"on a new primary that stands still a minute later": {
			after: func(w *world) { w.step("db2", StepStall, 70_000, 80_000, OK, "") }, took: 180},
	} {
		t.Run(name, func(t *testing.T) {
			w := handover()
			if tt.before != nil {
				w.at(-8000)
				tt.before(w)
			}
			w.handsOver()
			if tt.after != nil {
				tt.after(w)
			}
			s := merged(t, w.parts())
			if s.Kind != Switchover || !near(s.Took, tt.took) {
				t.Errorf("%s: nobody could write for %v ms, told: %s", s.Title(), tt.took, s.Took.D())
			}
			if !strings.Contains(s.Outage(), tt.says) {
				t.Errorf("it does not say %s: %s", tt.says, s.Outage())
			}
			if whole, ok := WholeSwitchover(s); !ok || !near(whole, 750) {
				t.Errorf("from the request until db2 served it took 750 ms, told: %s", whole.D())
			}
			for _, width := range []int{60, 200} {
				var b strings.Builder
				if err := (Text{Width: width}).Waterfall(&b, s); err != nil || strings.Contains(b.String(), "follow ") {
					t.Errorf("%v; what had ended before belongs to no switch:\n%s", err, b.String())
				}
			}
		})
	}
}

// A primary that hangs is replaced after its writes have not come back for a while:
// clients have waited since the last one that did.
func TestAnOutageBeginsWhenWritesStandStill(t *testing.T) {
	w := handover()
	w.at(-3200)
	w.nodes["db1"].Begin(StepStall, "no-answer")
	electing := record(8, cluster.PhaseElecting,
		func(r *cluster.Record) { r.Previous, r.Reason = "db1", cluster.PrimaryCannotWrite })
	term := func(p cluster.Phase) cluster.Record {
		return record(8, p, func(r *cluster.Record) {
			r.Previous, r.Primary, r.Reason = "db1",
				"db2", cluster.PrimaryCannotWrite
		})
	}

	others := map[cluster.NodeName]float64{"db1": 1, "db3": 1}
	w.step("db1", StepCloseGate, -20, -10, OK, "")
	w.swap(0, "db2", electing, cluster.PrimaryCannotWrite, "", others)
	w.swap(20, "db2", term(cluster.PhasePromoting), "", "", others)
	w.step("db2", StepOpenGate, 30, 40, OK, "")
	w.swap(60, "db2", term(cluster.PhaseSteady), "", "", others)
	if s := merged(t, w.parts()); !near(s.Took, 3240) || !near(s.Began, -3200) {
		t.Errorf("nobody could write for 3240 ms, told: %s from %s on", s.Took.D(), s.Began.D())
	}
}

func TestAHandoverThatIsTakenBackBeforeAnybodyWaitedIsNoOutage(t *testing.T) {
	w := handover()
	others := map[cluster.NodeName]float64{"db2": 1, "db3": 1}
	back := func(p cluster.Phase) cluster.Record {
		return record(9, p, func(r *cluster.Record) {
			r.Primary, r.Previous, r.Reason = "db1", "db1", cluster.HandoffTimedOut
		})
	}

	w.swap(0, "db1", record(8, cluster.PhaseHandoff, func(r *cluster.Record) { r.Primary, r.Candidate = "db1", "db2" }),
		cluster.SwitchoverRequested, "", others)
	w.swap(10_000, "db1", back(cluster.PhasePromoting), cluster.HandoffTimedOut, "", others)
	w.step("db1", StepOpenGate, 10_010, 10_020, OK, "")
	w.swap(10_050, "db1", back(cluster.PhaseSteady), cluster.EpochBegan, "", others)
	s := merged(t, w.parts())
	if s.Kind != RolledBack || s.Took != 0 || !strings.Contains(s.Outage(), "none") {
		t.Errorf("%s: clients could write all the time, told: %s (%s)", s.Title(), s.Took.D(), s.Outage())
	}
}

func TestOutage_ExcludesUndoneAttempt(t *testing.T) {
	w := handover()
	others := map[cluster.NodeName]float64{"db2": 1, "db3": 1}
	term := func(p cluster.Phase) cluster.Record {
		return record(9, p, func(r *cluster.Record) { r.Primary, r.Previous, r.Planned = "db2", "db1", true })
	}

	w.swap(0, "db1", record(8, cluster.PhaseHandoff, func(r *cluster.Record) { r.Primary, r.Candidate = "db1", "db2" }),
		cluster.SwitchoverRequested, "", others)
	w.step("db1", StepHoldGate, 100, 350, Failed, "too slow")
	w.step("db1", StepReadOnly, 110, 120, OK, "")
	w.step("db1", StepHoldGate, 2000, 2030, OK, "")
	w.swap(2040, "db1", term(cluster.PhasePromoting), cluster.DrainedAndApplied, "", others)
	w.step("db2", StepOpenGate, 2090, 2100, OK, "")
	w.swap(2200, "db1", term(cluster.PhaseSteady), cluster.EpochBegan, "", others)
	if s := merged(t, w.parts()); !near(s.Took, 100) {
		t.Errorf("the outage is %s, want 100ms", s.Took.D())
	}
}

// A host that is gone tells nothing. The last sign of life that anybody saw counts: who
// missed it long before was cut off itself.
func TestWhereThePrimaryTellsNothingTheLastSignOfLifeCounts(t *testing.T) {
	w := handover()
	var missed []*Running
	for node, since := range map[cluster.NodeName]float64{"db2": -800, "db3": -20_000} {
		w.at(since)
		seen := cluster.Instant(w.now + w.clocks[node])
		w.at(-300)
		missed = append(missed, w.nodes[node].Since(StepDetect, seen, "db1 does not renew its lease"))
	}

	gone := func(p cluster.Phase, primary cluster.NodeName) cluster.Record {
		return record(8, p, func(r *cluster.Record) {
			r.Previous, r.Primary, r.Reason = "db1",
				primary, cluster.LeaseExpired
		})
	}

	others := map[cluster.NodeName]float64{"db3": 1}
	w.swap(0, "db2", gone(cluster.PhaseElecting, ""), cluster.LeaseExpired, "", others)
	w.swap(20, "db2", gone(cluster.PhasePromoting, "db2"), "", "", others)
	w.step("db2", StepOpenGate, 30, 40, OK, "")
	w.at(50)
	for _, m := range missed {
		m.End(OK, "")
	}
	w.swap(60, "db2", gone(cluster.PhaseSteady, "db2"), "", "", others)
	if s := merged(t, w.parts()); !near(s.Took, 840) {
		t.Errorf("nobody could write for %s, told: %s", 840*time.Millisecond, s.Took.D())
	}
}

// What another node missed of the new primary after the last switch, in the run-up to this
// one, is not how this one began.
func TestWhatThePrimaryNotesItselfIsWhenItWasDetected(t *testing.T) {
	w := handover()
	others := map[cluster.NodeName]float64{"db1": 1, "db3": 1}
	died := func(p cluster.Phase, primary cluster.NodeName) cluster.Record {
		return record(8, p, func(r *cluster.Record) {
			r.Previous, r.Primary, r.Reason = "db1",
				primary, cluster.PrimaryResigned
		})
	}

	w.step("db3", StepDetect, -9000, -8900, OK, "the server of db1 had answered until then")
	w.step("db1", StepDetect, -10, -10, OK, "the server's process is exiting")
	w.swap(0, "db1", died(cluster.PhaseElecting, ""), cluster.PrimaryResigned, "", others)
	w.swap(20, "db1", died(cluster.PhasePromoting, "db2"), "", "", others)
	w.swap(60, "db1", died(cluster.PhaseSteady, "db2"), "", "", others)
	s := merged(t, w.parts())
	if d := s.Milestones[0]; d.Name != Detected || d.Node != "db1" {
		t.Errorf("it began with %+v, want what db1 noted itself", d)
	}
}

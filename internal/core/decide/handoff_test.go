package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A server that restarted during the handoff may have lost acknowledged writes. Package reconcile
// detects that by comparing the incarnation in the record.
func TestSwitchover_PrimaryRestartStaysDetectableAfterRollback(t *testing.T) {
	w := newWorld(inPhase(cluster.PhaseHandoff, 11*time.Second),
		editFact("db1", func(f *cluster.Fact) { f.Server.Incarnation = "restarted" }))
	w.Record.Epoch, w.Record.Candidate, w.Lease.Epoch = 6, "db2", 6
	w.Record.Quorums[0].PrimaryIncarnation = "of before"
	o := Next(w, testNow)
	if o.Next == nil || o.Next.Primary != "db1" || o.Next.CurrentAckQuorum().Epoch != 7 || o.Next.CurrentAckQuorum().PrimaryIncarnation != "of before" {
		t.Errorf("%s, %s: the record becomes %+v", o.Why, o.Detail, o.Next)
	}
}

// A backup's lock or a long statement can stop the candidate's applier. Clients must not stay
// blocked, because the primary is healthy.
func TestSwitchover_RolledBackIfCandidateStalls(t *testing.T) {
	handing := func(stands time.Duration, changes ...worldOption) World {
		w := newWorld(append([]worldOption{inPhase(cluster.PhaseHandoff, 3*time.Second)}, changes...)...)
		w.Record.Epoch, w.Record.Candidate, w.Lease.Epoch = 6, "db2", 6
		for _, n := range []cluster.NodeName{"db1", "db2"} {
			f := w.Facts[n]
			f.ProgressAt = testNow.Add(-stands)
			w.Facts[n] = f
		}
		return w
	}

	drained := editFact("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 6, At: mustParseGTID("0-1-120")} })
	for name, tt := range map[string]struct {
		world World
		why   cluster.Reason
	}{
		"clients are blocked and the candidate is stalled":     {handing(testSettings().Lease, drained), cluster.HandoffTimedOut},
		"clients are blocked and the candidate makes progress": {handing(testSettings().Lease/2, drained), cluster.AwaitingDrain},
		"clients still write, so a stall is tolerated":         {handing(testSettings().Lease), cluster.AwaitingDrain},
	} {
		if out := Next(tt.world, testNow); out.Why != tt.why {
			t.Errorf("%s: %s (%s), want %s", name, out.Why, out.Detail, tt.why)
		}
	}
}

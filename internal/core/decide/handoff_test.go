package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestWhoGetsTheRoleBackIsHeldToItsServerOfBefore: one that has restarted since may have
// dropped what clients were told, and finds that out by this (reconcile).
func TestWhoGetsTheRoleBackIsHeldToItsServerOfBefore(t *testing.T) {
	w := newWorld(phase(cluster.PhaseHandoff, 11*time.Second),
		fact("db1", func(f *cluster.Fact) { f.Server.Incarnation = "restarted" }))
	w.Record.Epoch, w.Record.Candidate, w.Lease.Epoch = 6, "db2", 6
	w.Record.Quorums[0].PrimaryIncarnation = "of before"
	o := Next(w, noon)
	if o.Next == nil || o.Next.Primary != "db1" || o.Next.CurrentAckQuorum().Epoch != 7 || o.Next.CurrentAckQuorum().PrimaryIncarnation != "of before" {
		t.Errorf("%s, %s: the record becomes %+v", o.Why, o.Detail, o.Next)
	}
}

// TestClientsDoNotWaitForACandidateThatDoesNotGetOn: a backup's lock or a long statement may
// keep it from applying, and the primary is well.
func TestClientsDoNotWaitForACandidateThatDoesNotGetOn(t *testing.T) {
	handing := func(stands time.Duration, changes ...change) World {
		w := newWorld(append([]change{phase(cluster.PhaseHandoff, 3*time.Second)}, changes...)...)
		w.Record.Epoch, w.Record.Candidate, w.Lease.Epoch = 6, "db2", 6
		for _, n := range []cluster.NodeName{"db1", "db2"} {
			f := w.Facts[n]
			f.MovedAt = noon.Add(-stands)
			w.Facts[n] = f
		}
		return w
	}

	drained := fact("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 6, At: position("0-1-120")} })
	for name, tt := range map[string]struct {
		world World
		why   cluster.Reason
	}{
		"clients wait, and it stands still":       {handing(settings().Lease, drained), cluster.HandoffTimedOut},
		"clients wait, and it gets on":            {handing(settings().Lease/2, drained), cluster.AwaitingDrain},
		"clients write, and it may take its time": {handing(settings().Lease), cluster.AwaitingDrain},
	} {
		if out := Next(tt.world, noon); out.Why != tt.why {
			t.Errorf("%s: %s (%s), want %s", name, out.Why, out.Detail, tt.why)
		}
	}
}

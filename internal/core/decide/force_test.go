package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestForcedFailover_ProceedsIfLeaseVotersAreUnreachable(t *testing.T) {
	const limit = 11*time.Second + 130*time.Millisecond // lease and isolation, with drift and margin
	survivor := func(w *World) {
		electingAfterDb1(w)
		w.Self, w.ExternalStore, w.Record.Force = "db3", true, true
		w.Record = w.Record.WithLeaseVoters(w.Settings.NodeNames())
		w.Lease.IsolationLimit, w.Lease.Votes.Needed, w.Lease.Votes.Expired = 10*time.Second, 2, 1
	}
	late := inPhase(cluster.PhaseFencing, limit)
	for name, tt := range map[string]struct {
		changes []worldOption
		toStore bool
	}{
		"the old primary has stopped":            {[]worldOption{late}, true},
		"the old primary may still serve":        {[]worldOption{inPhase(cluster.PhaseFencing, limit-time.Millisecond)}, false},
		"during an election":                     {[]worldOption{inPhase(cluster.PhaseElecting, limit)}, true},
		"too early in an election":               {[]worldOption{inPhase(cluster.PhaseElecting, time.Second), withPromise("db3", "0-1-100")}, false},
		"the old primary has no isolation limit": {[]worldOption{late, func(w *World) { w.Lease.IsolationLimit = 0 }}, false},
		"the old primary had a longer lease":     {[]worldOption{late, func(w *World) { w.Lease.Length = 5 * time.Second }}, false},
		"the failover is not forced":             {[]worldOption{late, func(w *World) { w.Record.Force = false }}, false},
		"this node is not a voter":               {[]worldOption{late, func(w *World) { w.Record.Voters = []cluster.NodeName{"db1", "db2"} }}, false},
		"a majority of the voters is reachable":  {[]worldOption{late, editFact("db3", func(f *cluster.Fact) { f.Links = []cluster.NodeName{"db2"} })}, false},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(newWorld(append([]worldOption{survivor}, tt.changes...)...), testNow)
			switch {
			case !tt.toStore && (out.Next != nil || out.Why != cluster.AwaitingFence):
				t.Errorf("got %s (%s), want %s", out.Why, out.Detail, cluster.AwaitingFence)
			case tt.toStore && (out.Next == nil || out.Next.Phase != cluster.PhaseElecting || len(out.Next.Voters) > 0 || out.LeaseRev == nil):
				t.Errorf("got %+v (%s), want a guarded election with the lease in the store", out.Next, out.Detail)
			}
		})
	}
}

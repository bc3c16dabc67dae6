package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestBootstrapClusterRecord_AdoptsNeverPromoteNodeOnlyIfAlreadyWritable(t *testing.T) {
	neverDb1 := func(w *World) {
		w.RecordRev, w.Record, w.Lease.Rev = 0, cluster.Record{}, 0
		w.Settings.Nodes[0].NeverPromote = true
		for _, n := range w.Settings.DataNodes() {
			editFact(n, func(f *cluster.Fact) { f.Epoch, f.ServingEpoch, f.MarkerAckedEpoch = 0, 0, 0 })(w)
		}
	}
	readOnly := editFact("db1", func(f *cluster.Fact) { f.Server.ReadOnly = true })
	empty := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica, f.Server.Empty = cluster.ReplicaFact{}, true })
	}

	out := Next(newWorld(neverDb1, readOnly, empty("db2"), empty("db3")), testNow)
	if out.Next != nil || out.Why != cluster.NoEligibleCandidate || !strings.Contains(out.Detail, "never") {
		t.Errorf("read-only, with the only data: got %+v, want no record and a reason", out)
	}
	out = Next(newWorld(neverDb1, readOnly), testNow)
	if out.Next == nil || out.Next.Phase != cluster.PhaseElecting || out.Next.Candidate != "" {
		t.Errorf("read-only source of the others: got %+v, want an open election", out.Next)
	}
	out = Next(newWorld(neverDb1), testNow)
	if out.Next == nil || out.Next.Primary != "db1" {
		t.Errorf("already taking the clients' writes: got %+v, want it adopted", out)
	}
}

package node

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// TestAnOlderReadingTakesNothingBack: what a step has done to the server holds at once, and
// against a reading that began before it; a later one is believed.
func TestAnOlderReadingTakesNothingBack(t *testing.T) {
	n := Node{Conditions: Conditions{}}
	read := cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true}
	n.Observed(read, 10)

	n.Take(reconcile.Step{Kind: reconcile.Promote, On: true}, Result{Changed: 30})
	n.Take(reconcile.Step{Kind: reconcile.SetWritable}, Result{Changed: 40})
	serves := func() bool {
		return n.Server.SemiSyncSource.IsEnforced() && n.Server.SemiSyncSource.Active && !n.Server.ReadOnly
	}
	if !serves() {
		t.Errorf("after both steps: %+v", n.Server)
	}
	if n.Observed(read, 20); !serves() {
		t.Errorf("after an older reading: %+v", n.Server)
	}
	if n.Observed(read, 35); n.Server.SemiSyncSource.Enabled || n.Server.ReadOnly {
		t.Errorf("after one from between the steps: %+v", n.Server)
	}
	if n.Observed(read, 50); n.Server.SemiSyncSource.Enabled || !n.Server.ReadOnly {
		t.Errorf("after a later one: %+v", n.Server)
	}

	n.Take(reconcile.Step{Kind: reconcile.SetWritable}, Result{Changed: 70})
	n.ServerGone(cluster.ServerStopped, false)
	if n.Observed(read, 60); !n.Server.ReadOnly {
		t.Error("what was done to a server that is gone is said of the next one")
	}
}

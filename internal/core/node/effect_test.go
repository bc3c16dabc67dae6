package node

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// A step's change applies immediately, and overrides a reading that started before it. A later
// reading overrides the change.
func TestStepEffect_IsNotOverwrittenByStatusQueryThatStartedEarlier(t *testing.T) {
	n := Node{Conditions: Conditions{}}
	read := cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true}
	n.UpdateServerStatus(read, 10)

	n.ApplyStepResult(reconcile.Step{StepKind: reconcile.StepPromote, On: true}, StepResult{ChangedAt: 30})
	n.ApplyStepResult(reconcile.Step{StepKind: reconcile.StepSetWritable}, StepResult{ChangedAt: 40})
	serves := func() bool {
		return n.Server.SemiSyncSource.IsEnforced() && n.Server.SemiSyncSource.Active && !n.Server.ReadOnly
	}
	if !serves() {
		t.Errorf("after both steps: %+v", n.Server)
	}
	if n.UpdateServerStatus(read, 20); !serves() {
		t.Errorf("after an older reading: %+v", n.Server)
	}
	if n.UpdateServerStatus(read, 35); n.Server.SemiSyncSource.Enabled || n.Server.ReadOnly {
		t.Errorf("after one from between the steps: %+v", n.Server)
	}
	if n.UpdateServerStatus(read, 50); n.Server.SemiSyncSource.Enabled || !n.Server.ReadOnly {
		t.Errorf("after a later one: %+v", n.Server)
	}

	n.ApplyStepResult(reconcile.Step{StepKind: reconcile.StepSetWritable}, StepResult{ChangedAt: 70})
	n.MarkServerGone(cluster.ServerStopped, false)
	if n.UpdateServerStatus(read, 60); !n.Server.ReadOnly {
		t.Error("a change to a stopped server was applied to its successor")
	}
}

package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

func TestApplierStop_IsAttributedToOperatorOnlyWithEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		cause func(*Node)
		want  bool
	}{
		"operator":       {func(*Node) {}, true},
		"server restart": {func(n *Node) { n.Server.Incarnation = "second" }, false},
		"applier error":  {func(n *Node) { n.Server.Replica.Broken = true }, false},
		"cancelled step, with a stale status": {func(n *Node) {
			step := reconcile.Step{StepKind: reconcile.StepReplicate, Lane: reconcile.LaneServer}
			n.RecordStepFailure(step, atSecond(1))
			n.ApplyStepResult(step, StepResult{})
			n.trackApplierStop(TickInput{Now: atSecond(2)})
		}, false},
	} {
		n := New(Identity{Self: "db2"}, Configuration{Settings: cluster.Settings{BackupTimeout: time.Hour, AckLeaveTimeout: time.Second}}, SavedState{})
		n.ReceiveRecord(cluster.Record{Epoch: 1, Phase: cluster.PhaseSteady, Primary: "db1"}, 1, atSecond(1))
		n.Server = cluster.ServerFact{State: cluster.ServerUp, Incarnation: "first", Replica: cluster.ReplicaFact{Source: "db1", Started: true, Applier: true}}
		n.trackApplierStop(TickInput{Now: atSecond(1)})
		tt.cause(&n)
		n.Server.Replica.Started, n.Server.Replica.Applier, n.Server.ReadCount = false, false, 5
		n.trackApplierStop(TickInput{Now: atSecond(3)})
		if got := n.LocalFact().Server.Replica.StoppedByOperator; got != tt.want {
			t.Errorf("%s: StoppedByOperator is %t", name, got)
		}
	}
}

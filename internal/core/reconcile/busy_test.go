package reconcile

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestWritableServerThatHangsStaysCutOff(t *testing.T) {
	plan := Next(replicaInput(withoutSource, func(in *Input) {
		in.Own.Server.State, in.Own.Server.ReadOnly = cluster.ServerHung, false
		in.Host.Gate, in.Host.CutReplicas = GateClosed, []cluster.NodeName{"db1", "db3", "w1"}
	}))
	has := func(k StepKind) bool {
		return slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.StepKind == k })
	}
	if !has(StepFence) || has(StepUncutReplica) {
		t.Errorf("got %v, want a fence and the cut kept", plan.Steps)
	}
}

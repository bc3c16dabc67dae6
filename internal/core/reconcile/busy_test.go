package reconcile

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestFence_KeepsReplicationBlockedIfWritableServerHangs(t *testing.T) {
	plan := Next(replicaInput(withoutSource, func(in *Input) {
		in.LocalFact.Server.State, in.LocalFact.Server.ReadOnly = cluster.ServerHung, false
		in.Host.Gate, in.Host.BlockedReplicas = GateClosed, []cluster.NodeName{"db1", "db3", "w1"}
	}))
	has := func(k StepKind) bool {
		return slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.StepKind == k })
	}
	if !has(StepFence) || has(StepUnblockReplication) {
		t.Errorf("got %v, want a fence and the cut kept", plan.Steps)
	}
}

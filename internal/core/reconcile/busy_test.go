package reconcile

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestWritableServerThatHangsStaysCutOff(t *testing.T) {
	plan := Next(replicaOf(detached, func(in *Input) {
		in.Own.Server.State, in.Own.Server.ReadOnly = cluster.ServerHung, false
		in.Host.Gate, in.Host.Cut = GateClosed, []cluster.NodeName{"db1", "db3", "w1"}
	}))
	has := func(k Kind) bool { return slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.Kind == k }) }
	if !has(Fence) || has(Uncut) {
		t.Errorf("got %v, want a fence and the cut kept", plan.Steps)
	}
}

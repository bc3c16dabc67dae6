package node

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

func TestRewind_FailureIsPublishedAndBacksOff(t *testing.T) {
	step := reconcile.Step{StepKind: reconcile.StepRewind, Lane: reconcile.LaneServer}
	var n Node
	n.ApplyStepResult(step, StepResult{Rejoin: &RejoinState{UnfinishedRewind: "begun", RetryCause: "disk full"}})
	if got := n.LocalFact().RejoinProgress; !strings.Contains(got, "disk full") {
		t.Errorf("the progress is %q", got)
	}

	var scheduler StepScheduler
	var failedAt, retryAt cluster.Instant
	for range 15 {
		failedAt = retryAt
		scheduler.MarkFinished(step, true, failedAt)
		retryAt = scheduler.Schedule([]reconcile.Step{step}, failedAt).WakeAt
	}
	if got := retryAt.Sub(failedAt); got != 30*time.Second {
		t.Errorf("the delay has grown to %s, want 30s", got)
	}
}

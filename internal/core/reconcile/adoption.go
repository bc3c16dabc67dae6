package reconcile

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// isHeldForPositionCheck reports whether this node is held only until its existing channel has
// verified its GTID position.
func isHeldForPositionCheck(in Input) bool {
	f := in.LocalFact
	return f.Server.UnverifiedPosition == cluster.ByFilePosition && f.Errant.IsZero() &&
		f.HoldReason != "" && f.HoldReason == in.Record.DescribeUnverifiedPosition(in.Self, f.Server)
}

// planPositionCheck keeps the existing channel running from its own file and position. If
// transactions without a GTID are still missing, the channel fails and the node stays held.
func planPositionCheck(in Input, plan *Plan) {
	r, rep, primary := in.Record, in.LocalFact.Server.Replica, in.Peers[in.Record.Primary]
	plan.WaitReason = in.LocalFact.HoldReason
	switch {
	case rep.SemiSync && !ShouldSendSemiSyncAcks(r, in.Settings, in.Self):
		plan.addStep(LaneServer, Step{StepKind: StepSemiSyncReplica, On: false})
	case rep.Started && rep.Applier, rep.Error != "", rep.Source == "", r.MaintenanceOf(in.Self) != nil:
	case primary.ServingEpoch == r.Epoch && !slices.Contains(primary.CutReplicas, in.Self): // a refused receiver retries only after a minute
		plan.addStep(LaneServer, Step{StepKind: StepResumeChannel})
	}
}

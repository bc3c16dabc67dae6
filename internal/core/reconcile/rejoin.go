package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// planRejoin plans the rejoin that the cluster record names for this node. It returns false if
// there is no such rejoin or it cannot run now. The host then acts like any other replica.
//
// The server's data is changed only once no election relies on that data. So a member of the ack
// set first stops receiving. The primary then removes it from the set, like any member that does
// not acknowledge. Until then, the node takes part in elections.
//
// A rewind does not wait for that removal in two cases. A node with errant transactions takes part
// in no election; the rewind makes it eligible, and keeps its relay log. With durability.alone:
// wait, the node may be the only one that can acknowledge, so it is never removed.
func planRejoin(in Input, plan *Plan) bool {
	j := in.Record.RejoinOf(in.Self)
	if j == nil || j.IsLocalWorkFinished(in.LocalFact) {
		return false
	}
	srv := in.LocalFact.Server
	up := srv.State == cluster.ServerUp
	reliedOn := in.Record.MayElectionNeedDataOf(in.Self)
	rewindStarted := in.Host.UnfinishedRewind != "" // no node can use this server's data until the rewind finishes
	commitsWaitForIt := reliedOn && in.Settings.WaitsOnEmptyAckSet()
	// If commits wait for this node, run the rewind even if nothing is left to undo. An earlier
	// agent may have died before it reported the rewind's result, and the node would otherwise wait
	// forever.
	rewindsNow := j.Method == cluster.RejoinRewind &&
		(commitsWaitForIt || in.LocalFact.HoldReason != "" && (in.Record.Phase == cluster.PhaseElecting || rewindStarted))
	if in.Record.Phase != cluster.PhaseSteady && !rewindsNow &&
		(reliedOn || up && in.LocalFact.HoldReason == "" && in.Settings.Durability != cluster.Lossless) {
		return false // an election may need this node's vote, or its data may be the newest
	}
	if mustKeepReceiverRunning(in) && !rewindsNow {
		return false
	}
	// A reclone restarts the server, whose option file may enable semi-sync. Disabling that would
	// cancel the reclone just before its end, every time.
	isRecloning := slices.ContainsFunc(in.RunningSteps, func(s Step) bool { return s.StepKind == StepReclone && s.RequestID == j.ID })
	switch {
	case up && srv.Replica.Started:
		plan.WaitReason = fmt.Sprintf("%s: it stops receiving first", j)
		plan.addStep(LaneServer, Step{StepKind: StepStopReplication})
	case reliedOn && !rewindsNow:
		plan.WaitReason = fmt.Sprintf("%s: commits must first stop waiting for it", j)
	case up && srv.Replica.SemiSync && !isRecloning:
		plan.addStep(LaneServer, Step{StepKind: StepSemiSyncReplica, On: false})
	case j.Method == cluster.RejoinAsIs:
		plan.addStep(LaneServer, Step{StepKind: StepAcceptHistory, RequestID: j.ID})
	case j.Method == cluster.RejoinReclone:
		plan.WaitReason = j.String()
		plan.addStep(LaneServer, Step{StepKind: StepReclone, Node: j.Donor, RequestID: j.ID})
	case j.Method == cluster.RejoinRewind:
		if !up && srv.State != cluster.ServerHung { // continue with a hung server: it appears hung while it removes its binary logs
			plan.WaitReason = fmt.Sprintf("%s: its server is %s", j, srv.State)
			planServerStart(in, plan)
			break
		}
		plan.WaitReason = j.String()
		plan.addStep(LaneServer, Step{StepKind: StepRewind, Node: in.Record.Primary, RequestID: j.ID})

	default:
		return false // a newer version of Baton has set an unknown rejoin method
	}

	return true
}

// mustKeepReceiverRunning reports whether this server must keep receiving transactions despite a
// problem with its data. That is the case while the store is unavailable and an election would rely
// on this server. Commits may wait for the server, and it cannot be removed from the ack set
// without the store.
func mustKeepReceiverRunning(in Input) bool {
	return in.StoreUnavailable && in.Record.MayElectionNeedDataOf(in.Self)
}

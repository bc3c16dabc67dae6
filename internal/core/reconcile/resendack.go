package reconcile

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// planAckResend makes the replica resend a lost acknowledgement. A replica may receive a
// transaction and lose the connection before its acknowledgement arrives. After it reconnects by
// GTID, the primary does not send that transaction again, and would wait for the acknowledgement
// forever.
func planAckResend(in Input, plan *Plan) {
	if s, running := runningReconnect(in, true); running {
		plan.addStep(LaneServer, s) // a newer report of the same stall would only restart the step
		return
	}
	p := in.Peers[in.Record.Primary]
	readCount := cluster.Epoch(p.Server.ReadCount) // resend at most once per status query on the primary
	if !p.Server.SemiSyncSource.Stuck || p.ServingEpoch != in.Record.Epoch || !in.LocalFact.Server.Transactions().Contains(p.Server.Executed) ||
		in.Host.CompletedSteps[StepResendAck] == readCount {
		return
	}
	turns := resendTurnsBefore(in)
	if !in.LocalFact.Server.Executed.Contains(p.Server.Executed) {
		// The replica would stop receiving until it has applied its backlog. Also, after a large
		// transaction, the primary's report is usually older than the acknowledgement.
		turns += len(in.Record.CurrentAckQuorum().Members)
	}
	if at := in.CommitsStuckSince.Add(time.Duration(turns) * ackResendTurn); in.Now < at {
		plan.wakeBy(at)
		return
	}
	plan.addStep(LaneServer, Step{StepKind: StepResendAck, Epoch: readCount})
}

// ackResendTurn is the time that one replica gets to resend its acknowledgement before the next one
// tries too. Commits wait while replicas reconnect, so they must not all reconnect at once.
const ackResendTurn = time.Second

// resendTurnsBefore returns the number of other replicas that try to resend first. The first k
// replicas try together, where k is the number of required acknowledgements. A replica that has not
// received everything yet acknowledges it with the remaining transactions.
func resendTurnsBefore(in Input) int {
	first := 1 - max(in.Record.CurrentAckQuorum().K, 1)
	for _, m := range in.Record.CurrentAckQuorum().Members {
		r := in.Peers[m].Server
		if m < in.Self && r.State == cluster.ServerUp && r.Replica.Receiver && r.Replica.SemiSync {
			first++
		}
	}
	return max(first, 0)
}

// runningReconnect returns the running step that reconnects the receiver to the same source.
// Replication appears stopped during that step, so planning another StepReplicate would interrupt
// it again and again. In maintenance the step is never canceled, because the stopped replication
// would then be attributed to the operator.
func runningReconnect(in Input, acknowledge bool) (Step, bool) {
	maintained := in.Record.MaintenanceOf(in.Self) != nil
	i := slices.IndexFunc(in.RunningSteps, func(s Step) bool {
		return s.StepKind == StepSemiSyncReplica && (s.On == acknowledge || maintained) || s.StepKind == StepResendAck && (acknowledge || maintained) ||
			s.StepKind == StepReconnect && s.Epoch == in.Record.Epoch && (acknowledge || !s.On || maintained)
	})
	if i < 0 {
		return Step{}, false
	}
	return in.RunningSteps[i], true
}

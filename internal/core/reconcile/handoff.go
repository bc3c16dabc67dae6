package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// This file plans the handoff phase of a switchover, in which the old primary is still the primary.
// As much work as possible is done while the old primary accepts writes. Clients are blocked only
// from the moment when it becomes read-only.

// planSwitchoverOnOldPrimary plans the old primary's steps in a switchover. The old primary first
// waits until the candidate has caught up and the other replicas replicate from the candidate. It
// then waits for open transactions, stops all writes and publishes its final GTID position. Until
// the candidate serves, the old primary keeps the VIPs and blocks clients at the firewall.
func planSwitchoverOnOldPrimary(in Input, plan *Plan) {
	r := in.Record
	if d := in.LocalFact.FinalPosition; d != nil && d.Epoch == r.Epoch {
		plan.WaitReason = fmt.Sprintf("%s has to apply %s", r.Candidate, d.At)
		return
	}
	if planExtendingInheritedGate(in, plan) {
		return
	}

	// Wait for the candidate to catch up before blocking clients. A lock, a long statement or an
	// error may have stopped the candidate's applier, and clients must not be blocked in that case.
	if left := in.HandoffPosition.Subtract(in.factOf(r.Candidate).Server.Executed); in.HandoffPositionPending || !left.IsZero() {
		if !in.LocalFact.Server.ReadOnly {
			plan.WaitReason = fmt.Sprintf("%s has to apply %s first", r.Candidate, left)
			return // the next status query or update from the candidate wakes this node
		}
	}

	// Wait only briefly for the other replicas to replicate from the candidate. A replica that is
	// too slow changes its source once the candidate serves. Do not wait if the server is already
	// read-only, so that a drain step that has started continues.
	if until := in.PhaseStartedAt.Add(min(in.Settings.GracePeriod(), in.Settings.HandoffTimeout/4)); in.Now < until && !in.LocalFact.Server.ReadOnly {
		if names := replicasNotYetOnCandidate(in); len(names) > 0 {
			plan.WaitReason = fmt.Sprintf("waiting for %s to replicate from %s", strings.Join(names, ", "), r.Candidate)
			plan.wakeNoLaterThan(until)
			return
		}
	}

	plan.addStep(LaneServer, drainStep(in))
}

// planExtendingInheritedGate makes a new agent extend the gate through which clients still write.
// Otherwise the gate would close while the switchover waits. The step also resumes paused clients,
// so it never runs beside the drain. The result is true if the drain must wait for it.
func planExtendingInheritedGate(in Input, plan *Plan) bool {
	if i := slices.IndexFunc(in.RunningSteps, func(s Step) bool { return s.StepKind == StepGateLease }); i >= 0 {
		plan.addStep(LaneGate, in.RunningSteps[i])
		return true
	}
	isDraining := slices.ContainsFunc(in.RunningSteps, func(s Step) bool { return s.StepKind == StepDrain })
	if !in.Host.InheritedGate || in.LocalFact.Server.ReadOnly || isDraining {
		return false
	}
	return !planOpeningGateUntilLeaseExpiry(in, plan)
}

// replicasNotYetOnCandidate returns the replicas that should replicate from the switchover's
// candidate before it takes over, but do not do so yet.
func replicasNotYetOnCandidate(in Input) []string {
	var names []string
	for _, n := range in.Settings.DataNodes() {
		f, known := in.Peers[n]
		if n == in.Self || !known || !shouldReplicateFromCandidateEarly(in, n, f) {
			continue
		}
		if rep := f.Server.Replica; rep.Source != in.Record.Candidate || !rep.Receiver {
			names = append(names, string(n))
		}
	}
	return names
}

// shouldReplicateFromCandidateEarly reports whether node n, with published state f, should
// replicate from the candidate before a switchover completes. Node n can then acknowledge the new
// primary's first commit. It misses nothing, because the candidate's binary log has the old
// primary's transactions that n still lacks.
//
// The change of source must not remove an acknowledgement that the old primary's commits wait for.
// If a commit needs one acknowledgement, it is enough that one replica stays and acknowledges (see
// ackReplicaKeptOnOldPrimary). An election in this epoch needs the same votes as before, so it
// still finds every acknowledged write.
func shouldReplicateFromCandidateEarly(in Input, n cluster.NodeName, f cluster.Fact) bool {
	r := in.Record
	q := r.CurrentAckQuorum()
	if n == r.Candidate || r.Candidate == "" || in.Settings.IsCascading(n) || f.Server.State != cluster.ServerUp || f.HoldReason != "" ||
		f.Mode == cluster.ModeObserve || f.Server.Replica.Delay > 0 || f.Server.Replica.StoppedByOperator {
		return false
	}
	acker := ackReplicaKeptOnOldPrimary(in)
	if s := in.factOf(acker).Server.Replica; q.K > 1 || in.factOf(r.Primary).Server.SemiSyncSource.WaitCount > 1 ||
		slices.Contains(q.Members, n) && !(acker != "" && acker != n && s.SemiSync && s.Receiver) {
		return false
	}
	if !f.Server.LostOwnTransactions(r.Required.Union(in.factOf(r.Primary).Server.Transactions())).IsZero() {
		// The node is fetching transactions that it wrote itself and then lost. It accepts those
		// transactions only over a semi-sync connection. If its source changed now, it might skip
		// them permanently.
		return false
	}
	return f.Server.Replica.Source == r.Primary || f.Server.Replica.Source == r.Candidate
}

// ackReplicaKeptOnOldPrimary returns the replica that keeps acknowledging the old primary's commits
// while the other replicas change their source to the candidate. Normally that is the candidate, if
// it is in the ack set. But if commits need an acknowledgement from another site and the candidate
// is at the primary's site, it is the first member at another site. The result depends only on the
// cluster record, so two replicas never both expect the other one to stay.
func ackReplicaKeptOnOldPrimary(in Input) cluster.NodeName {
	r := in.Record
	members := r.CurrentAckQuorum().Members
	remote := slices.IndexFunc(members, func(m cluster.NodeName) bool { return !in.Settings.IsAtPrimarySite(r.Primary, m) })
	switch {
	case in.Settings.IsAtPrimarySite(r.Primary, r.Candidate) && remote >= 0:
		return members[remote]
	case slices.Contains(members, r.Candidate):
		return r.Candidate
	}
	return ""
}

// willAckAfterSwitchover reports whether this node will send semi-sync acknowledgements once the
// candidate is primary. The node may start sending them to the candidate immediately, because the
// candidate's commits do not wait for acknowledgements before it is promoted.
func willAckAfterSwitchover(in Input) bool {
	if !in.Settings.RequiresRemoteAck() {
		return ShouldSendSemiSyncAcks(in.Record, in.Settings, in.Self)
	}
	able := slices.DeleteFunc(in.Settings.NonCascadingDataNodes(), func(n cluster.NodeName) bool {
		f := in.factOf(n)
		return n == in.Record.Candidate || f.Server.State != cluster.ServerUp || f.HoldReason != "" ||
			f.Mode == cluster.ModeObserve || f.Server.Replica.Delay > 0 || f.Server.Replica.StoppedByOperator
	})
	return slices.Contains(in.Settings.SelectAckSet(in.Record.Candidate, able), in.Self)
}

// planSwitchoverOnReplica plans the steps of the replicas during a switchover. The candidate
// applies the old primary's final position, and the other replicas are repointed to the candidate.
func planSwitchoverOnReplica(in Input, plan *Plan) {
	r := in.Record
	if in.Settings.Service {
		planSwitchoverOnStandbyNode(in, plan)
		return
	}
	if in.Self != r.Candidate {
		planRestartOfNeededReplica(in, plan)
		planEarlyRepointToCandidate(in, plan)
		return
	}
	planVIPProbeBeforePromotion(in, plan)
	if in.Host.CompletedSteps[StepRotateBinlog] != r.Epoch {
		plan.addStep(LaneServer, Step{StepKind: StepRotateBinlog, Epoch: r.Epoch})
	}
	p, srv := in.Peers[r.Primary], in.LocalFact.Server
	if p.FinalPosition == nil || p.FinalPosition.Epoch != r.Epoch {
		planRestartOfNeededReplica(in, plan)
		planAckResend(in, plan) // commits that wait for a lost acknowledgement keep the old primary from becoming read-only
		return
	}
	if !srv.Executed.Contains(p.FinalPosition.At) {
		plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: p.FinalPosition.At})
		return
	}
}

// planRestartOfNeededReplica restarts replication on the candidate, and on the replica that acknowledges
// for the old primary. Otherwise commits would wait until the switchover times out.
func planRestartOfNeededReplica(in Input, plan *Plan) {
	r, rep := in.Record, in.LocalFact.Server.Reading().Replica
	isNeeded := in.Self == r.Candidate || in.Self == ackReplicaKeptOnOldPrimary(in)
	if isNeeded && rep.Source == r.Primary && !(rep.Started && rep.Applier) {
		planReplication(in, plan)
	}
}

// planEarlyRepointToCandidate makes this replica replicate from the candidate before a switchover
// completes. The replica first stops receiving and applies its relay log, because a change of
// source would discard that log. It then waits until the candidate has the same transactions,
// because a source refuses a replica that is ahead of it.
func planEarlyRepointToCandidate(in Input, plan *Plan) {
	r, srv := in.Record, in.LocalFact.Server
	if !shouldReplicateFromCandidateEarly(in, in.Self, in.LocalFact) || len(in.Host.Blocked) > 0 {
		return
	}
	rep := srv.Replica
	switch {
	case rep.Source == r.Candidate && rep.Started:
	case rep.Started:
		plan.addStep(LaneServer, Step{StepKind: StepStopReplication})
	case !srv.Executed.Contains(rep.Received):
		plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: rep.Received})
	case !in.Peers[r.Candidate].Server.Executed.Contains(srv.Executed):
		plan.WaitReason = fmt.Sprintf("%s has not applied %s yet", r.Candidate,
			srv.Executed.Subtract(in.Peers[r.Candidate].Server.Executed))
	default:
		plan.addStep(LaneServer, Step{StepKind: StepReplicate, Epoch: r.Epoch, Node: r.Candidate, On: willAckAfterSwitchover(in)})
	}
}

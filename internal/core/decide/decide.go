package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Next decides the next state of the cluster record, from the point of view of node w.Self at the
// time now.
func Next(w World, now cluster.Instant) Outcome {
	switch {
	case w.Record.Reason == cluster.Superseded:
		return noChange(cluster.Superseded, w.Record.Detail)
	case w.StoreUnavailable:
		return noChangeWithMessage(cluster.StoreUnavailable, cluster.NewMessage("no-quorum", "this node cannot reach a quorum of the store"))
	case w.StoreRollback != "":
		return noChange(cluster.StoreRolledBack, w.StoreRollback)
	case w.DecodeError != "":
		return noChange(cluster.NewerSchema, w.DecodeError)
	case w.RecordRev == 0 && w.Release.Stage.IsUnmanaged():
		return storeOwnRelease(w)
	case w.RecordRev == 0 && w.SuspendedRecord.Rev != 0:
		return bootstrapAfterRelease(w, now)
	case w.RecordRev == 0:
		return w.withInitialLeaseVoters(bootstrapClusterRecord(w, now))
	case w.Record.SchemaVersion > cluster.MaxSchemaVersion:
		return noChange(cluster.NewerSchema, fmt.Sprintf("the record has schema %d, but this build supports schema %d",
			w.Record.SchemaVersion, cluster.MaxSchemaVersion))
	case w.Record.IsUnmanaged():
		return keepReleasedRecord(w)
	}

	if out := trackGTIDHistory(w); out.Next != nil {
		return out
	}
	w = w.restrictToOneGTIDHistory(now)
	if out := reelectPrimaryDuringPause(w, now); out.Next != nil {
		return out
	}
	switch w.Record.Phase {
	case cluster.PhaseSteady:
		return decideInSteadyPhase(w, now)
	case cluster.PhaseHandoff:
		return decideInHandoffPhase(w, now)
	case cluster.PhaseFencing:
		return decideInFencingPhase(w, now)
	case cluster.PhaseElecting:
		return decideInElectingPhase(w, now)
	case cluster.PhasePromoting:
		return decideInPromotingPhase(w, now)
	}
	return noChange(cluster.NewerSchema, fmt.Sprintf("the record's phase %q is not known to this build", w.Record.Phase))
}

// decideInSteadyPhase makes the decisions of normal operation, while a primary serves. It handles
// operator requests first, then failures of the primary, then changes of the ack set.
func decideInSteadyPhase(w World, now cluster.Instant) Outcome {
	if out, acted := handleNextRequest(w, now); acted {
		return out
	}
	// Moving the lease to the store is urgent. Moving it to voters comes last, because that change
	// stays pending for as long as they do not grant the lease.
	voterChange, changesVoters := chooseLeaseByVotersOrStore(w, now)
	if changesVoters && len(voterChange.Next.Voters) == 0 {
		return voterChange
	}
	f, held := findFailureRequiringFailover(w, now)
	if f.why != cluster.NoReason {
		return endEpoch(w, f)
	}
	if out := updateAckSet(w, now); out.Next != nil {
		return out
	}
	if out := finishRejoin(w, now); out.Next != nil {
		return out
	}
	if held.Why == cluster.NoReason || w.isPrimaryUsableByReplicas(now) {
		if out := startAutomaticRejoin(w, now); out.Next != nil {
			return out
		}
		if out := cloneEmptyServer(w, now); out.Next != nil {
			return out
		}
	}
	if changesVoters {
		return voterChange
	}
	return held
}

// decideInFencingPhase waits until the previous primary certainly cannot serve, and then starts the
// election.
func decideInFencingPhase(w World, now cluster.Instant) Outcome {
	if out, acted := handleNextRequest(w, now); acted {
		return out
	}
	r := w.Record
	next := r
	next.Phase = cluster.PhaseElecting
	if f := w.fact(r.Previous); f.FencedEpoch+1 >= r.Epoch && f.FencedEpoch > 0 && w.hasReportedSinceLeaseRenewal(r.Previous) {
		return replaceRecord(w.withReleasedLease(next, r.Previous), r.Reason, r.Detail).withReason(cluster.PrimaryFenced,
			fmt.Sprintf("%s reports that it is fenced", r.Previous)).onlyIfLeaseUnchanged(w)
	}
	if w.isWritableWithoutLease() && !r.Force {
		return noChangeWithMessage(cluster.AwaitingFence, cluster.NewMessage("fence-unconfirmed",
			"%s %s before it held a lease, so lease expiry does not stop it: it must report that it is fenced, or the operator must confirm that it is down (baton failover --force)",
			r.Previous, w.terminology().SelectMessage("was writable", "had the VIP")))
	}
	if out, applies := forceFailoverWithoutVoterQuorum(w, now); applies {
		return out
	}
	if w.Lease.Expired(now, w.Settings) {
		return replaceRecord(next, r.Reason, r.Detail).withReason(cluster.LeaseExpired, w.describeLeaseExpiry(r.Previous, now).Text).onlyIfLeaseUnchanged(w)
	}
	return noChangeWithMessage(cluster.AwaitingFence, cluster.NewMessage("lease-may-be-held", "%s may still hold its lease", r.Previous)).withWakeupTime(
		w.Lease.ExpiresAt(w.Settings))
}

// isWritableWithoutLease reports whether the primary that must be fenced may accept writes without
// holding a lease. That is the case if it was already writable when Baton adopted it, and no node
// has held a lease since. An elected candidate, in contrast, is read-only until it holds the lease.
//
// The result is also true for an adopted service node that has not yet reported having Baton's
// firewall rules, even if that node has taken the lease.
func (w World) isWritableWithoutLease() bool {
	if w.hasVIPWithoutFirewallGate(w.Record.Previous) || w.isWritableAfterRelease(w.Record.Previous) {
		return true
	}
	f := w.fact(w.Record.Previous)
	mayRun := f.Server.State == cluster.ServerUp || f.Node != "" && f.Server.MayRunUnobserved()
	return w.Lease.Rev == 0 && mayRun && !f.Server.ReadOnly
}

// withReason sets the reason of the outcome without changing the reason stored in the cluster
// record.
func (o Outcome) withReason(why cluster.Reason, detail string) Outcome {
	o.Why, o.Detail = why, detail
	return o
}

// decideInPromotingPhase waits until the new primary serves or its promotion has failed.
func decideInPromotingPhase(w World, now cluster.Instant) Outcome {
	if out, acted := handleNextRequest(w, now); acted {
		return out
	}
	r := w.Record
	c, f := r.Primary, w.fact(r.Primary)
	serving := f.ServingEpoch == r.Epoch
	if fail, _ := findFailureRequiringFailover(w, now); fail.why != cluster.NoReason {
		return endEpoch(w, fail)
	}
	if !serving {
		why, detail, at := checkCandidateProgress(w, now)
		if why != cluster.NoReason {
			return endFailedPromotion(w, primaryFailure{why: why, detail: detail})
		}
		if out := replaceSlowCandidate(w, now); out.Next != nil {
			return out
		}
		return noChange(cluster.AwaitingCatchUp, w.describePromotion()).withWakeupTime(at)
	}

	if out := updateAckSet(w, now); out.Next != nil {
		return out
	}
	if f.MarkerAckedEpoch != r.Epoch {
		if out := startAutomaticRejoin(w, now); out.Next != nil { // see mayRewindToUnblockPromotion
			return out
		}
		if f.Server.WriteError != "" {
			return noChangeWithMessage(cluster.AwaitingEpochMarker, describeNodeProblem(c, f.Server.WriteError))
		}
		return noChangeWithMessage(cluster.AwaitingEpochMarker, cluster.NewMessage("marker-unacknowledged", "%s serves; no replica has acknowledged its first write yet", c))
	}
	grace := w.PhaseStartedAt.Add(w.Settings.PromoteStallTimeout)
	if f.EndpointsEpoch != r.Epoch && now < grace {
		return noChange(cluster.AwaitingEndpoints, fmt.Sprintf("%s serves; not every endpoint is verified", c)).withWakeupTime(grace)
	}
	if source := f.Server.Replica.Source; source != "" && now < grace {
		return noChange(cluster.AwaitingDetach, fmt.Sprintf("%s serves, but is still configured as a replica of %s", c, source)).withWakeupTime(grace)
	}
	next := r
	next.Phase = cluster.PhaseSteady
	next.Quorums = slices.Clone(r.Quorums[max(0, len(r.Quorums)-1):])
	if len(next.Quorums) > 0 {
		next.Quorums[0].PrimaryIncarnation = f.Server.Incarnation // the server may have restarted during the promotion
	}
	next.Failed = nil
	next.Source = ""
	return replaceRecord(next, r.Reason, r.Detail).withReason(cluster.EpochBegan, fmt.Sprintf("%s serves at epoch %d", c, r.Epoch))
}

// checkCandidateProgress checks the promotion of a candidate that does not serve clients yet. If
// the candidate is lost or stalled, it returns a reason and a detail message. Otherwise it returns
// the time of the next check.
func checkCandidateProgress(w World, now cluster.Instant) (cluster.Reason, *cluster.Message, cluster.Instant) {
	c := w.Record.Primary
	seen := w.Facts[c]
	if w.isObserveOnly(c) {
		return cluster.CandidateLost, cluster.NewMessage("candidate-observes", "the agent of %s has changed to observe mode (mode: observe)", c), 0
	}
	lastReportAt := max(seen.At, w.PhaseStartedAt, w.StoreRecoveredAt)
	lostAt := lastReportAt.Add(2 * w.Settings.GracePeriod())
	if now >= lostAt {
		return cluster.CandidateLost, cluster.NewMessage("candidate-silent", "no report from %s for %s", c, now.Sub(lastReportAt)), 0
	}
	if f := seen.Value; f.Server.Replica.Broken && f.Epoch == w.Record.Epoch && now >= w.PhaseStartedAt.Add(w.Settings.GracePeriod()) {
		// The applier was restarted for the promotion, and has failed again.
		return cluster.CandidateStalled, cluster.NewMessage("candidate-cannot-apply", "%s cannot apply its relay log: %s", c, f.Server.Replica.Error), 0
	}
	progressAt := max(seen.ProgressAt, w.PhaseStartedAt, w.StoreRecoveredAt)
	if source := w.Record.Source; source != "" && !isPromotionBlockedByCandidate(seen.Value.Server, w.Record) {
		// The replica from which the candidate fetches must apply a transaction before it can send
		// that transaction. So the progress of that replica counts as progress of the promotion. It
		// still counts after the candidate has received the transaction, because the candidate has
		// then only just started to apply it.
		progressAt = max(progressAt, w.Facts[source].ProgressAt)
	}
	stallAt := progressAt.Add(w.Settings.PromoteStallTimeout)
	if now >= stallAt {
		return cluster.CandidateStalled, cluster.NewMessage("candidate-stalled", "no progress for %s: %s", now.Sub(progressAt).Round(time.Millisecond), w.describePromotion()), 0
	}
	return cluster.NoReason, nil, min(lostAt, stallAt)
}

// isPromotionBlockedByCandidate reports whether the promotion is blocked by the candidate's own
// server, and not by the replica from which it fetches transactions.
func isPromotionBlockedByCandidate(s cluster.ServerFact, r cluster.Record) bool {
	return s.State != cluster.ServerUp || s.Transactions().Contains(r.Required) && s.Replica.Backlog.Current.State == cluster.ApplierBlocked
}

func formatNames(names []cluster.NodeName) string {
	if len(names) == 0 {
		return "no node"
	}
	parts := make([]string, len(names))
	for i, n := range names {
		parts[i] = string(n)
	}
	return strings.Join(parts, ", ")
}

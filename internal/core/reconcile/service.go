package reconcile

import (
	"cmp"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// This file plans the steps that differ for a service cluster (one that protects a service instead
// of a database). A service has no read-only mode, so only the firewall gate and the VIPs decide
// whether a node answers clients.

// planActiveNode plans the steps of the active node of a service: it takes the lease, opens the
// firewall gate and binds the VIPs.
func planActiveNode(in Input, plan *Plan) {
	plan.Lease = in.Record.Epoch
	if in.Record.Phase == cluster.PhaseHandoff {
		planSwitchoverOnActiveNode(in, plan)
		return
	}
	if in.Record.Phase == cluster.PhasePromoting {
		planVIPProbeDuringPromotion(in, plan)
	}
	if planOpeningGateUntilLeaseExpiry(in, plan) {
		planVIPBinding(in, plan)
	}
}

// keepsVIPsWhileServiceStopped reports whether the active node keeps the VIPs although its service
// has stopped. It does so while the cluster is paused. No other node would take over then, and the
// service can answer again as soon as it listens.
func keepsVIPsWhileServiceStopped(in Input) bool {
	return in.Settings.Service && in.Record.Paused != nil && in.Record.Phase == cluster.PhaseSteady
}

// planSwitchoverOnActiveNode pauses the clients of the active node in a switchover, once the
// candidate has reported that it is ready.
func planSwitchoverOnActiveNode(in Input, plan *Plan) {
	r := in.Record
	final, ready := in.LocalFact.FinalPosition, in.Peers[r.Candidate].Promise
	switch {
	case final != nil && final.Epoch == r.Epoch:
		plan.WaitReason = fmt.Sprintf("%s is about to take over", r.Candidate)
	case ready == nil || ready.Epoch != r.Epoch:
		plan.WaitReason = fmt.Sprintf("%s is not ready yet", r.Candidate)
	default:
		plan.addStep(LaneServer, Step{StepKind: StepDrain, Epoch: r.Epoch})
	}
}

// planSwitchoverOnStandbyNode prepares the candidate of a service's switchover while the active
// node still serves clients. The candidate probes the VIPs, which is the slowest step, and then
// reports that it is ready.
func planSwitchoverOnStandbyNode(in Input, plan *Plan) {
	r := in.Record
	if in.Self != r.Candidate {
		return
	}
	planVIPProbeBeforePromotion(in, plan)
	if p := in.LocalFact.Promise; !plan.HasStep(StepProbeAddresses) && (p == nil || p.Epoch != r.Epoch) {
		plan.addStep(LaneServer, Step{StepKind: StepElectionPromise, Epoch: r.Epoch})
	}
}

// AnswersOnVIPs reports whether clients can reach a service through the VIPs of this host, or could
// as soon as the VIPs are bound.
func (h Host) AnswersOnVIPs() bool {
	return h.Gate == GateOpenLeased || h.BoundCount > 0 && h.Gate != GateClosed && h.Gate != GateClientsPaused
}

// whyNotHealthyStandby returns why a standby node could not serve clients well, or "" if it could.
func whyNotHealthyStandby(f cluster.Fact) string {
	switch {
	case f.Server.State != cluster.ServerUp:
		return cmp.Or(f.Service.DescribeClosedPorts(), "the state of the service is not known")
	case !f.Service.IsHealthy():
		return "the service does not pass its checks: " + f.Service.DescribeProblems()
	}
	return ""
}

// DescriptionForCluster describes the step for the operator of a cluster with the given settings.
// In a service cluster, some steps do less and so have a different description.
func (s Step) DescriptionForCluster(settings cluster.Settings) string {
	forService := map[StepKind]string{
		StepGateClose:       "close the firewall gate for the VIPs; the service stays reachable on the node's own address",
		StepFence:           "fence: close the gate, reset client connections, remove the VIPs",
		StepElectionPromise: "report to the other nodes that this node is ready to take over",
		StepDrain:           "pause the clients at the firewall gate",
	}
	return settings.Terminology().SelectMessage(s.Description(), cmp.Or(forService[s.StepKind], s.Description()))
}

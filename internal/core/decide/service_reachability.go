package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// detectLostService checks whether the VIP must leave an active node on which it has stopped
// answering. The failure may begin before every node has had its first answer in this epoch. So
// those nodes also count toward the majority, unless some node still reaches the service.
func detectLostService(w World, now cluster.Instant) primaryFailure {
	failing := w.nodesWithMatchingProbeResult(w.Record.Primary, now, isServerUnreachable)
	if len(failing) > 0 && !w.isServiceReached(now) {
		failing = w.nodesWithMatchingProbeResult(w.Record.Primary, now, w.isServiceProbeFailing)
	}
	if len(failing) < w.Settings.Majority() || !w.hasHealthyStandby(now) {
		return primaryFailure{}
	}
	return primaryFailure{why: cluster.PrimaryUnreachable, detail: w.describeUnreachableService(failing)}
}

// detectUnreachedService checks whether the VIP must leave an active node on which it has never
// answered in this epoch. A firewall may block only the other nodes, and not the clients. So one of
// them must have reached the same address earlier, and each node is tried only once.
func detectUnreachedService(w World, now cluster.Instant) primaryFailure {
	r := w.Record
	failing := w.nodesWithMatchingProbeResult(r.Primary, now, w.hasNotReachedService)
	reachedEarlier := w.nodesWithMatchingProbeResult(r.Primary, now, func(v cluster.NodeView) bool {
		return w.hasNotReachedService(v) && v.Unreached.AnsweredEarlier
	})
	var tried []cluster.NodeName
	if r.Reason == cluster.PrimaryUnreachable {
		tried = r.Unreached
	}
	if len(failing) < w.Settings.Majority() || len(reachedEarlier) == 0 || w.isServiceReached(now) ||
		slices.Contains(tried, r.Primary) || !w.hasHealthyStandby(now, tried...) {
		return primaryFailure{}
	}
	return primaryFailure{why: cluster.PrimaryUnreachable, detail: w.describeUnreachableService(failing), unreached: append(slices.Clone(tried), r.Primary)}
}

func (w World) hasNotReachedService(v cluster.NodeView) bool {
	return v.Unreached.Epoch != 0 && v.Unreached.Epoch == w.Record.Epoch
}

func (w World) isServiceProbeFailing(v cluster.NodeView) bool {
	return w.hasNotReachedService(v) || isServerUnreachable(v)
}

func (w World) isServiceReached(now cluster.Instant) bool {
	return len(w.nodesWithMatchingProbeResult(w.Record.Primary, now, func(v cluster.NodeView) bool {
		return v.Port.State == cluster.HealthUp || v.Port.State == cluster.HealthSuspect
	})) > 0
}

func (w World) describeUnreachableService(observers []cluster.NodeName) *cluster.Message {
	return cluster.NewMessage("service-unreachable", "%s cannot reach the service of %s", formatNames(observers), w.Record.Primary)
}

// DescribeUnreachedService names the nodes whose probes fail if no node reaches the service of the
// active node. Otherwise it returns "".
func DescribeUnreachedService(w World, now cluster.Instant) string {
	failing := w.nodesWithMatchingProbeResult(w.Record.Primary, now, w.isServiceProbeFailing)
	if w.Record.Phase != cluster.PhaseSteady || len(failing) == 0 || w.isServiceReached(now) {
		return ""
	}
	return w.describeUnreachableService(failing).Text
}

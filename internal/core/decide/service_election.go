package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// bootstrapService decides the first cluster record of a service. It waits until every node has
// reported, because a node that has not reported could have the VIP. A node that has the VIP, for
// example from keepalived, becomes the active node even if it is unhealthy, so that clients notice
// nothing. If no node has the VIP, an election chooses the active node.
func bootstrapService(w World, now cluster.Instant) Outcome {
	var missing, observing []cluster.NodeName
	for _, n := range w.Settings.Nodes {
		f := w.fact(n.Name)
		switch {
		case !w.isFactFresh(n.Name, now, w.maxFactAge()):
			missing = append(missing, n.Name)
		case n.Role == cluster.WitnessRole:
		case f.Server.State == cluster.ServerUnknown, f.Server.State == cluster.ServerUp && len(f.Service.ChecksInStates(cluster.CheckPending)) > 0:
			missing = append(missing, n.Name)
		case f.Mode == cluster.ModeObserve:
			observing = append(observing, n.Name)
		}
	}

	first := cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: firstEpoch(w), Phase: cluster.PhaseElecting}
	switch holders := w.nodesAnsweringOnVIP(); {
	case len(missing) > 0:
		return noChange(cluster.AwaitingNodes, fmt.Sprintf("these nodes have not reported, or have not run their checks yet: %s", formatNames(missing)))
	case len(observing) > 0:
		return noChange(cluster.ObserveOnly, fmt.Sprintf(
			"%s run in observe mode, so they could not be fenced or made active: set mode: active", formatNames(observing)))
	case len(w.nodesWithDifferentConfig(now)) > 0:
		return noChange(cluster.ConfigDiffers, fmt.Sprintf("%s has different settings than %s", formatNames(w.nodesWithDifferentConfig(now)), w.Self))
	case len(holders) > 1:
		return noChange(cluster.MultipleWritable, fmt.Sprintf(
			"%s each have a VIP of this cluster: move all VIPs to the node that clients use", formatNames(holders)))
	case len(holders) == 1:
		first.Phase, first.Primary = cluster.PhasePromoting, holders[0]
		first.Quorums = appendAckQuorum(w, first.Epoch, first.Primary, nil)
		return replaceRecord(first, cluster.Bootstrapped, fmt.Sprintf("%s already has the VIP", first.Primary))
	}
	return replaceRecord(first, cluster.Bootstrapped, "no node has the VIP, so an election chooses the active node")
}

// nodesAnsweringOnVIP returns the nodes of a service that have a VIP and admit clients to it.
func (w World) nodesAnsweringOnVIP() []cluster.NodeName {
	return slices.DeleteFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool {
		f := w.fact(n)
		return len(f.Addresses) == 0 || f.Server.ReadOnly
	})
}

// hasVIPWithoutFirewallGate reports whether service node n has a VIP that another program bound,
// and does not have Baton's firewall rules (the gate) yet. Such a node keeps serving clients when a
// lease expires.
func (w World) hasVIPWithoutFirewallGate(n cluster.NodeName) bool {
	f := w.fact(n)
	return w.Settings.Service && len(f.Addresses) > 0 && f.ServingEpoch == 0 && (f.Gate == "" || f.Gate == cluster.NoGate)
}

// awaitVoteOfBestServiceNode makes the election of a service wait for one vote: the vote of the best
// node, which would win if every live node had voted. No other vote matters, because the nodes hold
// no data. The outcome's reason is NoReason if the election need not wait.
func awaitVoteOfBestServiceNode(w World, votedNodes []cluster.NodeName, now cluster.Instant) Outcome {
	until := w.PhaseStartedAt.Add(w.Settings.PromiseWait)
	if now >= until {
		return Outcome{}
	}
	// A lost host still looks alive in its last published state. So expect a vote from the old
	// active node only if that node has reported that it is fenced.
	expected := w.withSimulatedVotes(now, func(n cluster.NodeName) bool { return n != w.Record.Previous || w.hasReportedBeingFenced(n) })
	if best, ok := chooseCandidate(expected, w.Record.Candidate, now); ok && !slices.Contains(votedNodes, best.Winner) {
		return noChange(cluster.AwaitingPromises, fmt.Sprintf("waiting for %s to vote in the election", best.Winner)).withWakeupTime(until)
	}
	return Outcome{}
}

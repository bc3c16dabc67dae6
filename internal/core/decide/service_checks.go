package decide

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// CheckHistory records, for the health checks of a service, when this node first saw each check in
// its current state. The zero value is an empty history.
type CheckHistory struct {
	healthySince map[cluster.NodeName]cluster.Instant // since when each node's service has passed its checks
	failedSince  map[nodeCheckKey]cluster.Instant     // since when each check has been suspect or failing
}

type nodeCheckKey struct {
	node  cluster.NodeName
	check string
}

// Update returns the history, updated with the nodes' current published states.
func (h CheckHistory) Update(w World, now cluster.Instant) CheckHistory {
	if !w.Settings.Service {
		return h
	}
	next := CheckHistory{map[cluster.NodeName]cluster.Instant{}, map[nodeCheckKey]cluster.Instant{}}
	for _, n := range w.Settings.DataNodes() {
		service := w.fact(n).Service
		if w.isAlive(n, now) && service.IsHealthy() {
			next.healthySince[n] = cmp.Or(h.healthySince[n], now)
		}
		for _, c := range service.ChecksInStates(cluster.CheckSuspect, cluster.CheckFailing) {
			key := nodeCheckKey{n, c.Name}
			next.failedSince[key] = cmp.Or(h.failedSince[key], now)
		}
	}
	return next
}

// detectServiceFailure checks whether the active node of a service must be replaced although it
// holds the lease. If the active node has a problem but keeps the VIP, the Outcome explains why.
func detectServiceFailure(w World, now cluster.Instant) (primaryFailure, Outcome) {
	p := w.Record.Primary
	if f := detectLostService(w, now); f.why != cluster.NoReason {
		return f, Outcome{}
	}
	if f := detectUnreachedService(w, now); f.why != cluster.NoReason {
		return f, Outcome{}
	}

	var held Outcome
	if detail := DescribeUnreachedService(w, now); detail != "" {
		held = noChange(cluster.ServiceUnreachable, detail)
	}
	for _, c := range w.fact(p).Service.ChecksInStates(cluster.CheckFailing) {
		failure := cluster.NewMessage("check-fails", "%s fails its check %s", p, c)
		target, at := w.earliestTakeoverByStandby(c, now)
		switch {
		case target == "":
			held = noChangeWithMessage(cluster.NoHealthyNode, cluster.NewMessage("no-healthy-node", "%s, and no other node that could take over passes its checks", failure))
		case c.Failures == 0:
			held = noChange(cluster.AwaitingChecks, fmt.Sprintf("%s passes its check %s again, but not often enough yet", p, c.Name))
		case now >= at:
			// The election compares the health checks again. If by then the checks fail on all
			// other nodes, the current active node stays active.
			return primaryFailure{why: cluster.CheckFailed, detail: failure, notAtFault: true}, Outcome{}
		case w.fact(target).Service.IsFlapping():
			return primaryFailure{}, noChangeWithMessage(cluster.CheckFlapping, cluster.NewMessage("checks-flap",
				"%s, but the checks of %s are flapping: the VIP moves once %s has failed, or %[2]s has passed, for %[4]s, or when you run `baton switchover`",
				failure, target, p, w.fact(target).Service.FlapHold)).withWakeupTime(at)
		default:
			return primaryFailure{}, noChange(cluster.AwaitingChecks,
				fmt.Sprintf("%s; waiting for the next result of %s, which may share the failure", failure, target)).withWakeupTime(at)
		}
	}
	return primaryFailure{}, held
}

// hasHealthyStandby reports whether a standby node with a working network and passing health checks
// could take over. Without such a node, an election would choose the unreachable active node again.
func (w World) hasHealthyStandby(now cluster.Instant, except ...cluster.NodeName) bool {
	return slices.ContainsFunc(w.Settings.Nodes, func(n cluster.Node) bool {
		f := w.fact(n.Name)
		return !slices.Contains(except, n.Name) && f.Service.IsHealthy() && !isCheckFailing(f.Network) && w.canTakeOver(n, w.Record.Primary, now)
	})
}

// earliestTakeoverByStandby returns the healthy node that may take over soonest from an active node
// on which failingCheck fails, and the earliest time for that takeover. It returns "" if no node is
// healthy.
//
// The nodes run their checks at different moments. If a failure affects all nodes, they detect its
// start and its end up to one check period apart. So the check must fail on the active node and
// pass on the other node for longer than one period plus the time to publish a result. A flapping
// node takes over only after the active node has failed for ServiceFact.FlapHold. See
// docs/dev/design.md, "Services".
func (w World) earliestTakeoverByStandby(failingCheck cluster.CheckResult, now cluster.Instant) (target cluster.NodeName, earliest cluster.Instant) {
	p := w.Record.Primary
	failedSince := cmp.Or(w.CheckHistory.failedSince[nodeCheckKey{p, failingCheck.Name}], now)
	for _, n := range w.Settings.Nodes {
		service := w.fact(n.Name).Service
		passes := slices.ContainsFunc(service.ChecksInStates(cluster.CheckPassing), func(own cluster.CheckResult) bool { return own.Name == failingCheck.Name })
		if !passes || !service.IsHealthy() || !w.canTakeOver(n, p, now) || isCheckFailing(w.fact(n.Name).Network) {
			continue
		}
		since := max(failedSince, cmp.Or(w.CheckHistory.healthySince[n.Name], now), w.PhaseStartedAt, w.StoreRecoveredAt)
		at := max(since.Add(w.maxCheckReportSkew(failingCheck)), failedSince.Add(service.FlapHold))
		if target == "" || at < earliest {
			target, earliest = n.Name, at
		}
	}
	return target, earliest
}

// maxCheckReportSkew returns how far apart in time two nodes may report the same state
// change of health check c.
func (w World) maxCheckReportSkew(c cluster.CheckResult) time.Duration {
	return c.Period + w.Settings.PollInterval()
}

// DescribeLackOfHealthyNode handles a service whose active node fails its health checks while no
// other node passes them. It explains why the VIP stays on the active node. In any other state it
// returns "".
func DescribeLackOfHealthyNode(w World, now cluster.Instant) string {
	if _, held := detectServiceFailure(w, now); held.Why == cluster.NoHealthyNode {
		return held.Detail
	}
	return ""
}

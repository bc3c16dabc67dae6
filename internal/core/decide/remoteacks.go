package decide

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// RemoteSiteAckTracker tracks, on the primary, whether replicas at other sites acknowledge commits
// (see Settings.SelectAckSet). It determines when replicas at the primary's site must acknowledge
// instead, and when those replicas can stop acknowledging. It is a value type, and the zero value
// is ready to use.
type RemoteSiteAckTracker struct {
	epoch cluster.Epoch
	// missingSince is the time when the last replica at another site stopped acknowledging. It is 0
	// while such a replica acknowledges.
	missingSince cluster.Instant
	// Unavailable is true if remote acknowledgements have been missing for too long, or are not
	// expected to resume soon.
	Unavailable       bool
	lastUnavailableAt cluster.Instant // the last time that Unavailable was true
	outageCount       int             // number of recent outages of the remote sites
}

// Each outage of a remote site blocks commits for one lease duration, until the outage is detected.
// So after an outage, the site must stay healthy for some time before the primary relies on it
// again. That time doubles with each outage.
const (
	maxRemoteProbation    = 10 * time.Minute
	outageCountResetAfter = time.Hour
)

// Update returns the state after observing w at now.
func (a RemoteSiteAckTracker) Update(w World, now cluster.Instant) RemoteSiteAckTracker {
	r := w.Record
	switch {
	case w.Self != r.Primary || !w.Settings.RequiresRemoteAck():
		return RemoteSiteAckTracker{}
	case a.epoch != r.Epoch || w.fact(w.Self).ServingEpoch != r.Epoch:
		return RemoteSiteAckTracker{epoch: r.Epoch, lastUnavailableAt: now}
	case w.StoreUnavailable:
		return a // while the store is down, node states are outdated, so change nothing
	}
	if w.hasAcksFromOtherSite() {
		a.missingSince = 0
	} else if a.missingSince == 0 {
		a.missingSince = now
	}

	before := a.Unavailable
	a.Unavailable = w.areAllRemoteAckMembersUnavailable() || a.missingSince != 0 && now.Sub(a.missingSince) >= w.Settings.GracePeriod()
	if !a.Unavailable {
		return a
	}
	if !before {
		if now.Sub(a.lastUnavailableAt) >= outageCountResetAfter {
			a.outageCount = 0
		}
		a.outageCount++
	}
	a.lastUnavailableAt = now
	return a
}

// RemovableLocalAckMembers returns the ack set members at the primary's site that are no longer
// needed. The members at other sites must have been healthy for requiredHealthyDuration, and one of
// them must have caught up, so that commits do not wait for its backlog. A member that is
// recovering its own lost transactions must keep acknowledging until it has them (see
// cluster.ServerFact.LostOwnTransactions). With durability.across_sites: strict, the local
// members that this setting forbids are returned at once.
func (a RemoteSiteAckTracker) RemovableLocalAckMembers(w World, now cluster.Instant) []cluster.NodeName {
	if w.Settings.IsStrictAcrossSites() {
		return w.Settings.LocalAckMembersForbiddenByStrictMode(w.Record.CurrentAckQuorum())
	}
	if a.epoch == 0 || a.epoch != w.Record.Epoch || a.Unavailable || a.missingSince != 0 || w.StoreUnavailable ||
		now < a.lastUnavailableAt.Add(a.requiredHealthyDuration(w.Settings)) {
		return nil
	}
	own := w.fact(w.Self).Server.Executed
	acknowledge := slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
		func(m cluster.NodeName) bool { return !w.isAcknowledging(m) })
	if !slices.ContainsFunc(acknowledge, func(m cluster.NodeName) bool {
		return !w.Settings.IsAtPrimarySite(w.Self, m) && w.countUnreceivedTransactions(m) == 0
	}) {
		return nil
	}

	stay := w.Settings.SelectAckSet(w.Self, acknowledge)
	return slices.DeleteFunc(acknowledge, func(m cluster.NodeName) bool {
		return slices.Contains(stay, m) || !w.fact(m).Server.LostOwnTransactions(own).IsZero()
	})
}

// requiredHealthyDuration returns how long the ack set members at other sites must be healthy before the
// primary relies on them alone. It is longer than the time needed to detect an unresponsive node.
func (a RemoteSiteAckTracker) requiredHealthyDuration(s cluster.Settings) time.Duration {
	return min((s.AckLeaveTimeout+s.HeartbeatInterval)<<min(max(a.outageCount-1, 0), 10), max(maxRemoteProbation, s.AckLeaveTimeout+s.HeartbeatInterval))
}

// isAcknowledging reports whether, as far as the primary knows, the semi-sync replica m
// acknowledges commits and is expected to continue.
func (w World) isAcknowledging(m cluster.NodeName) bool {
	_, silent := w.AckMissingSince[m]
	return !silent && !w.isAckMemberUnavailable(m)
}

// isAckMemberUnavailable reports whether ack set member m cannot acknowledge for some time, because
// its server is down, it is in maintenance, or it is rejoining.
func (w World) isAckMemberUnavailable(m cluster.NodeName) bool {
	return w.isAckMemberDown(m) || w.Record.MaintenanceOf(m) != nil
}

// isAckMemberDown reports whether the server of m has stopped, or is being repaired.
func (w World) isAckMemberDown(m cluster.NodeName) bool {
	state := w.fact(m).Server.State
	return state == cluster.ServerStopped || state == cluster.ServerExiting || w.isRejoining(m)
}

// hasAcksFromOtherSite reports whether commits complete with acknowledgements from another site.
func (w World) hasAcksFromOtherSite() bool {
	return !w.fact(w.Self).Server.SemiSyncSource.Stuck && slices.ContainsFunc(w.remoteAckMembers(), w.isAcknowledging)
}

// areAllRemoteAckMembersUnavailable reports whether all ack set members at other sites are down, in
// maintenance or rejoining, so that commits should not wait for them.
func (w World) areAllRemoteAckMembersUnavailable() bool {
	return !slices.ContainsFunc(w.remoteAckMembers(), func(m cluster.NodeName) bool { return !w.isAckMemberUnavailable(m) })
}

// remoteAckMembers returns the ack set members that are not at the primary's site.
func (w World) remoteAckMembers() []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
		func(m cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Record.Primary, m) })
}

// dataNodesRemoteFirst returns the data nodes: first the nodes at other sites, then the nodes at
// the primary's site.
func (w World) dataNodesRemoteFirst() []cluster.NodeName {
	data := w.Settings.DataNodes()
	near := func(n cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Record.Primary, n) }
	return append(slices.DeleteFunc(slices.Clone(data), near),
		slices.DeleteFunc(data, func(n cluster.NodeName) bool { return !near(n) })...)
}

// nodesAbleToAcknowledge returns the nodes that could acknowledge the commits of a new primary.
//
// A node that failed together with the old primary can still appear alive, and commits would wait
// for it. So if the old primary has not reported the election's epoch, a node qualifies only if it
// has reported that epoch itself.
func (w World) nodesAbleToAcknowledge(primary cluster.NodeName, now cluster.Instant) []cluster.NodeName {
	knows := func(n cluster.NodeName) bool { return w.fact(n).Epoch == w.Record.Epoch }
	return slices.DeleteFunc(w.Settings.NonCascadingDataNodes(), func(n cluster.NodeName) bool {
		f := w.fact(n)
		electing := w.Record.Phase == cluster.PhaseElecting
		here := electing && knows(n) || w.isAgentConfirmedAlive(n, now) && (!electing || knows(w.Record.Previous))
		fit := here && w.isAlive(n, now) && !w.isObserveOnly(n) && f.HoldReason == "" && f.Errant.IsZero() && !f.Server.Replica.HasSuspendedApplier()
		return n == primary || !fit || w.isRejoining(n) || f.Server.Empty && w.clusterHasData()
	})
}

// hasReplacementAckReplicaAtSite reports whether a replica at the primary's site could acknowledge
// commits in place of the given node.
func (w World) hasReplacementAckReplicaAtSite(leaving cluster.NodeName, now cluster.Instant) bool {
	return !w.Settings.IsStrictAcrossSites() && slices.ContainsFunc(w.Settings.NonCascadingDataNodes(), func(n cluster.NodeName) bool {
		return n != leaving && w.Settings.IsAtPrimarySite(w.Record.Primary, n) && w.isHealthyReplica(n, now)
	})
}

// doesSiteAllowJoiningAckSet reports whether the site of replica n allows it to enter the ack set
// (the semi-sync replicas). If a commit needs k acknowledgements, at most k-1 members may be at the
// primary's site. That limit does not apply while the members at other sites are unavailable.
func (w World) doesSiteAllowJoiningAckSet(n cluster.NodeName) bool {
	members := w.Record.CurrentAckQuorum().Members
	return !w.Settings.IsAtPrimarySite(w.Record.Primary, n) || w.RemoteAcks.Unavailable ||
		slices.Contains(w.Settings.SelectAckSet(w.Record.Primary, append(slices.Clone(members), n)), n)
}

// isExcludedFromAckSetByStrictMode reports whether the setting durability.across_sites: strict
// keeps replica n out of the ack set. It does so if, with n as a member, a commit could complete
// without an acknowledgement from another site.
func (w World) isExcludedFromAckSetByStrictMode(n cluster.NodeName) bool {
	q := w.Record.CurrentAckQuorum()
	q.Members = append(slices.Clone(q.Members), n)
	return slices.Contains(w.Settings.LocalAckMembersForbiddenByStrictMode(q), n)
}

package decide

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// maxJoinLag is the maximum number of transactions that a replica may lack when it enters the ack
// set (the replicas that acknowledge commits). Safety does not depend on this limit. A lagging
// member only makes the catch-up after an election longer.
const maxJoinLag = 1000

// updateAckSet adds replicas to the ack set and removes replicas from it. The ack set contains the
// replicas whose semi-sync acknowledgements count. Only the primary's agent changes the set,
// because only the primary's firewall rules can block replication to a replica. Safety depends on
// the order of the steps; see docs/dev/design.md, "The ack set".
func updateAckSet(w World, now cluster.Instant) Outcome {
	r := w.Record
	q := r.CurrentAckQuorum()
	if w.Self != r.Primary || w.Settings.Durability != cluster.Lossless || w.fact(w.Self).ServingEpoch != r.Epoch {
		return Outcome{}
	}
	if out := shrinkAckSet(w, q); out.Next != nil {
		return out
	}
	if out := recordAckMemberReboot(w, q, now); out.Next != nil {
		return out
	}
	return growAckSet(w, q, now)
}

// withCurrentBootIDs returns a copy of the map before, updated with the current boot ID of each
// given member's host. A member whose boot ID is unknown is left unchanged.
func (w World) withCurrentBootIDs(before map[cluster.NodeName]string, members ...cluster.NodeName) map[cluster.NodeName]string {
	known := maps.Clone(before)
	for _, m := range members {
		if start := w.fact(m).Server.Incarnation; start != "" {
			if known == nil {
				known = make(map[cluster.NodeName]string)
			}
			known[m] = cluster.BootIDOf(start)
		}
	}
	return known
}

// recordAckMemberReboot records the new boot ID of an ack set member's host, once the member again
// has every transaction that was acknowledged before the reboot.
func recordAckMemberReboot(w World, q cluster.AckQuorum, now cluster.Instant) Outcome {
	for _, m := range q.Members {
		s := w.fact(m).Server
		if q.BootIDs[m] == "" || s.Incarnation == "" || cluster.BootIDOf(s.Incarnation) == q.BootIDs[m] ||
			!w.isHealthyReplica(m, now) || !s.Replica.SemiSync || !w.hasReachedCheckpoint(m) {
			continue
		}
		next := w.Record
		next.Quorums = slices.Clone(w.Record.Quorums)
		next.Quorums[len(next.Quorums)-1].BootIDs = w.withCurrentBootIDs(q.BootIDs, m)
		return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.AckSetJoined,
			fmt.Sprintf("%s has recovered all transactions that it may have lost in the reboot", m))
	}
	return Outcome{}
}

// shrinkAckSet removes the ack set members whose replication the primary's firewall rules block. It
// removes them only when the remaining members have every transaction that was acknowledged before
// the blocking began.
func shrinkAckSet(w World, q cluster.AckQuorum) Outcome {
	own := w.fact(w.Self)
	cut := slices.DeleteFunc(slices.Clone(q.Members),
		func(m cluster.NodeName) bool { return !slices.Contains(own.CutReplicas, m) })
	if len(cut) == 0 || own.CutPosition.IsZero() {
		return Outcome{} // nothing to remove yet; if CutPosition is unknown, package reconcile repeats the block
	}
	rest, may := q.MembersAfterRemoval(cut, own.CutPosition, func(m cluster.NodeName) gtid.Set { return w.fact(m).Server.Transactions() })
	if len(rest) == 0 && w.Settings.MustKeepLastAckMembers(q) {
		return Outcome{}
	}
	if !may {
		return noChange(cluster.AckSetLeft, fmt.Sprintf("%s stays a semi-sync replica until %s has the transactions that it acknowledged",
			formatNames(cut), formatNames(rest)))
	}
	next := w.Record
	next.Quorums = slices.Clone(w.Record.Quorums)
	q.Members = rest
	next.Quorums[len(next.Quorums)-1] = q
	acknowledge := "acknowledge"
	if len(rest) < 2 {
		acknowledge += "s"
	}
	detail := fmt.Sprintf("%s stopped acknowledging; %s %s from now on", formatNames(cut), formatNames(rest), acknowledge)
	near := func(m cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Self, m) }
	if !slices.ContainsFunc(cut, func(m cluster.NodeName) bool { return !near(m) }) && !slices.ContainsFunc(rest, near) {
		detail = fmt.Sprintf("%s, at the same site as %s, left the ack set; %s acknowledge from another site",
			formatNames(cut), w.Self, formatNames(rest))
	}
	if len(rest) == 0 {
		detail = fmt.Sprintf("%s stopped acknowledging and the ack set is empty: only %s's data may be elected", formatNames(cut), w.Self)
	}
	return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.AckSetLeft, detail)
}

// growAckSet adds a replica to the ack set (the replicas whose acknowledgements count) once the
// replica has caught up.
//
// If the set has members, the replica is first added to the cluster record, and starts to
// acknowledge afterwards. The reason is that the record must name every replica whose
// acknowledgements the server counts. If the set has fewer members than a commit needs
// acknowledgements (k), the new replica's vote alone would satisfy an election. So that replica
// must first have all earlier transactions.
//
// If the set is empty, no election relies on acknowledgements. The replica then first starts to
// acknowledge (Record.Joining). It enters the set once it has everything that was committed before
// commits began to wait for it. If Baton gives up on a joining replica, that replica may still
// acknowledge, so Baton first blocks its replication.
//
// Replicas at the primary's site are considered last, and are usually not added (see
// doesSiteAllowJoiningAckSet). The exception is a replica that can get its own lost transactions back
// only as a semi-sync replica. It is a member until it has those transactions (see
// RemoteSiteAckTracker.RemovableLocalAckMembers). With durability.across_sites: strict, that replica
// gets them from another replica instead.
func growAckSet(w World, q cluster.AckQuorum, now cluster.Instant) Outcome {
	own := w.fact(w.Self)
	if j := w.Record.Joining; j != "" {
		f := w.fact(j)
		switch {
		case slices.Contains(own.CutReplicas, j):
			next := w.Record
			next.Joining = ""
			return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.AckSetLeft,
				fmt.Sprintf("replication to %s was blocked before it joined the ack set", j))
		case !w.isHealthyReplica(j, now), w.isExcludedFromAckSetByStrictMode(j):
		case own.Server.SemiSyncSource.Enabled && f.Server.Replica.SemiSync && w.hasReachedCheckpoint(j):
			return addAckMember(w, q, j)
		}
		return Outcome{}
	}

	for _, n := range w.dataNodesRemoteFirst() {
		if n == w.Self || slices.Contains(q.Members, n) || slices.Contains(own.CutReplicas, n) || w.isRejoining(n) {
			continue // no election may rely on a node whose data will be replaced
		}
		if !w.isAgentConfirmedAlive(n, now) || w.Record.IsBeingReplaced(n) || w.lacksSemiSync(w.Self, n) {
			continue
		}
		if w.isExcludedFromAckSetByStrictMode(n) {
			continue
		}
		if len(q.Members) > 0 && w.mustRefetchOwnLostTransactions(n, now) {
			return addAckMember(w, q, n)
		}
		if len(q.Members) == 0 && w.Settings.WaitsOnEmptyAckSet() && w.mustRefetchOwnLostTransactions(n, now) {
			return startAddingToAckSet(w, n) // commits are blocked, and only semi-sync lets this replica get its lost transactions
		}
		if !w.isHealthyReplica(n, now) || w.Settings.IsCascading(n) || len(q.Members) > 0 && !w.doesSiteAllowJoiningAckSet(n) {
			continue
		}
		if w.countUnreceivedTransactions(n) > maxJoinLag || w.shouldStayOutOfAckSet(n, now) {
			continue
		}
		if 0 < len(q.Members) && len(q.Members) < q.K && !w.hasReachedCheckpoint(n) {
			continue
		}
		if len(q.Members) > 0 {
			return addAckMember(w, q, n)
		}
		cannotCatchUp := w.hasBlockedReceiver(n) && w.countUnreceivedTransactions(n) > 0
		if (w.JoinBackoff.isBackingOff(n, now) || own.Server.SemiSyncSource.Stuck || cannotCatchUp) && !w.Settings.WaitsOnEmptyAckSet() {
			continue // a joining replica would keep the commits waiting
		}
		return startAddingToAckSet(w, n)
	}

	return Outcome{}
}

// lacksSemiSync reports whether a missing plugin or binary log keeps the replica from acknowledging the primary's commits.
func (w World) lacksSemiSync(primary, replica cluster.NodeName) bool {
	source := w.fact(primary).Server
	return source.LacksSemiSyncSource || source.HasStoppedBinlog || w.fact(replica).Server.LacksSemiSyncReplica
}

func startAddingToAckSet(w World, n cluster.NodeName) Outcome {
	next := w.Record
	next.Joining = n
	return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.AckSetJoining, fmt.Sprintf("%s is joining the ack set", n))
}

func addAckMember(w World, q cluster.AckQuorum, n cluster.NodeName) Outcome {
	next := w.Record
	next.Joining = ""
	next.Quorums = slices.Clone(w.Record.Quorums)
	if len(q.Members) == 0 {
		q.K = w.Settings.Acks // K is 0 if the epoch started in asynchronous mode
	}
	q.Members = append(slices.Clone(q.Members), n)
	slices.Sort(q.Members)
	q.BootIDs = w.withCurrentBootIDs(q.BootIDs, n)
	next.Quorums[len(next.Quorums)-1] = q
	return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.AckSetJoined,
		fmt.Sprintf("%s joined the ack set", n))
}

// isHealthyReplica reports whether n replicates from the current primary, directly or as a
// cascading replica, and whether an election could rely on n. A node in observe mode does not
// qualify, because it would neither vote nor promote its server. A delayed replica does not
// qualify, because an election would have to wait until it has applied the transactions that it
// acknowledged. In a service cluster, it is enough that the service runs on n.
func (w World) isHealthyReplica(n cluster.NodeName, now cluster.Instant) bool {
	if w.Settings.Service {
		return w.isAlive(n, now) && !w.isObserveOnly(n)
	}
	return w.isReceivingReplica(n, now) && w.fact(n).Server.Replica.Applier
}

// isReceivingReplica is like isHealthyReplica for a database server, but ignores the applier.
func (w World) isReceivingReplica(n cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(n)
	rep := f.Server.Replica
	return w.isAlive(n, now) && !w.isObserveOnly(n) && f.Epoch == w.Record.Epoch &&
		w.Settings.IsValidSource(n, rep.Source, w.Record.Primary) && rep.Receiver && rep.Delay == 0 &&
		f.HoldReason == "" && f.Errant.IsZero()
}

// mustRefetchOwnLostTransactions reports whether n is ready to replicate but has lost transactions
// that originated on its own server. The server can receive those transactions again only as a
// semi-sync replica (see cluster.ServerFact.LostOwnTransactions).
func (w World) mustRefetchOwnLostTransactions(n cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(n)
	lost := f.Server.LostOwnTransactions(w.fact(w.Record.Primary).Server.Executed)
	rep := f.Server.Replica
	return w.isAlive(n, now) && !w.isObserveOnly(n) && f.Epoch == w.Record.Epoch && f.Server.ReadOnly && f.HoldReason == "" &&
		f.Errant.IsZero() && !lost.IsZero() && !rep.StoppedByOperator &&
		!(rep.Source == w.Record.Primary && rep.Started)
}

// joinStallTimeout is how long commits may wait for the acknowledgement of a replica that is still
// joining the ack set.
const joinStallTimeout = 500 * time.Millisecond

// TrackMissingAcks returns the time at which each ack set member stopped acknowledging commits. It
// omits members that still acknowledge. previous is the result of the last call, which the agent
// keeps. Package reconcile blocks replication to members that exceed the timeout.
//
// A replica that is still joining the set counts as not acknowledging whenever commits stall,
// whatever it reports, because dropping that replica loses nothing. A member whose server is known
// to be down times out immediately if commits would wait for it. So does a member that is being
// replaced, and one in maintenance unless its agent may be reconnecting it. All members time out
// once commits are overdue.
//
// A server that refuses its agent's login is assumed to keep its last configuration. If the
// primary's server refuses the login, no member is blocked, because the primary's GTID position
// could not be read afterwards. If a member's server refuses the login, that member times out only
// while other members acknowledge or commits are stuck.
func TrackMissingAcks(previous map[cluster.NodeName]cluster.Instant, w World,
	now cluster.Instant) map[cluster.NodeName]cluster.Instant {
	missing := make(map[cluster.NodeName]cluster.Instant)
	timedOutAt := now.Add(-w.Settings.AckLeaveTimeout)
	members := w.Record.CurrentAckQuorum().Members
	switch own := w.fact(w.Self); {
	case w.Self != w.Record.Primary, own.Server.LoginError != "", own.Server.BusyReason != "":
		return missing
	case own.ServingEpoch != w.Record.Epoch:
		return w.missingAcksAcrossEpochs(previous)
	}
	watched := slices.Clone(members)
	if w.Record.Joining != "" {
		watched = append(watched, w.Record.Joining)
	}
	for _, m := range watched {
		if w.areCommitsOverdue(now) || w.Record.IsBeingReplaced(m) || w.lacksSemiSync(w.Self, m) {
			missing[m] = timedOutAt
			continue
		}
		if !(m == w.Record.Joining && (w.isJoiningReplicaBlockingCommits() || w.isExcludedFromAckSetByStrictMode(m))) && w.mayStayInAckSet(m, now) && w.fact(m).Server.Replica.SemiSync &&
			w.isAckMemberReporting(m, now) && !w.isReplicationStalled(m) &&
			!w.mustLeaveAckSetAsCascadingReplica(m) {
			continue
		}
		if m != w.Record.Joining && w.isPreparingToChangeSource(m, now) {
			continue
		}
		if w.Record.Phase == cluster.PhaseHandoff && w.fact(m).Server.Replica.Source == w.Record.Candidate {
			continue // it was repointed on purpose, and gets the whole timeout to return after a rollback
		}
		missing[m] = w.estimateStartOfMissingAcks(m, now)
		if since, ok := previous[m]; ok {
			missing[m] = since
		}
		if m == w.Record.Joining && w.isJoiningReplicaBlockingCommits() && now.Sub(missing[m]) >= joinStallTimeout {
			missing[m] = min(missing[m], timedOutAt)
		}
		if w.hasUnfitDisk(m) && w.hasEnoughBetterAckMembers(m, maxReplacementLag, now) {
			missing[m] = min(missing[m], timedOutAt) // waiting gains nothing, and a failover would need its promise
		}
	}

	acking := slices.DeleteFunc(slices.Clone(members), func(m cluster.NodeName) bool { _, is := missing[m]; return is })
	if len(acking) < w.Record.CurrentAckQuorum().K {
		for m := range missing {
			if w.isAckMemberDown(m) || w.Record.MaintenanceOf(m) != nil && !w.mayBeReconnecting(m) {
				missing[m] = min(missing[m], timedOutAt)
			}
		}
	}
	if len(acking) == 0 && !w.fact(w.Self).Server.SemiSyncSource.Stuck {
		for _, m := range members {
			if w.fact(m).Server.LoginError != "" && w.isFactFresh(m, now, w.maxFactAge()) {
				delete(missing, m)
			}
		}
	}
	return missing
}

// mayBeReconnecting reports whether the agent of m may have stopped the receiver itself, for a
// promotion or to enable semi-sync, or has not reported since.
func (w World) mayBeReconnecting(m cluster.NodeName) bool {
	return w.Record.Phase == cluster.PhasePromoting || w.Record.Joining == m || w.fact(m).RecordRev < w.RecordRev
}

// missingAcksAcrossEpochs returns the timeouts that continue while the primary takes the lease of a new
// epoch. The same commits keep waiting when a switchover begins or is rolled back.
func (w World) missingAcksAcrossEpochs(previous map[cluster.NodeName]cluster.Instant) map[cluster.NodeName]cluster.Instant {
	missing := make(map[cluster.NodeName]cluster.Instant)
	for _, m := range w.Record.CurrentAckQuorum().Members {
		if since, ok := previous[m]; ok && w.CommitsWaitSince != 0 {
			missing[m] = since
		}
	}
	return missing
}

func (w World) isAckMemberReporting(m cluster.NodeName, now cluster.Instant) bool {
	return w.isFactFresh(m, now, w.Settings.HeartbeatInterval+w.Settings.AckLeaveTimeout/2)
}

// estimateStartOfMissingAcks returns when the timeout of m starts, whose failure is detected at now.
// The time of the detection counts as far as commits have waited during it.
func (w World) estimateStartOfMissingAcks(m cluster.NodeName, now cluster.Instant) cluster.Instant {
	switch s := w.fact(m).Server; {
	case w.CommitsWaitSince == 0, m == w.Record.Joining:
	case !w.isAckMemberReporting(m, now):
		return max(w.CommitsWaitSince, w.Facts[m].At, w.StoreRecoveredAt)
	case s.State == cluster.ServerHung:
		return max(w.CommitsWaitSince, now.Add(-w.Settings.HangTimeout))
	case s.Replica.IsStalled, s.Replica.Receiver && !s.Replica.Receiving: // a replica reports these after more than three polls
		return max(w.CommitsWaitSince, now.Add(-3*w.Settings.PollInterval()))
	}
	return now
}

// isReplicationStalled reports whether commits on the primary are stuck, and replica m makes no
// progress towards acknowledging them, whatever the cause. The primary's search of its binary log for
// a replica's position counts as progress.
func (w World) isReplicationStalled(m cluster.NodeName) bool {
	own, replica := w.fact(w.Self).Server, w.fact(m).Server
	switch {
	case !own.SemiSyncSource.Stuck, own.ScanningBinlog:
		return false
	case replica.Replica.Receiving && replica.HasStuckCommitsOf(own):
		return w.areAcksLost() // otherwise the commits wait for another replica
	}
	return !replica.IsReceivingStuckCommitsOf(own)
}

// areAcksLost reports whether enough members have received the stuck commits to complete them.
func (w World) areAcksLost() bool {
	own, count := w.fact(w.Self).Server, 0
	for _, m := range w.Record.CurrentAckQuorum().Members {
		if s := w.fact(m).Server; s.Replica.SemiSync && s.HasStuckCommitsOf(own) {
			count++
		}
	}
	return count >= max(own.SemiSyncSource.WaitCount, 1)
}

// isPreparingToChangeSource reports whether replica m is making progress in a long transaction that
// it must finish or roll back before it can replicate from this primary. The result is false if the
// transaction is expected to need longer than timing.handoff, unless the settings require commits
// to wait for a replica (durability.alone).
func (w World) isPreparingToChangeSource(m cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(m)
	rep := f.Server.Replica
	if w.Record.Paused != nil || w.Record.MaintenanceOf(m) != nil {
		return false // during a pause or maintenance, the agent does not change replication
	}
	if left, known := rep.Backlog.Current.SecondsLeft(); known && !w.Settings.WaitsOnEmptyAckSet() &&
		left > w.Settings.HandoffTimeout.Seconds() {
		return false
	}
	return w.isAlive(m, now) && w.isAckMemberReporting(m, now) && !w.isObserveOnly(m) &&
		f.Epoch == w.Record.Epoch && f.HoldReason == "" && f.Errant.IsZero() && !rep.IsDelayedOrBroken() &&
		(rep.Source != w.Record.Primary || !rep.Started) && rep.Backlog.Current.IsProgressing()
}

// TimedOutAckMembers returns the ack set members that have not acknowledged for at least
// Settings.AckLeaveTimeout, sorted.
func TimedOutAckMembers(missingSince map[cluster.NodeName]cluster.Instant, s cluster.Settings,
	now cluster.Instant) []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range slices.Sorted(maps.Keys(missingSince)) {
		if now.Sub(missingSince[n]) >= s.AckLeaveTimeout {
			names = append(names, n)
		}
	}
	return names
}

package decide

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// joinLag is how many transactions a replica may lack when it enters the ack
// set. It is no matter of safety: a member that is behind only makes an
// election's catch-up longer.
const joinLag = 1000

// acks keeps the ack set: the replicas whose acknowledgement counts. Only the
// primary's own node decides about it, for only its gate can cut a replica off.
// The order of the steps is the safety of it: docs/dev/design.md, The ack set.
func acks(w World, now cluster.Instant) Outcome {
	r := w.Record
	q := r.CurrentAckQuorum()
	if w.Self != r.Primary || w.Settings.Durability != cluster.Lossless || w.fact(w.Self).ServingEpoch != r.Epoch {
		return Outcome{}
	}
	if out := removeAck(w, q); out.Next != nil {
		return out
	}
	if out := booted(w, q, now); out.Next != nil {
		return out
	}
	return addAck(w, q, now)
}

// boots returns those of before with the present ones of these members' hosts, as far as
// they are known.
func (w World) boots(before map[cluster.NodeName]string, members ...cluster.NodeName) map[cluster.NodeName]string {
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

// booted notes the new boot of a member's host, once the member has everything again that
// was acknowledged before.
func booted(w World, q cluster.AckQuorum, now cluster.Instant) Outcome {
	for _, m := range q.Members {
		s := w.fact(m).Server
		if q.BootIDs[m] == "" || s.Incarnation == "" || cluster.BootIDOf(s.Incarnation) == q.BootIDs[m] ||
			!w.follows(m, now) || !s.Replica.SemiSync || !w.holdsCheckpoint(m) {
			continue
		}
		next := w.Record
		next.Quorums = slices.Clone(w.Record.Quorums)
		next.Quorums[len(next.Quorums)-1].BootIDs = w.boots(q.BootIDs, m)
		return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.AckJoined,
			fmt.Sprintf("%s has everything again that its host's restart may have cost", m))
	}
	return Outcome{}
}

// removeAck shrinks the set by those whose replication is cut at the gate, once
// the remaining ones hold everything that was acknowledged until the cut.
func removeAck(w World, q cluster.AckQuorum) Outcome {
	own := w.fact(w.Self)
	cut := slices.DeleteFunc(slices.Clone(q.Members),
		func(m cluster.NodeName) bool { return !slices.Contains(own.CutReplicas, m) })
	if len(cut) == 0 || own.CutPosition.IsZero() {
		return Outcome{} // the position of the cut is not known: reconcile cuts anew
	}
	rest, may := q.WithoutMembers(cut, own.CutPosition, func(m cluster.NodeName) gtid.Set { return w.fact(m).Server.Transactions() })
	if len(rest) == 0 && w.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait {
		return Outcome{}
	}
	if !may {
		return stay(cluster.AckLeft, fmt.Sprintf("%s cannot leave the ack set before %s holds what it acknowledged",
			list(cut), list(rest)))
	}
	next := w.Record
	next.Quorums = slices.Clone(w.Record.Quorums)
	q.Members = rest
	next.Quorums[len(next.Quorums)-1] = q
	acknowledge := "acknowledge"
	if len(rest) < 2 {
		acknowledge += "s"
	}
	detail := fmt.Sprintf("%s fell silent; %s %s from now on", list(cut), list(rest), acknowledge)
	near := func(m cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Self, m) }
	if !slices.ContainsFunc(cut, func(m cluster.NodeName) bool { return !near(m) }) && !slices.ContainsFunc(rest, near) {
		detail = fmt.Sprintf("%s, next to %s, no longer acknowledge; %s do, which are elsewhere",
			list(cut), w.Self, list(rest))
	}
	if len(rest) == 0 {
		detail = fmt.Sprintf("%s fell silent; nobody acknowledges any more: only %s's data may be elected", list(cut), w.Self)
	}
	return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.AckLeft, detail)
}

// addAck grows the set by a replica that has caught up.
//
// While others acknowledge, it enters the record first and acknowledges then:
// an acknowledgement that counts on the server must count in the record. While
// the set is empty nobody's acknowledgement is counted on, so it is told to
// acknowledge first (Joining) and enters the set once it holds everything that
// was committed before commits began to wait for it. While there are fewer than
// k, its promise alone would satisfy an election: it must hold everything too.
// One that is let go before it joined may acknowledge still: it is cut first.
//
// Those of the primary's own site come after the others, and mostly not at all
// (mayAcknowledge). Who must acknowledge to follow enters all the same, until it
// has back what it lost (Afar.Spare).
func addAck(w World, q cluster.AckQuorum, now cluster.Instant) Outcome {
	own := w.fact(w.Self)
	if j := w.Record.Joining; j != "" {
		f := w.fact(j)
		switch {
		case slices.Contains(own.CutReplicas, j):
			next := w.Record
			next.Joining = ""
			return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.AckLeft,
				fmt.Sprintf("%s left before it had joined", j))
		case !w.follows(j, now):
		case own.Server.SemiSyncSource.Enabled && f.Server.Replica.SemiSync && w.holdsCheckpoint(j):
			return withMember(w, q, j)
		}
		return Outcome{}
	}

	for _, n := range w.farthestFirst() {
		if n == w.Self || slices.Contains(q.Members, n) || slices.Contains(own.CutReplicas, n) || w.rejoins(n) {
			continue // one that is to get other data must be missed by nobody
		}
		if !w.heard(n, now) {
			continue
		}
		if len(q.Members) > 0 && w.returns(n, now) {
			return withMember(w, q, n)
		}
		if len(q.Members) == 0 && w.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait && w.returns(n, now) {
			return joining(w, n) // commits wait although nobody acknowledges: it could not follow otherwise
		}
		if !w.follows(n, now) || len(q.Members) > 0 && !w.mayAcknowledge(n) {
			continue
		}
		if w.unreceived(n) > joinLag {
			continue
		}
		if 0 < len(q.Members) && len(q.Members) < q.K && !w.holdsCheckpoint(n) {
			continue
		}
		if len(q.Members) > 0 {
			return withMember(w, q, n)
		}
		if w.Joins.pauses(n, now) && w.Settings.OnEmptyAckSet != cluster.EmptyAckSetWait {
			continue
		}
		return joining(w, n)
	}

	return Outcome{}
}

func joining(w World, n cluster.NodeName) Outcome {
	next := w.Record
	next.Joining = n
	return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.AckJoining, fmt.Sprintf("%s is to acknowledge", n))
}

func withMember(w World, q cluster.AckQuorum, n cluster.NodeName) Outcome {
	next := w.Record
	next.Joining = ""
	next.Quorums = slices.Clone(w.Record.Quorums)
	if len(q.Members) == 0 {
		q.K = w.Settings.Acks // it may have begun as an asynchronous term
	}
	q.Members = append(slices.Clone(q.Members), n)
	slices.Sort(q.Members)
	q.BootIDs = w.boots(q.BootIDs, n)
	next.Quorums[len(next.Quorums)-1] = q
	return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.AckJoined,
		fmt.Sprintf("%s acknowledges from now on", n))
}

// follows reports that n replicates from this primary and may be counted on. An
// agent that only observes would neither promise nor promote, and a replica that
// applies late has what it acknowledges only for whom can wait.
func (w World) follows(n cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(n)
	rep := f.Server.Replica
	return w.alive(n, now) && !w.observes(n) && f.Epoch == w.Record.Epoch && rep.Source == w.Record.Primary &&
		rep.Receiver && rep.Applier && rep.Delay == 0 &&
		f.HoldReason == "" && f.Errant.IsZero()
}

// returns reports that n is ready to follow and must acknowledge in order to:
// it lost transactions that it once wrote itself (cluster.OwnLost).
func (w World) returns(n cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(n)
	lost := f.Server.MissingOwnTransactions(w.fact(w.Record.Primary).Server.Executed)
	rep := f.Server.Replica
	return w.alive(n, now) && !w.observes(n) && f.Epoch == w.Record.Epoch && f.Server.ReadOnly && f.HoldReason == "" &&
		f.Errant.IsZero() && !lost.IsZero() &&
		!(rep.Source == w.Record.Primary && rep.Started)
}

// joinPatience is how long commits may stand still for a replica that is only joining.
const joinPatience = 500 * time.Millisecond

// TrackAcks returns since when each member of the ack set has not been
// acknowledging, given the answer of the look before. The agent carries it from
// look to look; package reconcile cuts off who is silent for too long. Whoever is
// only joining counts as silent for as long as commits stand still, whatever it says:
// nothing is lost without it. Of one whose server is known to be down, nothing is to be
// expected: where commits would wait for it, it counts as silent for long.
//
// A server that turns its agent away goes on as it was told, as far as anybody knows. If it
// is the primary's, nobody is cut off: the position of the cut could not be read. If it is a
// member's, others are waited for instead; where there are none, it stays.
func TrackAcks(before map[cluster.NodeName]cluster.Instant, w World,
	now cluster.Instant) map[cluster.NodeName]cluster.Instant {
	silent := make(map[cluster.NodeName]cluster.Instant)
	long := now.Add(-w.Settings.AckLeaveTimeout)
	if own := w.fact(w.Self); w.Self != w.Record.Primary || own.ServingEpoch != w.Record.Epoch ||
		own.Server.LoginError != "" || own.Server.BusyReason != "" {
		return silent
	}
	members := w.Record.CurrentAckQuorum().Members
	watched := slices.Clone(members)
	if w.Record.Joining != "" {
		watched = append(watched, w.Record.Joining)
	}
	for _, m := range watched {
		if !(m == w.Record.Joining && w.heldUp()) && w.follows(m, now) && w.fact(m).Server.Replica.SemiSync &&
			w.fresh(m, now, w.Settings.HeartbeatInterval+w.Settings.AckLeaveTimeout/2) && !w.hearsNothing(m) {
			continue
		}
		if m != w.Record.Joining && w.isRepointing(m, now) {
			continue
		}
		silent[m] = now
		if since, ok := before[m]; ok {
			silent[m] = since
		}
		if m == w.Record.Joining && w.heldUp() && now.Sub(silent[m]) >= joinPatience {
			silent[m] = min(silent[m], long)
		}
	}

	heard := slices.DeleteFunc(slices.Clone(members), func(m cluster.NodeName) bool { _, is := silent[m]; return is })
	if len(heard) < w.Record.CurrentAckQuorum().K {
		for m := range silent {
			if w.leaves(m) {
				silent[m] = min(silent[m], long)
			}
		}
	}
	if len(heard) == 0 {
		for _, m := range members {
			if w.fact(m).Server.LoginError != "" && w.fresh(m, now, w.staleAfter()) {
				delete(silent, m)
			}
		}
	}
	return silent
}

// hearsNothing reports that commits wait although m is connected: nothing comes in there, not
// even a heartbeat. The primary answers, does not send, and is not searching its binary log.
func (w World) hearsNothing(m cluster.NodeName) bool {
	own := w.fact(w.Self).Server
	return own.SemiSyncSource.Stuck && !own.ScanningBinlog && !w.fact(m).Server.Replica.Receiving
}

// isRepointing reports that m must finish or roll back one long transaction before it can replicate
// from this primary, and is making progress in it. Commits that need not wait for a replica
// (durability.alone) wait for that only if it is not expected to exceed timing.handoff.
func (w World) isRepointing(m cluster.NodeName, now cluster.Instant) bool {
	f := w.fact(m)
	rep := f.Server.Replica
	if w.Record.Paused != nil || w.Record.MaintenanceOf(m) != nil {
		return false // its agent leaves replication as it is
	}
	if left, known := rep.Backlog.Current.SecondsLeft(); known && w.Settings.OnEmptyAckSet == cluster.EmptyAckSetContinue &&
		left > w.Settings.HandoffTimeout.Seconds() {
		return false
	}
	return w.alive(m, now) && w.fresh(m, now, w.Settings.HeartbeatInterval+w.Settings.AckLeaveTimeout/2) && !w.observes(m) &&
		f.Epoch == w.Record.Epoch && f.HoldReason == "" && f.Errant.IsZero() && !rep.IsDelayedOrBroken() &&
		(rep.Source != w.Record.Primary || !rep.Started) && rep.Backlog.Current.IsProgressing()
}

// AckSilent returns the members that have not acknowledged for longer than the
// limit, sorted.
func AckSilent(silent map[cluster.NodeName]cluster.Instant, s cluster.Settings,
	now cluster.Instant) []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range slices.Sorted(maps.Keys(silent)) {
		if now.Sub(silent[n]) >= s.AckLeaveTimeout {
			names = append(names, n)
		}
	}
	return names
}

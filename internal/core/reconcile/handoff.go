package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// What a planned switch does before the role moves, while the old primary P
// still has it (phase handoff). Everything that can be done while P takes
// writes is done then: clients wait only from the moment at which P turns
// read-only.

// handOver is P's part: once the candidate gets on with applying and the other replicas follow the candidate, drain,
// stop all writing, say what the final position is. From then on clients wait at the
// gate, and the addresses stay, until the candidate serves.
func handOver(in Input, plan *Plan) {
	r := in.Record
	if d := in.Own.FinalPosition; d != nil && d.Epoch == r.Epoch {
		plan.Waits = fmt.Sprintf("%s has to apply %s", r.Candidate, d.At)
		return
	}

	// It may be kept from applying by a lock, a long statement or an error, and clients would
	// wait for it in vain.
	if left := in.Begun.Subtract(in.peer(r.Candidate).Server.Executed); in.Unread || !left.IsZero() {
		if !in.Own.Server.ReadOnly {
			plan.Waits = fmt.Sprintf("%s has to apply %s first", r.Candidate, left)
			return // the next reading, or the next fact, wakes this node
		}
	}

	// It is worth a wait, and no more than that: who has not moved by then is
	// moved once the candidate serves. A drain that has begun goes on.
	if until := in.PhaseAt.Add(min(in.Settings.GracePeriod(), in.Settings.HandoffTimeout/4)); in.Now < until && !in.Own.Server.ReadOnly {
		if names := notMoved(in); len(names) > 0 {
			plan.Waits = fmt.Sprintf("%s move to %s first", strings.Join(names, ", "), r.Candidate)
			plan.wake(until)
			return
		}
	}

	plan.add(LaneServer, drainStep(in))
}

// notMoved are the replicas of this primary that are to follow the candidate
// before it takes over, and do not receive from it yet.
func notMoved(in Input) []string {
	var names []string
	for _, n := range in.Settings.DataNodes() {
		f, known := in.Peers[n]
		if n == in.Self || !known || !movesAhead(in, n, f) {
			continue
		}
		if rep := f.Server.Replica; rep.Source != in.Record.Candidate || !rep.Receiver {
			names = append(names, string(n))
		}
	}
	return names
}

// movesAhead reports whether n, of which f is known, is to follow the candidate
// during the handoff. The candidate's log has what n still lacks of the old
// primary, and n acknowledges to the new one from its first commit on.
//
// It must not cost an acknowledgement that commits wait for now: with k = 1 that of one
// is enough (waitsFor), if it does acknowledge. An election in this term needs as many
// promises as before, so what it finds is no less.
func movesAhead(in Input, n cluster.NodeName, f cluster.Fact) bool {
	r := in.Record
	q := r.CurrentAckQuorum()
	if n == r.Candidate || r.Candidate == "" || f.Server.State != cluster.ServerUp || f.HoldReason != "" ||
		f.Mode == cluster.ModeObserve || f.Server.Replica.Delay > 0 {
		return false
	}
	stays := waitsFor(in)
	if s := in.peer(stays).Server.Replica; q.K > 1 || in.peer(r.Primary).Server.SemiSyncSource.WaitCount > 1 ||
		slices.Contains(q.Members, n) && !(stays != "" && stays != n && s.SemiSync && s.Receiver) {
		return false
	}
	if !f.Server.MissingOwnTransactions(r.Required.Union(in.peer(r.Primary).Server.Transactions())).IsZero() {
		// It once wrote what it has lost, gets that back only from whom it
		// acknowledges to, and is doing so: moved, it might skip it for ever.
		return false
	}
	return f.Server.Replica.Source == r.Primary || f.Server.Replica.Source == r.Candidate
}

// waitsFor is whose acknowledgement commits wait for while the others move ahead: the
// candidate's, if it counts; where every commit is to be at another site, and the
// candidate is of the primary's own, that of the first member elsewhere. It depends on the
// record alone, so that nobody relies on one that relies on him.
func waitsFor(in Input) cluster.NodeName {
	r := in.Record
	members := r.CurrentAckQuorum().Members
	afar := slices.IndexFunc(members, func(m cluster.NodeName) bool { return !in.Settings.IsAtPrimarySite(r.Primary, m) })
	switch {
	case in.Settings.IsAtPrimarySite(r.Primary, r.Candidate) && afar >= 0:
		return members[afar]
	case slices.Contains(members, r.Candidate):
		return r.Candidate
	}
	return ""
}

// acknowledgesNext reports whether this node is to acknowledge once the candidate is
// primary. Until then the candidate's commits wait for nobody, so it may begin at once.
func acknowledgesNext(in Input) bool {
	if !in.Settings.RequiresRemoteAck() {
		return Acknowledges(in.Record, in.Settings, in.Self)
	}
	able := slices.DeleteFunc(in.Settings.DataNodes(), func(n cluster.NodeName) bool {
		f := in.peer(n)
		return n == in.Record.Candidate || f.Server.State != cluster.ServerUp || f.HoldReason != "" ||
			f.Mode == cluster.ModeObserve || f.Server.Replica.Delay > 0
	})
	return slices.Contains(in.Settings.SelectAckSet(in.Record.Candidate, able), in.Self)
}

// handoffSecondary is the part of the other nodes. The candidate applies P's
// final position; the others move to it.
func handoffSecondary(in Input, plan *Plan) {
	r := in.Record
	if in.Self != r.Candidate {
		moveAhead(in, plan)
		return
	}
	probeEarly(in, plan)
	if in.Host.Done[BeginLog] != r.Epoch {
		plan.add(LaneServer, Step{Kind: BeginLog, Epoch: r.Epoch})
	}
	p, srv := in.Peers[r.Primary], in.Own.Server
	if p.FinalPosition == nil || p.FinalPosition.Epoch != r.Epoch {
		ackAgain(in, plan) // commits that wait keep the old primary from turning read-only
		return
	}
	if !srv.Executed.Contains(p.FinalPosition.At) {
		plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: p.FinalPosition.At})
		return
	}
}

// moveAhead makes this replica follow the candidate: stop receiving, apply what
// was received (changing the source throws the rest away), and wait until the
// candidate has all of that: a source refuses a replica that is ahead of it.
func moveAhead(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	if !movesAhead(in, in.Self, in.Own) || len(in.Host.Blocked) > 0 {
		return
	}
	rep := srv.Replica
	switch {
	case rep.Source == r.Candidate && rep.Started:
	case rep.Started:
		plan.add(LaneServer, Step{Kind: StopReplication})
	case !srv.Executed.Contains(rep.Received):
		plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: rep.Received})
	case !in.Peers[r.Candidate].Server.Executed.Contains(srv.Executed):
		plan.Waits = fmt.Sprintf("%s has not applied %s yet", r.Candidate,
			srv.Executed.Subtract(in.Peers[r.Candidate].Server.Executed))
	default:
		plan.add(LaneServer, Step{Kind: Follow, Epoch: r.Epoch, Node: r.Candidate, On: acknowledgesNext(in)})
	}
}

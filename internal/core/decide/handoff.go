package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// handoff: the primary drains, the candidate catches up with its final
// position. Whatever goes wrong before the candidate holds it leads back to the
// primary with a new epoch: nothing is lost, nothing was moved.
func handoff(w World, now cluster.Instant) Outcome {
	if out, acted := requests(w, now); acted {
		return out
	}
	r := w.Record
	if f, _ := failure(w, now); f.why != cluster.NoReason {
		return endTerm(w, f)
	}
	p, c := w.fact(r.Primary), w.fact(r.Candidate)
	if w.observes(r.Candidate) {
		return rollBack(w, cluster.HandoffAborted, fmt.Sprintf(
			"the agent of %s only observes now (mode: observe)", r.Candidate))
	}
	drained := p.FinalPosition != nil && p.FinalPosition.Epoch == r.Epoch // clients wait
	if drained && c.Server.State == cluster.ServerUp &&
		c.Server.Executed.Contains(p.FinalPosition.At) {
		return takeOver(w, *p.FinalPosition, now)
	}
	deadline := w.PhaseAt.Add(w.Settings.HandoffTimeout)
	if drained {
		deadline = min(deadline, w.movedLast(r.Primary, r.Candidate).Add(w.Settings.GracePeriod()))
	}
	switch {
	case !w.alive(r.Candidate, now):
		return rollBack(w, cluster.HandoffAborted, fmt.Sprintf(
			"%s is not to be heard of any more, or its server is %s", r.Candidate, c.Server.State))
	case c.HoldReason != "" || !c.Errant.IsZero():
		return rollBack(w, cluster.HandoffAborted, fmt.Sprintf("%s diverged: %s", r.Candidate, c.Errant))
	case now >= deadline:
		return rollBack(w, cluster.HandoffTimedOut,
			fmt.Sprintf("not handed over within %s: %s", now.Sub(w.PhaseAt).Round(time.Millisecond), handoffState(p, c, r)))
	}

	return stay(cluster.AwaitingDrain, handoffState(p, c, r)).wake(min(deadline, w.Lease.ExpiresAt(w.Settings)))
}

// movedLast is when one of them got on last.
func (w World) movedLast(a, b cluster.NodeName) cluster.Instant {
	return max(w.Facts[a].MovedAt, w.Facts[b].MovedAt, w.PhaseAt, w.HeardAt)
}

// handoffState says in words how far a handoff has come.
func handoffState(p, c cluster.Fact, r cluster.Record) string {
	if p.FinalPosition == nil || p.FinalPosition.Epoch != r.Epoch {
		progress, _, _ := strings.Cut(p.Progress, "|") // without the position
		return fmt.Sprintf("%s still drains: %s", r.Primary, progress)
	}
	return fmt.Sprintf("%s drained; %s still has to apply %s", r.Primary, r.Candidate,
		p.FinalPosition.At.Subtract(c.Server.Executed))
}

// takeOver makes the candidate primary: it holds everything, and the old
// primary is read-only and alive, so addresses move make-before-break.
func takeOver(w World, final cluster.Position, now cluster.Instant) Outcome {
	r := w.Record
	next := r
	next.Epoch++
	next.Phase = cluster.PhasePromoting
	next.Previous, next.Primary, next.Candidate = r.Primary, r.Candidate, ""
	next.Planned = true
	next.Required, next.Source = final.At, ""
	next.Joining = ""
	var members []cluster.NodeName
	for _, m := range append(slices.Clone(r.CurrentAckQuorum().Members), r.Primary) {
		if m != r.Candidate && !slices.Contains(members, m) {
			members = append(members, m)
		}
	}

	if w.Settings.RequiresRemoteAck() {
		members = w.acknowledging(r.Candidate, now)
	}
	next.Quorums = term(w, next.Epoch, r.Candidate, members)
	next = w.arrived(next)
	return swap(w.over(next, r.Primary), r.Reason, r.Detail).because(cluster.DrainedAndApplied,
		fmt.Sprintf("%s holds everything that %s had", r.Candidate, r.Primary)).guarded(w)
}

// rollBack gives the role back to the primary of a handoff.
func rollBack(w World, why cluster.Reason, detail string) Outcome {
	r := w.Record
	next := r
	next.Epoch++
	next.Phase = cluster.PhasePromoting
	next.Candidate = ""
	next.Previous = r.Primary
	next.Planned = false
	next.Source = ""
	next.Quorums = term(w, next.Epoch, r.Primary, r.CurrentAckQuorum().Members)
	if q := r.CurrentAckQuorum(); q.Primary == r.Primary {
		// It goes on with what it had. If its server has restarted meanwhile it may lack
		// some of that, and has to notice.
		next.Quorums[len(next.Quorums)-1].PrimaryIncarnation = q.PrimaryIncarnation
	}
	return swap(next, why, detail).guarded(w)
}

// term adds the rule of a new term to those that elections still have to
// satisfy: until its marker is acknowledged, old and new.
func term(w World, epoch cluster.Epoch, primary cluster.NodeName, members []cluster.NodeName) []cluster.AckQuorum {
	q := cluster.AckQuorum{Epoch: epoch, Primary: primary, PrimaryIncarnation: w.fact(primary).Server.Incarnation}
	if w.Settings.Durability == cluster.Lossless {
		q.K = w.Settings.Acks
		q.Members = slices.Clone(members)
		slices.Sort(q.Members)
		q.BootIDs = w.boots(nil, q.Members...)
	}
	return append(slices.Clone(w.Record.Quorums), q)
}

// begin returns the record by which the winner of an election begins its term.
func begin(w World, choice candidate.Choice, now cluster.Instant) cluster.Record {
	next := w.Record
	next.Phase = cluster.PhasePromoting
	next.Primary, next.Candidate = choice.Winner, ""
	next.Planned = false
	next.Required, next.Source = choice.Required, choice.Source
	if f := w.fact(choice.Winner); f.Server.Flavor != "mysql" {
		// Whoever had it alone before may never have served.
		gone := next.PrimaryOnly.Subtract(f.Server.Transactions().Union(choice.Required).Named())
		next.PrimaryOnly = next.PrimaryOnly.Subtract(gone).Union(f.Errant).Union(choice.WinnerOnly)
	}
	next.Quorums = term(w, next.Epoch, choice.Winner, w.acknowledging(choice.Winner, now))
	return w.adoptOldHistory(w.arrived(next))
}

// acknowledging are the nodes that make up the ack set of a term that begins:
// those that promised, and living members of the set before. Where the old
// primary's own promise decided the election, theirs are still on the way; left
// out, the new set would be empty, and this primary the only one that could be
// elected until they had joined again. Whoever does not come after all falls
// silent and leaves.
//
// Where commits are to be at another site it depends on the winner's who that is, whoever
// acknowledged before.
func (w World) acknowledging(winner cluster.NodeName, now cluster.Instant) []cluster.NodeName {
	if w.Settings.RequiresRemoteAck() {
		return w.Settings.SelectAckSet(winner, w.ready(winner, now))
	}
	promised, before := w.promised(), w.Record.CurrentAckQuorum().Members
	var members []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		counts := slices.Contains(promised, n) ||
			slices.Contains(before, n) && w.alive(n, now) && w.heard(n, now) && !w.observes(n)
		if counts && n != winner && f.HoldReason == "" && f.Errant.IsZero() && !f.Server.Replica.IsDelayedOrBroken() {
			members = append(members, n)
		}
	}
	return members
}

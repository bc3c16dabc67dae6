package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// electing waits for promises and chooses.
func electing(w World, now cluster.Instant) Outcome {
	if out, acted := requests(w, now); acted {
		return out
	}
	if out, applies := forceWithoutVoters(w, now); applies {
		return out
	}
	promised := w.promised()
	if out := undoToElect(w, promised, now); out.Why != cluster.NoReason {
		return out
	}
	standing := w.standing(promised, now)
	for i, q := range w.quorums() {
		if !q.IsSatisfiedBy(standing) && !w.Record.Force {
			if out := undoHarmless(w, append(slices.Clone(q.Members), q.Primary), promised, now); out.Next != nil {
				return out
			}
			return stay(cluster.AwaitingPromises, awaited(w, w.Record.Quorums[i], standing, now)).wake(now.Add(w.Settings.PollInterval()))
		}
	}

	if len(promised) == 0 {
		return stay(cluster.AwaitingPromises, "no node has promised yet")
	}
	if n, lost := w.lostButHeldElsewhere(promised, now); n != "" && !w.Record.Force {
		return stay(cluster.AwaitingPromises, fmt.Sprintf(
			"%s has lost %s since its term, and %s has received it: it is waited for", w.Record.CurrentAckQuorum().Primary, lost, n)).wake(
			now.Add(w.Settings.PollInterval()))
	}

	if until := w.PhaseAt.Add(w.Settings.PromiseWait); now < until && !w.Record.Force &&
		w.blamelessStillSilent(promised, now) {
		return stay(cluster.AwaitingPromises, fmt.Sprintf(
			"%s lost its lease through no fault of its own and may promise, too", w.Record.Previous)).wake(until)
	}

	if (w.Record.CurrentAckQuorum().K == 0 || w.soleWord(promised)) && !w.Record.Force {
		if until, more := w.morePromises(promised, now); more {
			return stay(cluster.AwaitingPromises, "more nodes may promise").wake(until)
		}
	}

	choice, ok := choose(w, w.Record.Candidate, now)
	wishedUntil := w.PhaseAt.Add(w.Settings.PromoteStallTimeout)
	if !ok && w.Record.Candidate != "" {
		if now < wishedUntil {
			o := stay(cluster.NoEligibleCandidate, passedOver(choice)).wake(wishedUntil)
			o.Choice = &choice
			return o
		}
		choice, ok = choose(w, "", now) // anybody is better than nobody
	}
	if !ok {
		if out := undoHarmless(w, w.Settings.DataNodes(), promised, now); out.Next != nil {
			return out
		}
		o := stay(cluster.NoEligibleCandidate, passedOver(choice))
		o.Choice = &choice
		return o
	}

	if until := w.PhaseAt.Add(w.Settings.GracePeriod()); now < until && !w.Record.Force && w.lastResort(choice.Winner) {
		if n := w.betterStillSilent(promised, now); n != "" {
			return stay(cluster.AwaitingPromises, fmt.Sprintf(
				"%s could serve but is not well placed to, and %s may promise, too", choice.Winner, n)).wake(until)
		}
	}

	if until := w.PhaseAt.Add(w.Settings.GracePeriod()); now < until && !w.Record.Force && choice.DecidedBy != cluster.RequestedByOperator &&
		!w.Settings.IsAtPrimarySite(w.Record.Previous, choice.Winner) {
		if n := w.nearStillSilent(promised, now); n != "" {
			return stay(cluster.AwaitingPromises, fmt.Sprintf("%s could serve, and %s, of the same site as %s, may promise, too",
				choice.Winner, n, w.Record.Previous)).wake(until)
		}
	}

	next := begin(w, choice, now)
	detail := fmt.Sprintf("%s chosen (%s)", choice.Winner, choice.DecidedBy)
	if w.Record.Force {
		next.ForcedEpoch = next.Epoch
		detail = fmt.Sprintf("%s, forced by a person with promises of %s only", detail, list(promised))
	}
	o := swap(next, w.Record.Reason, w.Record.Detail).because(cluster.ElectionDecided, detail)
	o.Choice = &choice
	return o
}

// blamelessStillSilent reports that the primary before is well, is not to blame
// for the end of its term (the store was away), and has not promised yet.
// Without waiting for it the role would move although nothing is wrong there.
// That it said it is fenced shows that it lived when its lease had ended.
func (w World) blamelessStillSilent(promised []cluster.NodeName, now cluster.Instant) bool {
	p := w.Record.Previous
	f := w.fact(p)
	return p != "" && !slices.Contains(w.Record.Failed, p) && !slices.Contains(promised, p) &&
		w.alive(p, now) && f.FencedEpoch+1 >= w.Record.Epoch && f.FencedEpoch > 0 && f.HoldReason == ""
}

// lastResort reports a node that should serve only if nobody else can: it failed
// in this switch, clients do not reach it or would miss data, or it would be replaced
// for a strain.
func (w World) lastResort(n cluster.NodeName) bool {
	strained := slices.ContainsFunc(w.Settings.FailOverOn,
		func(check string) bool { return w.fact(n).BreachOf(check) != nil })
	return slices.Contains(w.Record.Failed, n) || notUp(w.fact(n).Network) || strained ||
		w.fact(n).Server.WhyUnfitAsPrimary() != ""
}

// betterStillSilent returns a living node that is no last resort and has not
// promised yet. Where one promise is enough to know every acknowledged write,
// the old primary's own comes first, and it must not be elected for that.
func (w World) betterStillSilent(promised []cluster.NodeName, now cluster.Instant) cluster.NodeName {
	for _, n := range w.Settings.Nodes {
		if w.couldServe(n, w.Record.Previous, now) && !slices.Contains(promised, n.Name) && !w.lastResort(n.Name) {
			return n.Name
		}
	}
	return ""
}

// nearStillSilent returns a living node of the site of the primary before that has not
// promised yet. Those of other sites acknowledged, so their promises are enough; the role
// must not leave the site because they came first.
func (w World) nearStillSilent(promised []cluster.NodeName, now cluster.Instant) cluster.NodeName {
	for _, n := range w.Settings.Nodes {
		if w.Settings.IsAtPrimarySite(w.Record.Previous, n.Name) && w.couldServe(n, w.Record.Previous, now) &&
			w.fresh(n.Name, now, w.electing(false)) &&
			!slices.Contains(promised, n.Name) && !w.lastResort(n.Name) {
			return n.Name
		}
	}
	return ""
}

// soleWord reports that an election rests on the word of a primary that nobody
// acknowledged and whose server has restarted since. It may have dropped what
// replicas received of it, and would give the same numbers to other transactions.
func (w World) soleWord(promised []cluster.NodeName) bool {
	q := w.Record.CurrentAckQuorum()
	p := w.fact(q.Primary).Promise
	return len(q.Members) == 0 && slices.Contains(promised, q.Primary) && q.PrimaryRestarted(p.Incarnation)
}

// lostButHeldElsewhere returns a node that had received what such a primary has
// dropped, and what that is, unless one of the promised has it and is alive.
func (w World) lostButHeldElsewhere(promised []cluster.NodeName, now cluster.Instant) (cluster.NodeName, gtid.Set) {
	if !w.soleWord(promised) {
		return "", gtid.Set{}
	}
	var held gtid.Set
	for _, n := range promised {
		if w.fresh(n, now, w.electing(false)) && w.alive(n, now) {
			held = held.Union(w.fact(n).Promise.Transactions())
		}
	}

	id := w.fact(w.Record.CurrentAckQuorum().Primary).Server.ID
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		if id == 0 || f.HoldReason != "" || !f.Errant.IsZero() {
			continue
		}
		if lost := f.Server.Transactions().Subtract(held).OfServer(id); !lost.IsZero() {
			return n, lost
		}
	}
	return "", gtid.Set{}
}

// morePromises reports, for an election that any promise may decide, whether a living replica
// has not promised yet and how long that is worth waiting for.
func (w World) morePromises(promised []cluster.NodeName, now cluster.Instant) (cluster.Instant, bool) {
	until := w.PhaseAt.Add(w.Settings.PromiseWait)
	if now >= until {
		return 0, false
	}
	for _, n := range w.Settings.DataNodes() {
		if n != w.Record.Previous && !slices.Contains(promised, n) && w.alive(n, now) && !w.observes(n) {
			return until, true
		}
	}
	return 0, false
}

// quorums are those of the record, without the primary's own word where its
// server has restarted since: MariaDB's recovery as a replica throws away what the
// engine had not committed for good, answered or not. If nobody acknowledged, its
// data is all there is.
func (w World) quorums() []cluster.AckQuorum {
	all := slices.Clone(w.Record.Quorums)
	for i, q := range all {
		p := w.fact(q.Primary).Promise
		if len(q.Members) > 0 && p != nil && q.PrimaryRestarted(p.Incarnation) {
			all[i].Primary, all[i].RestartedPrimary = "", q.Primary
		}
		all[i].RebootedMembers = w.forgetful(q)
	}
	return all
}

// forgetful returns the members whose hosts have booted since they acknowledged in that
// term, as far as they have promised, and those that lost a backlog which others discarded.
func (w World) forgetful(q cluster.AckQuorum) []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(q.Members), func(m cluster.NodeName) bool {
		p := w.fact(m).Promise
		return p == nil || (q.BootIDs[m] == "" || cluster.BootIDOf(p.Incarnation) == q.BootIDs[m]) && !w.lostDiscardedBacklog(q, m)
	})
}

// standing returns those of the promised whose promise is still worth what it
// says. What a node had received and not applied is gone if its server died, and
// out of reach while nothing is heard of it; it may be the only one that has it.
func (w World) standing(promised []cluster.NodeName, now cluster.Instant) []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(promised), func(n cluster.NodeName) bool {
		f := w.fact(n)
		p := f.Promise
		lives := w.fresh(n, now, w.electing(false)) && f.Server.State == cluster.ServerUp && f.Server.Incarnation == p.Incarnation
		return !lives && !p.Executed.Union(f.Server.Executed).Contains(p.Received)
	})
}

// awaited says in words which promises an election lacks.
func awaited(w World, q cluster.AckQuorum, promised []cluster.NodeName, now cluster.Instant) string {
	if len(q.Members) == 0 {
		return fmt.Sprintf("nobody acknowledged %s's last writes, so only its own data may be elected; it has not promised yet", q.Primary)
	}
	var b strings.Builder
	if q.Primary == "" {
		fmt.Fprintf(&b, "nobody has been primary yet, so all of %s say what they hold; missing: ", list(q.Members))
	} else {
		fmt.Fprintf(&b, "the term of %s at epoch %d was acknowledged by %s; needed are the promises of %d of them, or of %s itself; missing: ",
			q.Primary, q.Epoch, list(q.Members), q.PromisesNeeded(), q.Primary)
	}

	for i, m := range q.MissingPromises(promised) {
		if i > 0 {
			b.WriteString(", ")
		}
		state := "server " + string(w.fact(m).Server.State)
		switch {
		case !w.fresh(m, now, w.staleAfter()):
			state = "its agent is silent"
		case w.observes(m):
			state = "its agent only observes: mode: observe"
		case w.fact(m).Server.LoginError != "":
			state = "its server refuses the agent: " + w.fact(m).Server.LoginError
		}
		fmt.Fprintf(&b, "%s (%s)", m, state)
	}

	if lost := w.forgetful(q); len(lost) > 0 {
		fmt.Fprintf(&b, "; the hosts or servers of %s were restarted since, which may have cost what they had only received, so %s is asked, too", list(lost), q.Primary)
	}
	return b.String()
}

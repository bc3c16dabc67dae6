package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// failed says that a term must end, and why.
type failed struct {
	why    cluster.Reason
	detail string
	// closed says that the primary surely cannot serve any more, so that
	// nothing is left to be fenced.
	closed bool
	// fenced says that its agent has said so: what nodes have granted it is free.
	fenced bool
	// blameless says that the primary itself is not at fault: it may be chosen
	// again at once.
	blameless bool
	// byPerson says that somebody wanted it, by a request or by shutting the server
	// down: limits do not apply, and it is no failure that they count.
	byPerson bool
}

// failure confirms that the primary must be replaced, or says why not although
// something is wrong (docs/dev/design.md, When a primary has failed).
func failure(w World, now cluster.Instant) (failed, Outcome) {
	f := confirmed(w, now)
	if f.why == cluster.NoReason {
		return failed{}, suspicion(w, now)
	}
	if held := limits(w, f, now); held.Why != cluster.NoReason {
		return failed{}, held
	}
	if n := len(withinHour(w.Record.FailoverTimes, w.Wall)); !f.byPerson && !w.isFailoverUnfinished() &&
		w.Settings.MaxPerHour > 0 && n >= w.Settings.MaxPerHour {
		// It has moved often enough: back to where it was, if that server is well again.
		f.blameless = f.blameless || f.closed && w.alive(w.Record.Primary, now)
		f.detail += fmt.Sprintf("; the %s automatic failover within an hour: find out what repeats", ordinal(n+1))
	}
	return f, Outcome{}
}

// confirmed applies the rules in order of what each rests on: the primary's own
// word, the lease, then the word of others.
func confirmed(w World, now cluster.Instant) failed {
	r := w.Record
	p, f := r.Primary, w.fact(r.Primary)
	if f.FencedEpoch >= r.Epoch && w.saidSinceLease(p) {
		up := f.Server.State == cluster.ServerUp
		if !up && f.Server.ShutDown {
			return failed{why: cluster.PrimaryResigned, closed: true, fenced: true, byPerson: true,
				detail: fmt.Sprintf("the server of %s was shut down", p)}
		}
		return failed{why: cluster.PrimaryResigned, closed: true, fenced: true, blameless: up && f.Server.WriteError == "",
			detail: fmt.Sprintf("%s gave the role up and is fenced (server %s)", p, f.Server.State)}
	}

	holds := w.Lease.Holder == p && (r.Phase != cluster.PhasePromoting || w.Lease.Epoch == r.Epoch)
	if holds && w.Lease.Expired(now, w.Settings) {
		return failed{why: cluster.LeaseExpired, closed: true, blameless: w.alive(p, now),
			detail: w.ranOut(p, now)}
	}
	if r.Phase == cluster.PhasePromoting && f.ServingEpoch != r.Epoch {
		return failed{} // it does not serve yet: judged by its progress alone
	}
	if !w.fresh(p, now, w.staleAfter()) {
		return failed{}
	}
	if f.Server.WriteError != "" {
		return failed{why: cannotWrite(f.Server), detail: fmt.Sprintf("%s: %s", p, f.Server.WriteError)}
	}
	down := w.seenDown(p, now, func(v cluster.NodeView) bool { return notUp(v.Server) })
	if f.Server.State == cluster.ServerHung && len(down)+1 >= w.Settings.Majority() {
		return failed{why: cluster.PrimaryHung, detail: fmt.Sprintf(
			"the server of %s answers neither its own agent nor %s", p, list(down))}
	}
	if f.Server.State == cluster.ServerHung && f.Server.CommitsBlocked != "" && w.someoneAlive(p, now) {
		return failed{why: cluster.PrimaryHung, detail: fmt.Sprintf(
			"the server of %s does not answer its agent's status query; %s", p, f.Server.CommitsBlocked)}
	}
	if down := w.seenDown(p, now, unreachable); len(down) >= w.Settings.Majority() &&
		len(w.receivingFrom(p, now)) == 0 && w.someoneAlive(p, now) {
		return failed{why: cluster.PrimaryUnreachable,
			detail: fmt.Sprintf("%s cannot reach the server of %s, and no replica receives from it", list(down), p)}
	}

	if f.Network.State == cluster.HealthDown && w.someoneReachable(p, now) {
		return failed{why: cluster.NetworkLost, detail: fmt.Sprintf("%s: %s", p, f.Network.Evidence)}
	}
	for _, check := range w.Settings.FailOverOn {
		if s := f.BreachOf(check); s != nil && w.someoneUnstrained(p, check, now) {
			return failed{why: cluster.PrimaryDegraded, detail: fmt.Sprintf("%s: %s", p, s.Detail)}
		}
	}

	return failed{}
}

// ranOut says how it shows that the lease of a node is over.
func (w World) ranOut(n cluster.NodeName, now cluster.Instant) string {
	if v := w.Lease.Votes; v.Needed > 0 {
		return fmt.Sprintf("%d of %d nodes have heard nothing of %s for longer than its lease lasts", v.Over,
			len(w.Record.Voters), n)
	}
	return fmt.Sprintf("%s has not renewed its lease for %s", n, now.Sub(w.Lease.SeenAt).Round(time.Millisecond))
}

// saidSinceLease reports that what n's fact says is newer than n's newest renewal.
// A fact may be under way for long: one of an agent that was killed may arrive when
// the next agent has taken the lease up. Only the agent that renewed last knows what
// has become of it since.
func (w World) saidSinceLease(n cluster.NodeName) bool {
	l := w.Lease
	return w.Facts[n].Rev > l.Rev && (l.Holder != n || l.Agent == "" || l.Agent == w.fact(n).Agent)
}

// someoneUnstrained reports whether another data node could take over to which
// the same check finds nothing wrong. If there is none, moving would mend nothing.
func (w World) someoneUnstrained(p cluster.NodeName, check string, now cluster.Instant) bool {
	return slices.ContainsFunc(w.Settings.Nodes, func(n cluster.Node) bool {
		return w.fact(n.Name).BreachOf(check) == nil && w.fit(n) && w.couldServe(n, p, now)
	})
}

// cannotWrite is the reason for replacing a primary whose writes do not come back.
func cannotWrite(s cluster.ServerFact) cluster.Reason {
	switch s.WriteErrorReason {
	case cluster.PrimaryDiskFull, cluster.PrimaryDiskReadOnly, cluster.PrimaryDiskStuck:
		return s.WriteErrorReason
	}
	return cluster.PrimaryCannotWrite
}

// suspicion explains why nothing is done although some node has trouble.
func suspicion(w World, now cluster.Instant) Outcome {
	p := w.Record.Primary
	o := stay(cluster.NoReason, "")
	switch srv := w.fact(p).Server; {
	case srv.State != cluster.ServerHung:
	case srv.CommitsBlocked != "":
		o = stay(cluster.NoEligibleCandidate, fmt.Sprintf("the server of %s is hung (%s), and no other node could take over",
			p, srv.CommitsBlocked))
	default:
		o = stay(cluster.NoMajority, fmt.Sprintf("the server of %s does not answer its agent's status query, "+
			"but no majority sees it down; it is replaced if its commits stop making progress", p))
	}
	if down := w.seenDown(p, now, unreachable); len(down) > 0 {
		receiving := w.receivingFrom(p, now)
		switch {
		case len(receiving) > 0:
			o = stay(cluster.ObserversCutOff, fmt.Sprintf("%s cannot reach the server of %s, but %s still receives from it",
				list(down), p, list(receiving)))
		case len(down) < w.Settings.Majority():
			o = stay(cluster.NoMajority, fmt.Sprintf("only %s of %d nodes cannot reach the server of %s",
				list(down), len(w.Settings.Nodes), p))
		}
	}
	return o.wake(w.Lease.ExpiresAt(w.Settings))
}

// limits says why a confirmed failure is left alone for now; Why is Nothing if it is
// not. They keep the role from moving to and fro, and never a cluster without a writer
// for longer than some seconds. A primary that has stopped serving is replaced however
// short ago the last failover was; one that runs, while no client can write, once it has
// had a moment to begin. The whole cool-down is for those that serve, if badly.
func limits(w World, f failed, now cluster.Instant) Outcome {
	if w.Record.Paused != nil {
		return stay(cluster.ClusterPaused, fmt.Sprintf("paused by %s; otherwise: %s, %s", w.Record.Paused.By, f.why, f.detail))
	}
	if differ := w.disagreeing(now); len(differ) > 0 {
		return stay(cluster.ConfigDiffers, fmt.Sprintf("%s runs with other settings than %s; otherwise: %s, %s",
			list(differ), w.Self, f.why, f.detail))
	}
	if f.byPerson {
		return Outcome{}
	}
	recent := past(w.Record.FailoverTimes, w.Wall)
	serves := f.why == cluster.PrimaryDegraded
	coolDown := w.Settings.CoolDown
	if !serves {
		coolDown = min(coolDown, beginning)
	}
	if n := len(recent); !f.closed && n > 0 && w.Wall-recent[n-1] < int64(coolDown.Seconds()) {
		why := fmt.Sprintf("the last failover was %d s ago and the cool-down is %s", w.Wall-recent[n-1], coolDown)
		return heldBack(cluster.CoolingDown, f, why, recent[n-1]+int64(coolDown.Seconds())).wake(now.Add(w.Settings.HeartbeatInterval))
	}
	hour, limit := withinHour(recent, w.Wall), w.Settings.MaxPerHour
	n := len(hour)
	if limit == 0 || n < limit {
		return Outcome{}
	}
	why := fmt.Sprintf("there were %d automatic failovers within the last hour and the limit is %d", n, limit)
	if serves {
		return heldBack(cluster.TooManyFailovers, f, why, hour[n-limit]+3600).wake(now.Add(w.Settings.HeartbeatInterval))
	}
	if f.closed && f.blameless {
		return Outcome{} // it is well, and takes its role back: nothing moves
	}
	if until := hour[n-1] + pauseAfter(n-limit); w.Wall < until {
		return heldBack(cluster.TooManyFailovers, f, why,
			until).wake(now.Add(min(w.Settings.HeartbeatInterval, time.Duration(until-w.Wall)*time.Second)))
	}
	return Outcome{}
}

// beginning is the time in which a new primary may be slow, with nothing in memory and all
// clients coming at once.
const beginning = 10 * time.Second

// pauseAfter is for how many seconds after the last failover the next one waits where
// clients cannot write, with so many more than the limit within the hour. It grows, so
// that what repeats costs less and less; and it stays short, as without a writer every
// second counts and the next cause may be another one.
func pauseAfter(more int) int64 { return min(int64(1)<<min(more, 10), 30) }

func ordinal(n int) string {
	switch {
	case n%100 >= 11 && n%100 <= 13:
	case n%10 == 1:
		return fmt.Sprintf("%dst", n)
	case n%10 == 2:
		return fmt.Sprintf("%dnd", n)
	case n%10 == 3:
		return fmt.Sprintf("%drd", n)
	}
	return fmt.Sprintf("%dth", n)
}

// heldBack says in words what is held, until when it holds by itself, and how a
// person releases it. The time is wall clock, as the limits are.
func heldBack(why cluster.Reason, f failed, because string, until int64) Outcome {
	return stay(why, fmt.Sprintf("held until %s, or until somebody runs `baton failover`: %s (%s), and %s",
		time.Unix(until, 0).UTC().Format(time.RFC3339), f.detail, f.why, because))
}

// past returns the times that were written by a clock that is not far ahead of
// this one: a node whose wall clock was wrong must not hold the others up.
func past(times []int64, wall int64) []int64 {
	return slices.DeleteFunc(slices.Clone(times), func(t int64) bool { return t > wall+60 })
}

// withinHour returns the times of the last hour before wall.
func withinHour(times []int64, wall int64) []int64 {
	return slices.DeleteFunc(past(times, wall), func(t int64) bool { return wall-t >= 3600 })
}

// endTerm returns the outcome that takes the role away from the primary.
func endTerm(w World, f failed) Outcome {
	r := w.Record
	next := r
	next.Epoch++
	next.Phase = cluster.PhaseFencing
	if f.closed {
		next.Phase = cluster.PhaseElecting
	}
	next.Previous, next.Primary, next.Candidate = r.Primary, "", ""
	next.Planned, next.Request, next.Force, next.Joining = false, "", false, ""
	if n := len(r.Quorums); r.Phase == cluster.PhasePromoting && n > 1 &&
		r.Quorums[n-1].Epoch == r.Epoch && w.Lease.Epoch != r.Epoch {
		// It never took the lease (this swap is guarded), so it never served:
		// nothing was acknowledged in its term.
		next.Quorums = slices.Clone(r.Quorums[:n-1])
	}

	if !f.blameless && !slices.Contains(r.Failed, r.Primary) {
		next.Failed = append(slices.Clone(r.Failed), r.Primary)
	}
	if f.fenced {
		next = w.over(next, r.Primary)
	}
	if !f.byPerson && !w.isFailoverUnfinished() {
		next.FailoverTimes = append(slices.Clone(withinHour(r.FailoverTimes, w.Wall)), w.Wall)
	}
	return swap(next, f.why, f.detail).guarded(w)
}

// isFailoverUnfinished reports whether the record's primary is the winner of an election that has
// not taken the lease yet. Replacing it continues the same failover, which the limits count once.
func (w World) isFailoverUnfinished() bool {
	r := w.Record
	elected := !r.Planned && (r.Previous != r.Primary || len(r.Failed) > 0) // otherwise a switchover, or its rollback
	return r.Phase == cluster.PhasePromoting && elected && w.Lease.Epoch != r.Epoch
}

// notUp reports a layer that failed at its last look.
func notUp(l cluster.HealthResult) bool {
	return l.State == cluster.HealthDown || l.State == cluster.HealthSuspect
}

// unreachable reports a server that an observer is sure it cannot talk to.
func unreachable(v cluster.NodeView) bool {
	return v.Server.State == cluster.HealthDown || v.Port.State == cluster.HealthDown
}

// blocked reports that a gate may stand between n and p: n promised in this epoch
// and does not follow p yet, so it has blocked its own path; or p has cut n off.
// What n sees of p proves nothing then.
func (w World) blocked(n, p cluster.NodeName) bool {
	f := w.fact(n)
	return w.fact(p).CutsOff(n) ||
		f.Promise != nil && f.Promise.Epoch == w.Record.Epoch && f.Server.Replica.Source != p
}

// seenDown returns the other nodes heard of lately whose view of p says so.
func (w World) seenDown(p cluster.NodeName, now cluster.Instant, says func(cluster.NodeView) bool) []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range w.Settings.Nodes {
		seen, ok := w.Views[n.Name]
		if n.Name == p || !ok || w.blocked(n.Name, p) || now.Sub(max(seen.At, w.HeardAt)) > w.staleAfter() {
			continue
		}
		if says(seen.Value.Nodes[p]) {
			names = append(names, n.Name)
		}
	}
	return names
}

// receivingFrom returns the replicas that still receive from p.
func (w World) receivingFrom(p cluster.NodeName, now cluster.Instant) []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		if n != p && w.fresh(n, now, w.staleAfter()) && f.Server.Replica.Source == p && f.Server.Replica.Receiving {
			names = append(names, n)
		}
	}
	return names
}

// someoneAlive reports whether another data node could take over.
func (w World) someoneAlive(p cluster.NodeName, now cluster.Instant) bool {
	return slices.ContainsFunc(w.Settings.Nodes, func(n cluster.Node) bool { return w.fit(n) && w.couldServe(n, p, now) })
}

// fit reports that clients would lose nothing with n, by the settings of its server. A
// primary whose server runs is not given up for one with which they would.
func (w World) fit(n cluster.Node) bool { return w.fact(n.Name).Server.WhyUnfitAsPrimary() == "" }

// someoneReachable reports whether another data node could take over to which
// the clients' network looks well. If it does to none, the gateway is what is
// broken.
func (w World) someoneReachable(p cluster.NodeName, now cluster.Instant) bool {
	return slices.ContainsFunc(w.Settings.Nodes, func(n cluster.Node) bool {
		return !notUp(w.fact(n.Name).Network) && w.fit(n) && w.couldServe(n, p, now)
	})
}

func (w World) couldServe(n cluster.Node, p cluster.NodeName, now cluster.Instant) bool {
	return n.Name != p && n.Role == cluster.DataRole && !n.NeverPromote && w.Record.MaintenanceOf(n.Name) == nil &&
		w.alive(n.Name, now) && !w.observes(n.Name) && w.fact(n.Name).HoldReason == "" && w.fact(n.Name).Errant.IsZero()
}

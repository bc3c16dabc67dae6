package decide

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Afar is what the primary's node remembers of the replicas of other sites, where every
// commit is to be at one of them (cluster.Settings.Acknowledging). It says when those of
// its own site have to acknowledge in their place, and when they need not any more. It is
// a value; the zero value remembers nothing.
type Afar struct {
	epoch cluster.Epoch
	// missed is since when none of them acknowledges; 0: one does.
	missed cluster.Instant
	// Gone says that this has lasted for too long, or will last.
	Gone  bool
	until cluster.Instant // when that was so last
	times int             // how often it came to that of late
}

// What a far site that comes and goes costs: commits wait for a lease each time, until it
// is known to be gone. So it is relied on again after a pause that doubles.
const (
	longestTrial = 10 * time.Minute
	forgotten    = time.Hour
)

// Look takes in the world as it is at now.
func (a Afar) Look(w World, now cluster.Instant) Afar {
	r := w.Record
	switch {
	case w.Self != r.Primary || !w.Settings.RequiresRemoteAck():
		return Afar{}
	case a.epoch != r.Epoch || w.fact(w.Self).ServingEpoch != r.Epoch:
		return Afar{epoch: r.Epoch, until: now}
	case w.StoreSilent:
		return a // no news is no evidence
	}
	if w.acksAfar() {
		a.missed = 0
	} else if a.missed == 0 {
		a.missed = now
	}

	before := a.Gone
	a.Gone = w.leftAfar() || a.missed != 0 && now.Sub(a.missed) >= w.Settings.GracePeriod()
	if !a.Gone {
		return a
	}
	if !before {
		if now.Sub(a.until) >= forgotten {
			a.times = 0
		}
		a.times++
	}
	a.until = now
	return a
}

// Spare returns the members of the primary's own site whose acknowledgement need not
// count any more: those of other sites have been there for long enough, and one of them
// has everything, so that commits do not wait for what it lacks. Who gets back what it
// had lost needs to acknowledge until it has it (cluster.ServerFact.OwnLost).
func (a Afar) Spare(w World, now cluster.Instant) []cluster.NodeName {
	if a.epoch == 0 || a.epoch != w.Record.Epoch || a.Gone || a.missed != 0 || w.StoreSilent ||
		now < a.until.Add(a.trial(w.Settings)) {
		return nil
	}
	own := w.fact(w.Self).Server.Executed
	acknowledge := slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
		func(m cluster.NodeName) bool { return !w.acknowledges(m) })
	if !slices.ContainsFunc(acknowledge, func(m cluster.NodeName) bool {
		return !w.Settings.IsAtPrimarySite(w.Self, m) && w.unreceived(m) == 0
	}) {
		return nil
	}

	stay := w.Settings.SelectAckSet(w.Self, acknowledge)
	return slices.DeleteFunc(acknowledge, func(m cluster.NodeName) bool {
		return slices.Contains(stay, m) || !w.fact(m).Server.MissingOwnTransactions(own).IsZero()
	})
}

// trial is for how long nothing must have been amiss before other sites are relied on
// alone: longer than it takes until the silence of a node is noticed.
func (a Afar) trial(s cluster.Settings) time.Duration {
	return min((s.AckLeaveTimeout+s.HeartbeatInterval)<<min(max(a.times-1, 0), 10), max(longestTrial, s.AckLeaveTimeout+s.HeartbeatInterval))
}

// acknowledges reports that a member of the ack set does, as far as the primary knows,
// and goes on doing so.
func (w World) acknowledges(m cluster.NodeName) bool {
	_, silent := w.AckSilentSince[m]
	return !silent && !w.leaves(m)
}

// leaves reports that a member of the ack set cannot acknowledge for a while: its server
// is down, somebody works on the node, or it is to get other data.
func (w World) leaves(m cluster.NodeName) bool {
	state := w.fact(m).Server.State
	return state == cluster.ServerStopped || state == cluster.ServerExiting ||
		w.Record.MaintenanceOf(m) != nil || w.rejoins(m)
}

// acksAfar reports that commits get on with the acknowledgement of another site.
func (w World) acksAfar() bool {
	return !w.fact(w.Self).Server.SemiSyncSource.Stuck && slices.ContainsFunc(w.afar(), w.acknowledges)
}

// leftAfar reports that there is nobody to wait for in other sites.
func (w World) leftAfar() bool {
	return !slices.ContainsFunc(w.afar(), func(m cluster.NodeName) bool { return !w.leaves(m) })
}

// afar are the members of the ack set that are of other sites than the primary.
func (w World) afar() []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
		func(m cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Record.Primary, m) })
}

// farthestFirst are the data nodes, those of the primary's own site last.
func (w World) farthestFirst() []cluster.NodeName {
	data := w.Settings.DataNodes()
	near := func(n cluster.NodeName) bool { return w.Settings.IsAtPrimarySite(w.Record.Primary, n) }
	return append(slices.DeleteFunc(slices.Clone(data), near),
		slices.DeleteFunc(data, func(n cluster.NodeName) bool { return !near(n) })...)
}

// ready are the nodes that could acknowledge to a primary whose term begins. If nothing is
// heard of the primary before, they must know of the election: those who were lost with it
// may have been heard of just now, and commits would wait for them.
func (w World) ready(primary cluster.NodeName, now cluster.Instant) []cluster.NodeName {
	knows := func(n cluster.NodeName) bool { return w.fact(n).Epoch == w.Record.Epoch }
	return slices.DeleteFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool {
		f := w.fact(n)
		electing := w.Record.Phase == cluster.PhaseElecting
		here := electing && knows(n) || w.heard(n, now) && (!electing || knows(w.Record.Previous))
		fit := here && w.alive(n, now) && !w.observes(n) && f.HoldReason == "" && f.Errant.IsZero() && !f.Server.Replica.IsDelayedOrBroken()
		return n == primary || !fit || w.rejoins(n) || f.Server.Empty && w.hasData()
	})
}

// standIn reports that somebody of the primary's own site would acknowledge in the place
// of gone.
func (w World) standIn(gone cluster.NodeName, now cluster.Instant) bool {
	return slices.ContainsFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool {
		return n != gone && w.Settings.IsAtPrimarySite(w.Record.Primary, n) && w.follows(n, now)
	})
}

// mayAcknowledge reports that a replica may enter the ack set as far as its site goes:
// those of the primary's own fill it up to one less than commits wait for, and stand in
// for the others.
func (w World) mayAcknowledge(n cluster.NodeName) bool {
	members := w.Record.CurrentAckQuorum().Members
	return !w.Settings.IsAtPrimarySite(w.Record.Primary, n) || w.Afar.Gone ||
		slices.Contains(w.Settings.SelectAckSet(w.Record.Primary, append(slices.Clone(members), n)), n)
}

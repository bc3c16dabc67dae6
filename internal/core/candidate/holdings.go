package candidate

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func (r Replica) up() bool { return r.Server.State == cluster.ServerUp && !r.Unheard }

// restarted reports whether the server is another process than the one that
// the promise speaks of.
func (r Replica) restarted() bool { return r.Promise != nil && r.Promise.Start != r.Server.Start }

// holds returns what may be counted on at a node. What was received but not
// applied is gone once the server has stopped: MariaDB purges it, MySQL fetches
// it anew (relay_log_recovery), from a source that may be dead.
func (r Replica) holds(planned, forced bool) gtid.Set {
	switch {
	case planned:
		return r.Server.Held()
	case r.Promise == nil:
		return gtid.Set{}
	case !r.up():
		// The applier went on after the promise: what it has applied since is not gone,
		// and may be the reason for which the promise still counts.
		return r.applied()
	case r.restarted():
		return r.Server.Executed
	case forced && r.brokenForGood():
		return r.applied()
	}

	// The applier goes on after the promise, within what was received. What it
	// applied names transactions that a position of MariaDB only covers.
	return r.Promise.Held().Union(r.Server.Executed)
}

// brokenForGood reports that the server could not apply what it received when it was chosen
// in this very switch. What only it has received is lost unless a person mends that.
func (r Replica) brokenForGood() bool { return r.Failed && r.Server.Replica.Broken }

// marker returns the newest term that the node's applied data knows of.
func (r Replica) marker() cluster.Epoch {
	if r.Promise == nil {
		return 0
	}
	if r.up() && r.restarted() {
		return r.Server.Marker
	}
	return max(r.Promise.Marker, r.Server.Marker)
}

// sound reports whether everything that the node holds may be asked of the
// next primary: its promise stands, its server lives, it is not diverged and
// does not wait for a person.
func (r *runner) sound() bool {
	return r.Promise != nil && r.up() && !r.restarted() && r.Errant.IsZero() && r.Held == ""
}

// findStrays finds what somebody wrote on a replica so lately that its agent has not seen it:
// asked of the others, it could not be had, and nobody would be elected.
//
// Whoever has applied the marker of the newest settled term has all that was written
// before it, and since then only the primaries wrote that this election rests on. So what
// such a node lacks of another's own transactions is no part of the common history, unless
// that other one was one of these primaries.
func (f *field) findStrays(counted cluster.NodeName) {
	quorums := f.election.Quorums
	if len(quorums) == 0 || quorums[0].Epoch == 0 {
		return
	}
	for _, r := range f.runners {
		served := slices.ContainsFunc(quorums, func(q cluster.AckQuorum) bool {
			return q.Primary == r.Node.Name || q.Witness == r.Node.Name // its server has restarted since
		})
		if served || !r.sound() || r.Server.ID == 0 {
			continue
		}
		for _, o := range f.runners {
			if o != r && o.sound() && o.marker() >= quorums[0].Epoch {
				r.stray = r.holds.Subtract(o.holds).OfServer(r.Server.ID)
				break
			}
		}
	}

	for _, r := range f.runners {
		if r.Node.Name != counted {
			r.Errant = r.Errant.Union(r.stray)
		}
	}
}

// passOldEpochs passes over nodes whose data is of an earlier term than
// another's. What only they have was never acknowledged in the newest one: it
// is the tail of a primary that was replaced.
//
// The marker is read from applied data, so a node may hold a newer one that it
// has received only. It does if it holds everything that a node with the newest
// marker has applied; conversely, a node that left the common history before
// that marker can hold no such thing.
func (f *field) passOldEpochs() {
	var newest cluster.Epoch
	for _, r := range f.runners {
		if r.sound() {
			newest = max(newest, r.marker())
		}
	}

	marked := slices.DeleteFunc(slices.Clone(f.runners), func(r *runner) bool { return !r.sound() || r.marker() < newest })
	reaches := (*runner).reaches
	if members, epoch := f.acknowledged(); epoch > newest && len(members) > 0 {
		newest, marked = epoch, members
		reaches = func(r, m *runner) bool { return r.holds.Contains(m.holds.Named()) }
	}
	for _, r := range f.runners {
		if r.Promise == nil || r.marker() >= newest || slices.Contains(marked, r) {
			continue
		}
		if slices.ContainsFunc(marked, func(m *runner) bool { return reaches(r, m) }) {
			continue
		}
		var known gtid.Set
		for _, m := range marked {
			known = known.Union(m.holds.Named()) // what they merely cover may be the tail's own
		}
		if !known.Contains(f.acknowledgedBy(r)) {
			continue // something that was written on it, or on the marked ones, hides of which term it is
		}
		r.holds = r.holds.Subtract(r.holds.Subtract(known))
		if r.passed == "" {
			r.pass(cluster.PassedOldEpoch, fmt.Sprintf("its data is of epoch %d, the newest is %d", r.marker(), newest))
		}
	}
}

// acknowledgedBy is what a node may have acknowledged although its applied data is older: what
// it has received and not applied from a primary that counted on it. A relay log is of one source,
// as changing the source discards it. A source that has no name here may have been that primary.
func (f *field) acknowledgedBy(r *runner) gtid.Set {
	source := r.Server.Replica.Source
	if !slices.ContainsFunc(f.election.Quorums, func(q cluster.AckQuorum) bool {
		return slices.Contains(q.Members, r.Node.Name) && (source == "" || source == q.Primary || source == q.Witness)
	}) {
		return gtid.Set{}
	}
	return r.holds.Subtract(r.applied())
}

// acknowledged returns the newest term whose marker is known to have been
// acknowledged, and the sound nodes that this election rests on: they acknowledged in
// it, or in one that was begun since. They have received that marker, if not all of
// them; that nobody has applied it yet does not make the tail of a primary before it
// the newest data.
func (f *field) acknowledged() (members []*runner, epoch cluster.Epoch) {
	if len(f.election.Quorums) == 0 || f.election.Quorums[0].K == 0 {
		return nil, 0
	}
	for _, r := range f.runners {
		if r.sound() && slices.ContainsFunc(f.election.Quorums, func(q cluster.AckQuorum) bool {
			return q.Primary == r.Node.Name || slices.Contains(q.Members, r.Node.Name)
		}) {
			members = append(members, r)
		}
	}
	return members, f.election.Quorums[0].Epoch
}

// reaches reports whether r has received everything that m has applied, and
// notes that it holds it.
//
// MariaDB's positions have gaps: a server that wrote up to 189, and again from
// 200 on, seems to have written 190 to 199 to whoever has the later ones, and
// seems not to have to one who has applied another server's 190 to 199 and only
// received the rest. Whoever received more than it applied was let in by its
// source at what it had applied, so that is a part of the common history: if m
// has all of it, r lacks nothing below.
func (r *runner) reaches(m *runner) bool {
	if r.holds.Contains(m.applied()) {
		return true
	}
	own := r.applied()
	if own.Contains(r.holds) || !m.applied().Contains(own) {
		return false
	}
	filled := r.holds.Covering(own)
	if !filled.Contains(m.applied()) {
		return false
	}
	r.holds = filled
	return true
}

// applied returns what a sound node's marker was read from, or more.
func (r Replica) applied() gtid.Set { return r.Promise.Executed.Union(r.Server.Executed) }

// require returns what the next primary must hold: everything that a client may
// have seen acknowledged, and whatever else the sound nodes have.
//
// A quorum's promises show everything acknowledged in its term. Where those of
// the sound nodes suffice, a server that died after its promise holds nobody
// up. Where they do not, what the others certainly had must be had.
func (f *field) require() gtid.Set {
	var names []cluster.NodeName
	var sound, all gtid.Set
	for _, r := range f.runners {
		if r.sound() {
			names = append(names, r.Node.Name)
			sound = sound.Union(r.holds)
		}
		all = all.Union(r.holds.Subtract(r.Errant))
	}

	if f.mayHaveDropped() {
		for _, r := range f.runners {
			if !r.stray.IsZero() {
				sound = sound.Union(r.holds.Subtract(r.Errant))
			}
		}
	}

	unsatisfied := func(q cluster.AckQuorum) bool { return !q.Satisfied(names) }
	enough := len(f.election.Quorums) > 0 && !slices.ContainsFunc(f.election.Quorums, unsatisfied)
	if enough || f.election.Force && len(names) > 0 {
		return sound
	}
	return sound.Union(all)
}

// mayHaveDropped reports that a primary that nobody acknowledged has restarted since: what it
// may have dropped counts wherever it was received, beside somebody's strays, too.
func (f *field) mayHaveDropped() bool {
	return slices.ContainsFunc(f.election.Quorums, func(q cluster.AckQuorum) bool {
		return len(q.Members) == 0 && slices.ContainsFunc(f.runners, func(r *runner) bool {
			return r.Node.Name == q.Primary && r.Promise != nil && q.OtherLife(r.Promise.Start)
		})
	})
}

// sourceFor returns the node from which r can fetch what it lacks: one that
// holds all that is required, and can be replicated from by r. It is empty if r
// lacks nothing, or nobody can give it.
func (f *field) sourceFor(r *runner) cluster.NodeName {
	if r.lacks.IsZero() || r.holds.Passed(r.lacks) {
		return ""
	}
	late := func(s *runner) bool { return s.Server.Replica.Late() && !s.Server.Executed.Contains(f.required) }
	var best *runner
	for _, s := range f.runners {
		if s == r || late(s) || !s.sound() || !s.lacks.IsZero() || !s.Server.BinLog || !s.Server.LogUpdates ||
			s.release.newerThan(r.release) {
			continue
		}
		if best == nil || f.compareAsSource(s, best) < 0 {
			best = s
		}
	}

	if best == nil {
		return ""
	}
	return best.Node.Name
}

// compareAsSource puts first what serves soonest and most surely.
func (f *field) compareAsSource(a, b *runner) int {
	if a.Failed != b.Failed {
		if a.Failed {
			return 1
		}
		return -1
	}
	if order, _ := f.compareByLeftToApply(a, b); order != 0 {
		return order
	}
	order, _ := f.compareByName(a, b)
	return order
}

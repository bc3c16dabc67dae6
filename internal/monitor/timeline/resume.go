package timeline

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Resume gives back what an earlier run of this agent stored of an epoch, so that what is
// saved next does not take its place. It may come after this run has recorded something.
// Of another boot it is only kept beside: its instants mean nothing to this clock.
func (r *Recorder) Resume(p NodePart) bool {
	if p.Node != r.Node || p.Schema > Schema {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Clock != r.Clock {
		r.keepBefore(p)
		return false
	}
	own := r.find(p.Epoch)
	if own == nil {
		own = &part{NodePart: p, saved: p.Seq}
		r.insert(own)
	} else {
		own.Seq = max(own.Seq, p.Seq) + 1
		own.Before = p.Before
		own.Choice = cmp.Or(own.Choice, p.Choice)
		own.Sights = joined(p.Sights, own.Sights, func(s Sight) cluster.Revision { return s.Rev })
		own.Beacons = joined(p.Beacons, own.Beacons, func(b Beacon) cluster.Revision { return b.Rev })
	}

	var before []*event
	for _, e := range p.Events {
		// Whoever ran an open step is gone.
		before = append(before, &event{Event: e, ended: true, in: own})
	}
	own.events = append(before, own.events...)
	r.sinceBefore(own)
	return true
}

// joined is what two runs of an agent saw, by revision. The earlier one saw it happen.
func joined[T any](earlier, later []T, rev func(T) cluster.Revision) []T {
	all := slices.Clone(earlier)
	for _, s := range later {
		if !slices.ContainsFunc(earlier, func(o T) bool { return rev(o) == rev(s) }) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b T) int { return cmp.Compare(rev(a), rev(b)) })
	return all
}

// sinceBefore goes by when the term began that this run found steady: what it has done
// until now may belong to the end of that switch.
func (r *Recorder) sinceBefore(p *part) {
	if !r.known || r.phase != cluster.PhaseSteady || r.epoch != p.Epoch || !r.found {
		return
	}
	r.found, r.steadyAt = false, p.last()
	aside := r.before
	r.before = nil
	for _, e := range aside {
		r.place(e)
	}
}

// last is when the part first told that the term had begun, or else of anything.
func (p *part) last() cluster.Instant {
	var at cluster.Instant
	for _, s := range p.Sights {
		if s.Record.Phase == cluster.PhaseSteady && !s.Read {
			return s.At
		}
		at = max(at, s.At)
	}
	for _, e := range p.events {
		at = max(at, e.At)
	}
	return at
}

// keepBefore keeps the part of an earlier boot of this host with what this one tells of
// the same epoch, if it does.
func (r *Recorder) keepBefore(p NodePart) {
	all := append(p.Before, p)
	all[len(all)-1].Before = nil
	if len(all) > maxBoots {
		all = all[len(all)-maxBoots:]
	}
	if r.boots == nil {
		r.boots = map[cluster.Epoch][]NodePart{}
	}
	r.boots[p.Epoch] = all
	if own := r.find(p.Epoch); own != nil {
		own.Before = all
		own.Seq++
	}
}

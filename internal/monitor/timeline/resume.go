package timeline

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// RestoreTimeline restores the timeline that an earlier run of this agent stored for an epoch, so
// that the next save does not overwrite it. It may be called after this run has already recorded
// events. A timeline from another boot is kept separately, because its times are meaningless on the
// current clock.
func (r *Recorder) RestoreTimeline(p NodePart) bool {
	if p.Node != r.Node || p.Schema > Schema {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Clock != r.Clock {
		r.keepTimelineOfEarlierBoot(p)
		return false
	}
	own := r.findTimeline(p.Epoch)
	if own == nil {
		own = &epochTimeline{NodePart: p, savedSeq: p.Seq}
		r.insertTimeline(own)
	} else {
		own.Seq = max(own.Seq, p.Seq) + 1
		own.EarlierBoots = p.EarlierBoots
		own.Choice = cmp.Or(own.Choice, p.Choice)
		own.Observations = mergeByRevision(p.Observations, own.Observations, func(s RecordObservation) cluster.Revision { return s.Rev })
		own.Beacons = mergeByRevision(p.Beacons, own.Beacons, func(b Beacon) cluster.Revision { return b.Rev })
	}

	var before []*recordedEvent
	for _, e := range p.Events {
		// A step that was still open ended with the previous agent process.
		before = append(before, &recordedEvent{Event: e, ended: true, owner: own})
	}
	own.events = append(before, own.events...)
	r.restoreSteadyPhaseStart(own)
	return true
}

// mergeByRevision merges the observations of two agent runs, sorted by revision. For duplicates it
// keeps the earlier run's, which saw the change when it happened.
func mergeByRevision[T any](earlier, later []T, rev func(T) cluster.Revision) []T {
	all := slices.Clone(earlier)
	for _, s := range later {
		if !slices.ContainsFunc(earlier, func(o T) bool { return rev(o) == rev(s) }) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b T) int { return cmp.Compare(rev(a), rev(b)) })
	return all
}

// restoreSteadyPhaseStart restores the time at which the epoch reached the steady phase, if that happened
// before this agent started. It then checks the unassigned events again, because they may belong to
// the end of that epoch's failover or switchover.
func (r *Recorder) restoreSteadyPhaseStart(p *epochTimeline) {
	if !r.hasSeenClusterRecord || r.phase != cluster.PhaseSteady || r.epoch != p.Epoch || !r.steadyAtStartup {
		return
	}
	r.steadyAtStartup, r.steadyAt = false, p.steadyPhaseStart()
	pendingEvents := r.unassignedEvents
	r.unassignedEvents = nil
	for _, e := range pendingEvents {
		r.assignEventToTimeline(e)
	}
}

// steadyPhaseStart returns when this node first observed the steady phase in the epoch, or else the time
// of the timeline's latest entry.
func (p *epochTimeline) steadyPhaseStart() cluster.Instant {
	var at cluster.Instant
	for _, s := range p.Observations {
		if s.Record.Phase == cluster.PhaseSteady && !s.InitialRead {
			return s.At
		}
		at = max(at, s.At)
	}
	for _, e := range p.events {
		at = max(at, e.At)
	}
	return at
}

// keepTimelineOfEarlierBoot keeps the timeline from an earlier boot of this host, so that it is saved with
// the current boot's timeline of the same epoch, if there is one.
func (r *Recorder) keepTimelineOfEarlierBoot(p NodePart) {
	all := append(p.EarlierBoots, p)
	all[len(all)-1].EarlierBoots = nil
	if len(all) > maxEarlierBoots {
		all = all[len(all)-maxEarlierBoots:]
	}
	if r.earlierBoots == nil {
		r.earlierBoots = map[cluster.Epoch][]NodePart{}
	}
	r.earlierBoots[p.Epoch] = all
	if own := r.findTimeline(p.Epoch); own != nil {
		own.EarlierBoots = all
		own.Seq++
	}
}

package timeline

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// RestoreTimeline loads an epoch's timeline that this agent stored before it restarted, so that the
// next save does not overwrite that timeline. It may be called after new events have been recorded.
// A timeline from an earlier boot of the host is kept separately, because its times are not
// comparable with the current monotonic clock.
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
		// A step that was still running was aborted when the previous agent process exited.
		before = append(before, &recordedEvent{Event: e, ended: true, owner: own})
	}
	own.events = append(before, own.events...)
	r.restoreSteadyPhaseStart(own)
	return true
}

// mergeByRevision merges the observations from before and after an agent restart, sorted by
// revision. For a duplicate revision it keeps the observation from before the restart, which has
// the real time of the change.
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

// restoreSteadyPhaseStart restores the time at which the epoch reached the steady phase, if that
// was before this agent started. It then tries again to assign the events that belong to no
// timeline yet, because they may be the last steps of that epoch's failover or switchover.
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

// keepTimelineOfEarlierBoot keeps a timeline that was recorded before this host rebooted. If the
// current boot also has a timeline for that epoch, both are saved together.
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

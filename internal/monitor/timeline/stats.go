package timeline

import (
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// DurationStats summarizes one duration over the switches in a history.
type DurationStats struct {
	Runs   int    `json:"runs"` // the number of switches with a known value
	Median Millis `json:"median_ms"`
	Worst  Millis `json:"worst_ms"`
}

// ComputeStats returns the statistics of took over all switches for which it has a value.
func ComputeStats(switches []Switch, took func(Switch) (Millis, bool)) DurationStats {
	var all []Millis
	for _, s := range switches {
		if t, ok := took(s); ok {
			all = append(all, t)
		}
	}
	if len(all) == 0 {
		return DurationStats{}
	}
	slices.Sort(all)
	return DurationStats{Runs: len(all), Median: all[(len(all)-1)/2], Worst: all[len(all)-1]}
}

// SwitchoverDuration returns the duration of a completed switchover. Clients can still write during
// its first part.
func SwitchoverDuration(s Switch) (Millis, bool) {
	return s.totalDuration(), s.Kind == Switchover && s.Ended && s.Serving != nil
}

// totalDuration returns the time from the start of the switch until the new primary was serving.
func (s Switch) totalDuration() Millis {
	if s.Serving == nil {
		return 0
	}
	return *s.Serving - s.Began
}

// ElectionDuration returns the time of a failover from when the old primary had certainly stopped
// serving until the new one was serving. It excludes the time to reach that certainty, which
// depends on the type of failure.
func ElectionDuration(s Switch) (Millis, bool) {
	i := slices.IndexFunc(s.Changes, func(c Change) bool { return c.Phase == cluster.PhaseElecting })
	if i < 0 || s.Kind != Failover || !s.Ended || s.Serving == nil || *s.Serving < s.Changes[i].At {
		return 0, false
	}
	return *s.Serving - s.Changes[i].At, true
}

// MilestoneDuration returns a function that measures completed switches of the given kind. The
// function sums the time from the previous milestone to each of the given milestones. Only
// milestones that clients wait for count as previous, because replicas attach and the marker is
// written in parallel.
func MilestoneDuration(kind Kind, milestones ...string) func(Switch) (Millis, bool) {
	return func(s Switch) (took Millis, known bool) {
		if s.Kind != kind || !s.Ended || s.Serving == nil {
			return 0, false
		}
		before := s.Began
		for _, m := range s.Milestones {
			switch m.Name {
			case Verified, MarkerAcknowledged, NewEpoch, ReplicasAttached:
				continue
			}
			if slices.Contains(milestones, m.Name) {
				took, known = took+m.At-before, true
			}
			before = m.At
		}
		return took, known
	}
}

// FencingDuration returns a function that measures failovers with one of the given reasons, from
// the first sign of failure until the old primary had certainly stopped serving.
func FencingDuration(reasons ...cluster.Reason) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		i := slices.IndexFunc(s.Changes, func(c Change) bool { return c.Phase == cluster.PhaseElecting })
		if i < 0 || s.Kind != Failover || !s.Ended || !slices.Contains(reasons, s.Reason) {
			return 0, false
		}
		return s.Changes[i].At - s.Began, true
	}
}

// FailoverDuration returns a function that measures failovers with one of the given reasons, from
// the first sign of failure until the new primary was serving.
func FailoverDuration(reasons ...cluster.Reason) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		return s.totalDuration(), s.Kind == Failover && s.Ended && s.Serving != nil && slices.Contains(reasons, s.Reason)
	}
}

// VerificationDelay returns the time from when the new primary was serving until the last of the
// other nodes confirmed that clients are routed to it, including the request to that node. Nodes
// that did not confirm it are ignored.
func VerificationDelay(s Switch) (took Millis, known bool) {
	if s.Serving == nil || !s.Ended {
		return 0, false
	}
	for _, sp := range s.Spans {
		if strings.HasPrefix(string(sp.Step), seenFromPrefix) && sp.Outcome == OK {
			took, known = max(took, sp.End()-*s.Serving), true
		}
	}
	return took, known
}

// StepDuration returns a function that measures a step that routes clients to the new primary, in
// any kind of switch.
func StepDuration(step Step) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		sp, ok := lastEnded(s.Spans, func(sp Span) bool { return sp.Step == step && sp.Node == s.To })
		return sp.Took, ok
	}
}

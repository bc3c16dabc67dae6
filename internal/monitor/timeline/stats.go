package timeline

import (
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// DurationStats holds the median and the maximum of one duration over the recorded failovers and
// switchovers.
type DurationStats struct {
	Runs   int    `json:"runs"` // number of failovers or switchovers that were measured
	Median Millis `json:"median_ms"`
	Worst  Millis `json:"worst_ms"`
}

// ComputeDurationStats measures each failover or switchover with the function took and returns the
// statistics. It skips those for which took returns false, and those that are not representative.
func ComputeDurationStats(switches []Switch, took func(Switch) (Millis, bool)) DurationStats {
	var all []Millis
	for _, s := range switches {
		if t, ok := took(s); ok && s.IsRepresentative() {
			all = append(all, t)
		}
	}
	if len(all) == 0 {
		return DurationStats{}
	}
	slices.Sort(all)
	return DurationStats{Runs: len(all), Median: all[(len(all)-1)/2], Worst: all[len(all)-1]}
}

// IsRepresentative reports whether the durations of s can predict those of the next failure. They
// cannot if the cluster had to wait for a quorum or for hosts to start, or if writes were already blocked.
func (s Switch) IsRepresentative() bool {
	start, known := s.observedOutageStart()
	return s.BlockedBefore == nil && (s.Kind != KindFailover || s.WithoutQuorum == 0 && !start.mayBeEarlier && (known || s.Began == 0))
}

// SwitchoverDuration returns the duration of a completed switchover. This is longer than the
// outage, because clients can still write at the beginning of a switchover.
func SwitchoverDuration(s Switch) (Millis, bool) {
	return s.durationUntilServing() + s.firstCommitWait(), s.Kind == KindSwitchover && s.Ended && s.Serving != nil
}

// durationUntilServing returns the time from the start of the failover or switchover until the new
// primary was serving.
func (s Switch) durationUntilServing() Millis {
	if s.Serving == nil {
		return 0
	}
	return *s.Serving - s.Began
}

// firstCommitWait returns the time from when clients could connect to the new primary until its
// first write completed.
func (s Switch) firstCommitWait() Millis {
	if s.Serving == nil || s.Writing == nil {
		return 0
	}
	return *s.Writing - *s.Serving
}

// FirstCommitWaitFunc returns a function that measures how long the new primary's first write
// waited, in a completed failover or switchover of the given kind. That write usually waits for a
// semi-sync replica to connect.
func FirstCommitWaitFunc(kind PrimaryChangeKind) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		return s.firstCommitWait(), s.Kind == kind && s.Ended && s.Serving != nil
	}
}

// ElectionDuration returns the time from the start of a failover's election until the new primary
// completed its first write. It excludes failure detection and fencing, whose duration depends on the type of
// failure.
func ElectionDuration(s Switch) (Millis, bool) {
	i := slices.IndexFunc(s.Changes, func(c Change) bool { return c.Phase == cluster.PhaseElecting })
	if i < 0 || s.Kind != KindFailover || !s.Ended || s.Serving == nil || *s.Serving < s.Changes[i].At {
		return 0, false
	}
	return *s.Serving - s.Changes[i].At + s.firstCommitWait(), true
}

// MilestoneDurationFunc returns a function that measures the total time spent on the given milestones
// in a completed failover or switchover of the given kind. The time of a milestone is counted from
// the previous milestone. Milestones that are reached in parallel and that clients do not wait for
// are skipped, such as attaching the replicas or writing the epoch's first transaction.
func MilestoneDurationFunc(kind PrimaryChangeKind, milestones ...string) func(Switch) (Millis, bool) {
	return func(s Switch) (took Millis, known bool) {
		if s.Kind != kind || !s.Ended || s.Serving == nil {
			return 0, false
		}
		before := s.Began
		for _, m := range s.Milestones {
			switch m.Name {
			case MilestoneEndpointsVerified, MilestoneFirstWriteAcked, MilestoneSteady, MilestoneReplicasAttached:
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

// FencingDurationFunc returns a function that measures failovers with one of the given reasons, from
// the first sign of failure until the old primary had certainly stopped serving.
func FencingDurationFunc(reasons ...cluster.Reason) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		i := slices.IndexFunc(s.Changes, func(c Change) bool { return c.Phase == cluster.PhaseElecting })
		if i < 0 || s.Kind != KindFailover || !s.Ended || !slices.Contains(reasons, s.Reason) {
			return 0, false
		}
		return s.Changes[i].At - s.Began, true
	}
}

// FailoverDurationFunc returns a function that measures failovers with one of the given reasons, from
// the first sign of failure until the new primary completed its first write.
func FailoverDurationFunc(reasons ...cluster.Reason) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		return s.durationUntilServing() + s.firstCommitWait(), s.Kind == KindFailover && s.Ended && s.Serving != nil && slices.Contains(reasons, s.Reason)
	}
}

// RoutingVerificationDelay returns how long it took, after the new primary began serving, until the
// other nodes had confirmed that clients reach it. The time includes the round trip to the last of
// these nodes. Nodes that sent no confirmation are ignored.
func RoutingVerificationDelay(s Switch) (took Millis, known bool) {
	if s.Serving == nil || !s.Ended {
		return 0, false
	}
	for _, sp := range s.Spans {
		if strings.HasPrefix(string(sp.Step), routeCheckStepPrefix) && sp.Outcome == OutcomeOK {
			took, known = max(took, sp.End()-*s.Serving), true
		}
	}
	return took, known
}

// StepDurationFunc returns a function that measures how long the new primary took for a step that
// routes clients to it, in any failover or switchover.
func StepDurationFunc(step Step) func(Switch) (Millis, bool) {
	return func(s Switch) (Millis, bool) {
		sp, ok := lastCompletedStep(s.Spans, func(sp Span) bool { return sp.Step == step && sp.Node == s.To })
		return sp.Took, ok
	}
}

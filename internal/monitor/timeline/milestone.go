package timeline

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Milestone is a point that every failover or switchover of the same kind passes.
type Milestone struct {
	Name   string           `json:"name"`
	At     Millis           `json:"at_ms"`
	After  Millis           `json:"after_ms"` // time since the previous milestone
	Node   cluster.NodeName `json:"node,omitempty"`
	Detail string           `json:"detail,omitempty"`
}

// The names of the milestones, in their usual order.
const (
	Detected           = "detected"
	Confirmed          = "confirmed"
	Accepted           = "accepted" // a switchover has this instead of Detected and Confirmed
	Drained            = "drained"
	Fenced             = "fenced"
	PromisesReceived   = "promises in"
	Chosen             = "chosen"
	Applied            = "applied"
	Promoted           = "promoted"
	LeaseHeld          = "lease"
	GateOpen           = "gate"
	AddressBound       = "address"
	Verified           = "verified"
	MarkerAcknowledged = "marker"
	NewEpoch           = "steady"
	ReplicasAttached   = "replicas following"
)

// extractMilestones derives the milestones from the changes and spans. It omits a milestone that
// was not recorded and does not guess it.
func extractMilestones(s Switch) []Milestone {
	var ms []Milestone
	add := func(name string, at Millis, node cluster.NodeName, detail string) {
		ms = append(ms, Milestone{Name: name, At: at, Node: node, Detail: detail})
	}
	span := func(name string, sp Span, ok bool) {
		if ok {
			add(name, sp.End(), sp.Node, sp.Detail)
		}
	}
	first := s.Changes[0]
	switch s.Kind {
	case Bootstrap:
	case Switchover, RolledBack:
		add(Accepted, first.At, first.By, first.Detail)
	case Failover:
		// Prefer the old primary's own detection. Use another node's only if there is none, or if
		// the primary was replaced for being unreachable.
		sp, ok := firstEnded(s.Spans, func(sp Span) bool { return sp.Step == StepDetect && s.stopsWrites(sp) })
		if !ok || isUnreachableReason(s.Reason) {
			sp, ok = firstEnded(s.Spans, func(sp Span) bool { return sp.Step == StepDetect && (s.stopsWrites(sp) || s.isLostContact(sp)) })
		}
		span(Detected, sp, ok)
		add(Confirmed, first.At, first.By, first.Detail)
	}
	sp, ok := lastEnded(s.Spans, func(sp Span) bool { return sp.Step == StepDrain })
	span(Drained, sp, ok)
	for i, c := range s.Changes {
		switch {
		case i == 0 && s.Kind == Bootstrap: // there was no primary to fence
		case c.Phase == cluster.PhaseElecting:
			add(Fenced, c.At, c.By, cmp.Or(c.Evidence, string(c.Why)))
		case c.Phase == cluster.PhasePromoting:
			if sp, ok := lastEnded(s.Spans, func(sp Span) bool { return sp.Step == StepPromise && sp.Epoch == c.Epoch }); ok {
				span(PromisesReceived, sp, true)
			}
			add(Chosen, c.At, c.By, cmp.Or(c.Evidence, string(c.Primary)))
		case c.Phase == cluster.PhaseSteady && (i == 0 || s.Changes[i-1].Phase != cluster.PhaseSteady):
			add(NewEpoch, c.At, c.By, c.Evidence)
		}
	}
	for _, m := range []struct {
		name string
		step Step
	}{
		{Applied, StepApply}, {Promoted, StepPromote}, {LeaseHeld, StepLease}, {GateOpen, StepOpenGate},
		{AddressBound, StepAddress}, {Verified, StepVerify}, {MarkerAcknowledged, StepMarker},
	} {
		sp, ok := s.newPrimaryStep(m.step)
		span(m.name, sp, ok)
	}
	sp, ok = lastEnded(s.Spans, func(sp Span) bool { return sp.Step == StepFollow && sp.Node != s.To })
	span(ReplicasAttached, sp, ok)

	slices.SortStableFunc(ms, func(a, b Milestone) int { return cmp.Compare(a.At, b.At) })
	before := s.Began
	for i := range ms {
		ms[i].After = ms[i].At - before
		before = ms[i].At
	}
	return ms
}

// newPrimaryStep returns the span in which the new primary completed step for this switch. It
// ignores repetitions after the record is steady, such as rebinding a VIP that was removed
// externally. A span after that point is used only if there is no earlier one, as when a
// rolled-back switchover reopens the gate.
func (s Switch) newPrimaryStep(step Step) (Span, bool) {
	here := func(sp Span) bool { return sp.Step == step && sp.Node == s.To }
	steady := slices.IndexFunc(s.Changes, func(c Change) bool { return c.Phase == cluster.PhaseSteady })
	if steady < 0 {
		return lastEnded(s.Spans, here)
	}
	if sp, ok := lastEnded(s.Spans, func(sp Span) bool { return here(sp) && sp.Start <= s.Changes[steady].At }); ok {
		return sp, ok
	}
	return firstEnded(s.Spans, here)
}

func firstEnded(spans []Span, match func(Span) bool) (Span, bool) {
	return bestSuccessfulSpan(spans, match, func(a, b Span) bool { return a.End() < b.End() })
}

func lastEnded(spans []Span, match func(Span) bool) (Span, bool) {
	return bestSuccessfulSpan(spans, match, func(a, b Span) bool { return a.End() > b.End() })
}

// bestSuccessfulSpan returns the successful span that matches and ranks first according to better.
func bestSuccessfulSpan(spans []Span, match func(Span) bool, better func(a, b Span) bool) (best Span, found bool) {
	for _, sp := range spans {
		if match(sp) && sp.Outcome == OK && (!found || better(sp, best)) {
			best, found = sp, true
		}
	}
	return best, found
}

// SlowestMilestone returns the milestone that clients waited for longest. Each wait is measured
// from the previous milestone, or from the last write if that was later.
func (s Switch) SlowestMilestone() (Milestone, bool) {
	var slowest Milestone
	found := false
	before, end := s.Began, s.Writing
	if s.Stopped != nil {
		before = *s.Stopped
	}
	if end == nil {
		end = s.Serving
	}
	for _, m := range s.Milestones {
		if end != nil && m.At > *end {
			break
		}
		switch m.Name {
		case Verified, NewEpoch, ReplicasAttached:
			continue // clients do not wait for these
		}
		if m.After = m.At - before; m.After > 0 {
			before = m.At
		}
		if !found || m.After > slowest.After {
			slowest, found = m, true
		}
	}
	return slowest, found
}

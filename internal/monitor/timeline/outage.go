package timeline

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Stall is a time in which the new primary, which had taken writes, answered none.
type Stall struct {
	At     Millis `json:"at_ms"`
	Took   Millis `json:"took_ms"`
	Detail string `json:"detail,omitempty"`
}

// measure fills in what clients lived through, and when the switch itself began.
func (s *Switch) measure() {
	end := s.Changes[0].At
	for _, c := range s.Changes {
		end = max(end, c.At)
		if c.Phase == cluster.PhaseSteady {
			break
		}
	}

	if at, ok := s.servingAt(); ok {
		s.Serving = &at
	}
	if s.Kind == Bootstrap { // nobody could write before, and nobody had to stop
		if s.Serving != nil {
			end = *s.Serving
		}
		s.Took = max(end, 0)
		return
	}

	stopped, known := s.stoppedAt()
	if !known && s.Kind == RolledBack {
		return // the old primary took writes all the time
	}
	if s.Serving != nil {
		writing := s.writingAt(*s.Serving)
		s.Writing, end = &writing, writing
	}
	s.Stopped, s.Began = &stopped, min(stopped, 0)
	s.Took = max(end-stopped, 0)
	if s.Writing == nil {
		return
	}
	for _, sp := range s.Spans {
		if sp.Step == StepStall && sp.Node == s.To && sp.Start >= *s.Writing {
			s.Stalls = append(s.Stalls, Stall{At: sp.Start, Took: sp.Took, Detail: sp.Detail})
			s.Took += sp.Took
		}
	}
}

// stoppedAt is the last moment at which the old primary is known to have taken writes:
// by its own word, or by what others saw of it where that is all there is. Where nobody
// tells, it is the first change of the record.
func (s Switch) stoppedAt() (at Millis, known bool) {
	over := s.overAt()
	var own, others []Millis
	for _, sp := range s.Spans {
		switch {
		case sp.Start > over:
		case s.stops(sp):
			own = append(own, sp.Start)
		case s.misses(sp):
			others = append(others, sp.Start)
		}
	}

	if len(others) > 0 && (len(own) == 0 || unseen(s.Reason)) {
		// Who lost sight of it first may have been cut off itself: the last sign of
		// life counts, whoever saw it.
		own = append(own, slices.Max(others))
	}

	if len(own) == 0 {
		return 0, false
	}
	return slices.Min(own), true
}

// overAt is from when on the old primary surely took no writes any more.
func (s Switch) overAt() Millis {
	for _, c := range s.Changes {
		if c.Phase == cluster.PhaseElecting || c.Phase == cluster.PhasePromoting || c.Phase == cluster.PhaseSteady {
			return c.At
		}
	}
	return Millis(longest)
}

// stops reports whether from this step on the old primary took no writes.
func (s Switch) stops(sp Span) bool {
	if sp.Node != s.From || sp.Outcome == Cleared {
		return false
	}
	switch sp.Step {
	case StepHoldGate, StepReadOnly: // of a planned switch; it may take several attempts
		return sp.Outcome == OK && sp.Phase == cluster.PhaseHandoff && !s.isUndone(sp)
	case StepStall:
		return sp.Outcome != OK // otherwise writes came back
	case StepDetect:
		return true
	}
	return fences(sp.Step)
}

// isUndone reports whether a span is part of an attempt to stop the writes after which clients wrote again.
func (s Switch) isUndone(sp Span) bool {
	return slices.ContainsFunc(s.Spans, func(hold Span) bool {
		return hold.Step == StepHoldGate && hold.Node == sp.Node && hold.Outcome == Failed &&
			hold.Start <= sp.Start && sp.Start < hold.End()
	})
}

// misses reports whether another node lost sight of the old primary. What takes no time
// is what a node notes of its own server.
func (s Switch) misses(sp Span) bool {
	return sp.Node != s.From && sp.Step == StepDetect && sp.Outcome != Cleared && sp.Took > 0
}

// unseen reports whether a primary was replaced because others did not see it any more:
// then clients may not have either, although it could still have taken their writes.
func unseen(why cluster.Reason) bool {
	return why == cluster.LeaseExpired || why == cluster.PrimaryUnreachable || why == cluster.NetworkLost
}

// servingAt is when the last of what clients need was there on the new primary.
func (s Switch) servingAt() (Millis, bool) {
	gate, found := s.reached(StepOpenGate)
	at := gate.End()
	for _, step := range []Step{StepLease, StepWritable, StepAddress} {
		if sp, ok := s.reached(step); ok {
			at = max(at, sp.End())
		}
	}
	return at, found
}

// writingAt is when the first write had come back: where commits wait for a replica, that
// is later than when clients were let in.
func (s Switch) writingAt(serving Millis) Millis {
	if sp, ok := s.reached(StepMarker); ok {
		return max(serving, sp.End())
	}
	return serving
}

// Outage says for how long nobody could write, and from when to when; nothing of a
// cluster's first term.
func (s Switch) Outage() string {
	switch {
	case s.Kind == Bootstrap:
		return ""
	case s.Stopped == nil:
		return fmt.Sprintf("none: %s took writes all the time", s.From)
	case s.Writing == nil:
		return fmt.Sprintf("%s from the last write on %s to the last thing known", Duration(s.Took.D()), s.From)
	}

	first := *s.Writing - *s.Stopped
	text := fmt.Sprintf("%s from the last write on %s until %s answered one", Duration(first.D()), s.From, s.To)
	for _, again := range s.Stalls {
		text += fmt.Sprintf(", and %s again, %s later", Duration(again.Took.D()), Duration((again.At - *s.Writing).D()))
		if again.Detail != "" {
			text += " (" + Clean(again.Detail) + ")"
		}
	}

	if len(s.Stalls) > 0 {
		text = Duration(s.Took.D()) + ": " + text
	}
	return text
}

// shortOutage is only how long it was.
func (s Switch) shortOutage() string {
	switch {
	case s.Kind == Bootstrap:
		return ""
	case s.Stopped == nil:
		return "none"
	}
	return Duration(s.Took.D())
}

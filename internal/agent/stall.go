package agent

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// stall puts on the timeline when a primary that has taken writes answers none. The
// term's first write is awaited by the switch itself.
type stall struct {
	timeline *timeline.Recorder
	came     cluster.Instant // when the last write of this term came back; 0: none has
	span     *timeline.Running
}

// saw takes in what came of a write. One that took longer than patience is a stall even
// though it came back.
func (s *stall) saw(w detect.WriteAttempt, patience time.Duration) {
	switch w.Outcome {
	case detect.WriteDone:
		switch slow := w.EndedAt.Sub(w.StartedAt); {
		case s.span != nil:
			s.span.End(timeline.OK, "")
			s.span = nil
		case s.came != 0 && slow > patience:
			s.timeline.Since(timeline.StepStall, w.StartedAt, "").End(timeline.OK,
				"a write took "+slow.Round(time.Millisecond).String())
		}
		s.came = w.EndedAt

	case detect.WriteExpectedError, detect.WriteLocked, detect.WriteNoConnection:

		// It is somebody's doing, or no word about writing.
	default:
		if s.span == nil && s.came != 0 {
			why := w.Message
			if w.Outcome == detect.WriteAwaitsAck {
				why = "commits wait for a replica's acknowledgement"
			}
			s.span = s.timeline.Since(timeline.StepStall, s.came, why)
		}
	}
}

// lasts reports that writes do not come back now.
func (s *stall) lasts() bool { return s.span != nil }

// over notes that this node does not serve any more.
func (s *stall) over() {
	if s.span != nil {
		s.span.End(timeline.Failed, "no write has come back since")
	}
	s.span, s.came = nil, 0
}

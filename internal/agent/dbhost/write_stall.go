package dbhost

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// writeStallTracker records in the timeline when a primary that has accepted writes stops
// completing them. The time before a new primary's first write is not a stall, because it counts as
// part of the failover or switchover.
type writeStallTracker struct {
	timeline    *timeline.Recorder
	lastSuccess cluster.Instant // end of the last successful write in this epoch; 0 if none
	stallEvent  *timeline.RunningStep
}

// writeProbeSlack is how long after its regular start a write probe counts as overdue.
const writeProbeSlack = 250 * time.Millisecond

// observe records the result of a write probe. A write that took longer than threshold counts as a
// stall even if it succeeded. The next probe starts after interval.
func (s *writeStallTracker) observe(w detect.WriteAttempt, threshold, interval time.Duration) {
	switch w.Outcome {
	case detect.WriteDone:
		switch slow := w.EndedAt.Sub(w.StartedAt); {
		case s.stallEvent != nil:
			s.stallEvent.End(timeline.OutcomeOK, "")
			s.stallEvent = nil
		case s.lastSuccess != 0 && slow > threshold:
			s.timeline.BeginStepAt(timeline.StepWriteStall, w.StartedAt, "").End(timeline.OutcomeOK,
				"a write took "+slow.Round(time.Millisecond).String())
		}
		s.lastSuccess = w.EndedAt
		s.timeline.ExpectWrite(w.EndedAt, w.EndedAt.Add(interval+writeProbeSlack))

	case detect.WriteExpectedError, detect.WriteLocked, detect.WriteNoConnection:

		// These probe results are not a write stall: an operator or a client caused them, or they
		// do not show whether the server can write.
		s.timeline.ExpectWrite(0, 0)
	default:
		if s.stallEvent == nil && s.lastSuccess != 0 {
			why := w.Message
			if w.Outcome == detect.WriteAwaitsAck {
				why = "commits wait for a replica's acknowledgement"
			}
			s.stallEvent = s.timeline.BeginFailureAfter(timeline.StepWriteStall, s.lastSuccess, w.StartedAt.Sub(s.lastSuccess), why)
		}
	}
}

// isStalled reports whether writes are currently stalled.
func (s *writeStallTracker) isStalled() bool { return s.stallEvent != nil }

// reset records that this node is no longer the serving primary.
func (s *writeStallTracker) reset() {
	if s.stallEvent != nil {
		s.stallEvent.End(timeline.OutcomeFailed, "no write has completed since")
	}
	s.stallEvent, s.lastSuccess = nil, 0
	s.timeline.ExpectWrite(0, 0)
}

// recordWriteProbe tells the history whether clients can write. Unlike a stall, that includes locks and
// a server that is read-only.
func recordWriteProbe(history *timeline.Recorder, v db.ProbeOutcome) {
	switch v {
	case db.VerdictOK:
		history.RecordCompletedWrite()
	case db.VerdictLockWait:
		history.RecordFailedWrite(cluster.WritesLocked, "")
	case db.VerdictAckWait:
		history.RecordFailedWrite(cluster.CommitsBlocked, "")
	case db.VerdictDiskFull:
		history.RecordFailedWrite(cluster.PrimaryDiskFull, "")
	case db.VerdictDiskReadOnly:
		history.RecordFailedWrite(cluster.PrimaryDiskReadOnly, "")
	case db.VerdictReadOnly:
		history.RecordFailedWrite(cluster.PrimaryCannotWrite, "the server is read-only")
	case db.VerdictTimeout:
		history.RecordFailedWrite(cluster.PrimaryCannotWrite, "a write does not complete")
	default:
		history.CancelWriteProbe()
	}
}

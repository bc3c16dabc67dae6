package detect

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ClientLoad describes the long statements of clients. They can delay a write until it reaches its
// commit, through any queue or resource that they share with it. They do not explain a stuck commit.
type ClientLoad struct {
	At               cluster.Instant // when the server listed its sessions; 0 if it has not
	HasPendingCommit bool
	Threads          []int // the threads of the statements
	HasPacedByClient bool  // a statement sleeps, or waits for its client
	// IsProcessRunnable stands in for the statements whose threads were not sampled. It is false if there are none.
	IsProcessRunnable bool
}

// Stall says where the writes of a slow server wait.
type Stall uint8

// The kinds of stall. Except with StallUnknown, the server answers and its disks work.
const (
	StallUnknown Stall = iota
	StallBeforeCommit
	StallInCommit
)

// maxListAgeHangFactor times timing.hang limits how long an overload is inferred from an old list of
// sessions. Without a new list, a commit that has become stuck since then is not visible.
const maxListAgeHangFactor = 5

func (p ProgressTracker) observeClientLoad(last, s ActivitySample, hangTimeout time.Duration) ProgressTracker {
	hasAnswered := s.ClientLoad.At > last.ClientLoad.At
	switch {
	case s.IsDiskUnfit || s.hasWaitedForDiskSince(last):
		p.stall = StallUnknown
	case !hasAnswered && !s.ServesOtherClients:
		// The overload also delays the query for the sessions, so the kernel's evidence must suffice.
		wasOverloaded := p.stall == StallBeforeCommit && p.overload.At >= s.ClientLoad.At
		if wasOverloaded && s.At.Sub(s.ClientLoad.At) <= maxListAgeHangFactor*hangTimeout && s.hasWorkingThreadSince(last) {
			p.overload.At = s.At
		}
	case s.ClientLoad.HasPendingCommit && (hasAnswered || p.binlogWrite.At < s.ClientLoad.At):
		p.stall, p.stallSeenAt = StallInCommit, s.At
	default:
		p.stall, p.stallSeenAt = StallBeforeCommit, s.At
		if s.ServesOtherClients || s.hasRunStatementsSince(last) {
			p.overload = ProgressEvidence{s.At, "running the statements of clients"}
		}
	}
	return p
}

// hasWaitedForDiskSince reports whether a thread has waited for one disk request during the whole interval.
func (s ActivitySample) hasWaitedForDiskSince(last ActivitySample) bool {
	for id, is := range s.Threads {
		if was := last.Threads[id]; is.Blocked && was.Blocked && is.ContextSwitches == was.ContextSwitches {
			return true
		}
	}
	return false
}

// hasRunStatementsSince reports whether a long statement is working. In a deadlocked server, all of them wait.
func (s ActivitySample) hasRunStatementsSince(last ActivitySample) bool {
	return s.ClientLoad.HasPacedByClient || s.hasWorkingThreadSince(last)
}

// hasWorkingThreadSince is the part of hasRunStatementsSince that needs no response from the server.
func (s ActivitySample) hasWorkingThreadSince(last ActivitySample) bool {
	if s.ClientLoad.IsProcessRunnable && last.ClientLoad.IsProcessRunnable {
		return true
	}
	return slices.ContainsFunc(s.ClientLoad.Threads, func(id int) bool {
		was, isKnown := last.Threads[id]
		return s.Threads[id].Runnable || isKnown && s.Threads[id].HasWorkedSince(was)
	})
}

// HasWorkedSince reports whether a thread has used or waited for a CPU, or has completed disk requests.
func (t ThreadSample) HasWorkedSince(was ThreadSample) bool {
	usesDisk := t.Blocked && was.Blocked && t.ContextSwitches > was.ContextSwitches
	waitsForCPU := t.Runnable && was.Runnable && t.ContextSwitches == was.ContextSwitches // a thread that polls sleeps in between
	return usesDisk || waitsForCPU || t.CPU-was.CPU >= minimumCPU
}

// IsOverloaded reports whether, within maxAge, the server has worked for its clients but logged no commit.
func (p ProgressTracker) IsOverloaded(now cluster.Instant, maxAge time.Duration) bool {
	return p.overload.IsYoungerThan(now, maxAge) && !p.binlogWrite.IsYoungerThan(now, maxAge)
}

// Stall returns where writes wait, if the server has shown that within maxAge.
func (p ProgressTracker) Stall(now cluster.Instant, maxAge time.Duration) Stall {
	if now.Sub(p.stallSeenAt) >= maxAge {
		return StallUnknown
	}
	return p.stall
}

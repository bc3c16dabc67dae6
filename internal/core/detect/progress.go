package detect

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Task is what a thread of the server does that commits or a fence can wait for.
type Task uint8

// The tasks. Threads without one, such as those of queries and of background flushing, are never
// evidence of progress: they also run in a server whose commits are deadlocked.
const (
	NoTask     Task = iota
	SyncLog         // it waits in fsync of a binary log
	WriteLog        // it waits in another write to a binary log or the redo log
	RemoveFile      // it waits while the kernel removes or truncates a file
	RunCommit       // its session commits, or removes a table or logs
	EndSession      // its session was killed and has not ended yet
)

// Thread is one sample of a thread.
type Thread struct {
	Task     Task
	Blocked  bool // in an uninterruptible wait, as for a disk
	Runnable bool
	CPU      time.Duration
	Sleeps   uint64 // voluntary context switches
	// DiskWritten counts the bytes that the disk it waits for has written or discarded; 0: unknown.
	DiskWritten uint64
}

// Engine is one sample of InnoDB's counters.
type Engine struct {
	At        cluster.Instant   // 0: there is no sample
	Rows      map[string]uint64 // changed by each of the largest open transactions
	RedoFull  bool              // writers may have to wait for a checkpoint
	Flushed   uint64            // grows when pages are written
	FreeWaits uint64            // waits for a free page in the buffer pool
}

// Sample is what a server was doing at one time.
type Sample struct {
	At cluster.Instant
	// LogWritten and LogSent compare the binary logs with the previous sample. LogSent is set
	// only while commits wait for an acknowledgement.
	LogWritten, LogSent bool
	// ServesOthers says that the server answers clients while the agent's SELECT 1 is queued.
	ServesOthers bool
	Threads      map[int]Thread
	Engine       Engine
}

// Evidence is the newest sign of progress of one kind. The zero value is none.
type Evidence struct {
	At   cluster.Instant
	What string
}

// Within reports whether the evidence is younger than the limit.
func (e Evidence) Within(now cluster.Instant, limit time.Duration) bool {
	return e.At != 0 && now.Sub(e.At) < limit
}

func newest(all ...Evidence) (e Evidence) {
	for _, other := range all {
		if other.At > e.At {
			e = other
		}
	}
	return e
}

const (
	// activityHangs is for how many times timing.hang activity excuses commits that show no other
	// progress. Activity, such as CPU time, has no counter that must end: it could be an endless loop.
	activityHangs = 20
	// cleanupLimit is the same limit for a fence. It is longer, because no client waits for it.
	cleanupLimit = 30 * time.Minute
	// minimumCPU is more than a thread that waits for a lock uses between two samples.
	minimumCPU = 15 * time.Millisecond
	// minimumDiskRate, in bytes a second, is what a disk must write to count as busy, not hung.
	minimumDiskRate = 1 << 20
)

// Progress distinguishes a busy server from a hung one, by the samples of one period in which the
// agent waits for it. It is a value: Observe returns the next one. The zero value has seen nothing.
type Progress struct {
	began cluster.Instant
	last  Sample

	logged, synced, sent, undone Evidence // finite work
	active, cleaning             Evidence // activity
}

// Observe takes in a sample.
func (p Progress) Observe(s Sample, hang time.Duration) Progress {
	last := p.last
	p.last = s
	if p.began == 0 {
		p.began = s.At
		return p
	}
	if s.LogWritten {
		p.logged = Evidence{s.At, "writing the binary log"}
	}
	if s.LogSent {
		p.sent = Evidence{s.At, "sending the binary log to a replica"}
	}

	var activity, cleanup string
	if s.ServesOthers {
		activity = "answering other clients"
	}
	if last.Engine.At != 0 && s.Engine.At > last.Engine.At {
		if s.Engine.hasUndoneSince(last.Engine) {
			p.undone = Evidence{s.At, "rolling back a transaction"}
		}
		if s.Engine.hasMadeRoomSince(last.Engine) {
			activity = "flushing pages to make room for writes"
		}
	}
	for id, was := range last.Threads {
		switch is, exists := s.Threads[id]; {
		case !exists:
		case was.Task == SyncLog && is.Sleeps > was.Sleeps:
			// Only a completed request wakes a thread in fsync.
			p.synced = Evidence{s.At, "syncing the binary log"}
		case was.Task == EndSession:
			cleanup = cmp.Or(is.activitySince(was, s.At.Sub(last.At)), cleanup)
		default:
			activity = cmp.Or(is.activitySince(was, s.At.Sub(last.At)), activity)
		}
	}

	unproven := s.At.Sub(max(p.began, p.logged.At, p.synced.At, p.undone.At))
	if activity != "" && unproven <= activityHangs*hang {
		p.active = Evidence{s.At, activity}
	}
	if cleanup != "" && unproven <= cleanupLimit {
		p.cleaning = Evidence{s.At, cleanup}
	}
	return p
}

func (e Engine) hasUndoneSince(before Engine) bool {
	for id, rows := range e.Rows {
		if rows < before.Rows[id] {
			return true
		}
	}
	return false
}

func (e Engine) hasMadeRoomSince(before Engine) bool {
	return e.Flushed > before.Flushed && (e.RedoFull || e.FreeWaits > before.FreeWaits)
}

// activitySince describes how a thread has worked on its task since an earlier sample; empty if it has not.
func (t Thread) activitySince(was Thread, elapsed time.Duration) string {
	if t.Task == NoTask || was.Task == NoTask {
		return ""
	}
	blocked := t.Blocked && was.Blocked
	if blocked && t.Sleeps == was.Sleeps {
		if was.DiskWritten != 0 && float64(t.DiskWritten) >= float64(was.DiskWritten)+minimumDiskRate*elapsed.Seconds() {
			return "waiting for a busy disk"
		}
		return ""
	}
	works := t.CPU-was.CPU >= minimumCPU || t.Runnable && was.Runnable || blocked && t.Task != WriteLog
	switch {
	case !works || t.Task == WriteLog && was.Task == WriteLog: // the redo log is also written in the background
		return ""
	case t.Task == RemoveFile:
		return "removing a large file"
	case t.Task == EndSession:
		return "ending a killed session"
	}
	return "running a commit or DDL statement"
}

// OfCommits returns the progress that excuses a write which does not complete.
func (p Progress) OfCommits() Evidence { return newest(p.logged, p.synced, p.active) }

// OfServer returns the progress that excuses a status query which is not answered. That query
// can queue behind a commit that waits for its acknowledgement.
func (p Progress) OfServer() Evidence { return newest(p.OfCommits(), p.sent) }

// OfFence returns the progress that excuses a server which does not turn read-only.
func (p Progress) OfFence() Evidence { return newest(p.OfCommits(), p.undone, p.cleaning) }

// OfPromotion returns a candidate's progress besides applying: it uses no CPU, or changes no position.
func (p Progress) OfPromotion() Evidence { return newest(p.synced, p.undone, p.active) }

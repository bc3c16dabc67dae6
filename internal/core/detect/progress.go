package detect

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ThreadTask is a kind of work in a database server thread that can delay commits or fencing.
type ThreadTask uint8

// The kinds of thread task. The activity of threads with other tasks, such as queries and
// background flushing, never counts as progress. That activity continues even when the server's
// commits are deadlocked. See ClientLoad for queries that delay a write before its commit.
const (
	NoTask     ThreadTask = iota
	SyncLog               // the thread waits in fsync of a binary log
	WriteLog              // the thread waits in a write to a binary log or the redo log
	RemoveFile            // the thread waits while the kernel removes or truncates a file
	RunCommit             // the thread's session is committing, or is removing a table or logs
	EndSession            // the thread's session was killed and has not ended yet
)

// ThreadSample is one sample of a server thread.
type ThreadSample struct {
	Task            ThreadTask
	Blocked         bool // the thread is in uninterruptible sleep, for example waiting for a disk
	Runnable        bool
	CPU             time.Duration
	ContextSwitches uint64 // number of voluntary context switches of the thread
	// DiskWritten is the number of bytes written or discarded on the disk that the thread is
	// waiting for. It is 0 if unknown.
	DiskWritten uint64
}

// InnoDBSample is one sample of InnoDB's counters.
type InnoDBSample struct {
	At        cluster.Instant   // when the sample was taken; 0 if there is no sample
	Rows      map[string]uint64 // rows changed by each of the largest open transactions
	RedoFull  bool              // the redo log is so full that writers may have to wait for a checkpoint
	Flushed   uint64            // a counter that grows when InnoDB writes pages
	FreeWaits uint64            // number of waits for a free page in the buffer pool
}

// ActivitySample describes the activity of a server at one time.
type ActivitySample struct {
	At cluster.Instant
	// LogWritten is true if the server has written to its binary log since the previous sample.
	// LogSent is true if it has sent binary log data since then, and is set only while commits wait
	// for an acknowledgement.
	LogWritten, LogSent bool
	// ServesOtherClients is true if the server responds to clients while the agent's SELECT 1 is
	// queued.
	ServesOtherClients bool
	Threads            map[int]ThreadSample
	InnoDBSample       InnoDBSample
	ClientLoad         ClientLoad
	IsDiskUnfit        bool // the data directory's disk is full or read-only
}

// ProgressEvidence records when a server last showed one kind of progress, and what it was doing.
// The zero value means that there is no evidence.
type ProgressEvidence struct {
	At   cluster.Instant
	What string
}

// IsYoungerThan reports whether progress was seen less than limit before now.
func (e ProgressEvidence) IsYoungerThan(now cluster.Instant, limit time.Duration) bool {
	return e.At != 0 && now.Sub(e.At) < limit
}

func newestProgressEvidence(all ...ProgressEvidence) (e ProgressEvidence) {
	for _, other := range all {
		if other.At > e.At {
			e = other
		}
	}
	return e
}

const (
	// maxActivityHangFactor limits how long server activity alone, such as CPU use, counts as
	// progress of commits. The limit is this factor times timing.hang. Such activity does not prove
	// that the work will end: it could be an endless loop.
	maxActivityHangFactor = 20
	// cleanupLimit is how long the cleanup of a killed session counts as progress during fencing.
	// It is longer than the limit for commits, because no client waits for the cleanup.
	cleanupLimit = 30 * time.Minute
	// minimumCPU is the least CPU time that a thread must use between two samples to count as
	// working. A thread that waits for a lock uses less.
	minimumCPU = 15 * time.Millisecond
	// minimumDiskRate is the write rate, in bytes per second, at which a disk counts as busy
	// instead of hung.
	minimumDiskRate = 1 << 20
)

// ProgressTracker distinguishes a busy server from a hung one, using the samples taken while the
// agent waits for the server. It is a value type: Observe returns the updated tracker. The zero
// value is ready to use.
type ProgressTracker struct {
	startedAt  cluster.Instant
	lastSample ActivitySample

	binlogWrite, binlogSync, binlogSend, rollback ProgressEvidence // evidence of work that is certain to end
	otherActivity, sessionCleanup                 ProgressEvidence // evidence of activity that could be endless

	overload    ProgressEvidence // has no time limit, because the load would follow a failover
	stall       Stall
	stallSeenAt cluster.Instant
}

// Observe records one more sample of the server's activity, and returns the updated tracker.
func (p ProgressTracker) Observe(sample ActivitySample, hangTimeout time.Duration) ProgressTracker {
	last := p.lastSample
	p.lastSample = sample
	if p.startedAt == 0 {
		p.startedAt = sample.At
		return p
	}
	if sample.LogWritten {
		p.binlogWrite = ProgressEvidence{sample.At, "writing the binary log"}
	}
	if sample.LogSent {
		p.binlogSend = ProgressEvidence{sample.At, "sending the binary log to a replica"}
	}

	p = p.observeClientLoad(last, sample, hangTimeout)

	var activity, cleanup string
	if sample.ServesOtherClients {
		activity = "answering other clients"
	}
	if last.InnoDBSample.At != 0 && sample.InnoDBSample.At > last.InnoDBSample.At {
		if sample.InnoDBSample.hasRolledBackSince(last.InnoDBSample) {
			p.rollback = ProgressEvidence{sample.At, "rolling back a transaction"}
		}
		if sample.InnoDBSample.hasFlushedToFreeSpaceSince(last.InnoDBSample) {
			activity = "flushing pages to make room for writes"
		}
	}
	for id, was := range last.Threads {
		switch is, exists := sample.Threads[id]; {
		case !exists:
		case was.Task == SyncLog && is.ContextSwitches > was.ContextSwitches:
			// A thread in fsync wakes up only when a disk request completes, so a context switch
			// shows progress.
			p.binlogSync = ProgressEvidence{sample.At, "syncing the binary log"}
		case was.Task == EndSession:
			cleanup = cmp.Or(is.describeActivitySince(was, sample.At.Sub(last.At)), cleanup)
		default:
			activity = cmp.Or(is.describeActivitySince(was, sample.At.Sub(last.At)), activity)
		}
	}

	unproven := sample.At.Sub(max(p.startedAt, p.binlogWrite.At, p.binlogSync.At, p.rollback.At))
	if activity != "" && unproven <= maxActivityHangFactor*hangTimeout {
		p.otherActivity = ProgressEvidence{sample.At, activity}
	}
	if cleanup != "" && unproven <= cleanupLimit {
		p.sessionCleanup = ProgressEvidence{sample.At, cleanup}
	}
	return p
}

func (e InnoDBSample) hasRolledBackSince(before InnoDBSample) bool {
	for id, rows := range e.Rows {
		if rows < before.Rows[id] {
			return true
		}
	}
	return false
}

func (e InnoDBSample) hasFlushedToFreeSpaceSince(before InnoDBSample) bool {
	return e.Flushed > before.Flushed && (e.RedoFull || e.FreeWaits > before.FreeWaits)
}

// describeActivitySince describes the work that a thread has done on its task since an earlier
// sample. It returns "" if there was none.
func (t ThreadSample) describeActivitySince(earlier ThreadSample, elapsed time.Duration) string {
	if t.Task == NoTask || earlier.Task == NoTask {
		return ""
	}
	blocked := t.Blocked && earlier.Blocked
	if blocked && t.ContextSwitches == earlier.ContextSwitches {
		if earlier.DiskWritten != 0 && float64(t.DiskWritten) >= float64(earlier.DiskWritten)+minimumDiskRate*elapsed.Seconds() {
			return "waiting for a busy disk"
		}
		return ""
	}
	works := t.CPU-earlier.CPU >= minimumCPU || t.Runnable && earlier.Runnable || blocked && t.Task != WriteLog
	switch {
	case !works || t.Task == WriteLog && earlier.Task == WriteLog: // redo log writes prove nothing: they also happen in the background
		return ""
	case t.Task == RemoveFile:
		return "removing a large file"
	case t.Task == EndSession:
		return "ending a killed session"
	}
	return "running a commit or DDL statement"
}

// ProgressExplainingSlowCommit returns the latest evidence that a server whose write does not
// complete is busy rather than hung.
func (p ProgressTracker) ProgressExplainingSlowCommit() ProgressEvidence {
	return newestProgressEvidence(p.binlogWrite, p.binlogSync, p.otherActivity, p.overload)
}

// ProgressExplainingSlowStatusQuery returns the latest evidence that a server that does not answer a
// status query is busy rather than hung. The query can be queued behind a commit that waits for a
// semi-sync acknowledgement.
func (p ProgressTracker) ProgressExplainingSlowStatusQuery() ProgressEvidence {
	return newestProgressEvidence(p.ProgressExplainingSlowCommit(), p.binlogSend)
}

// ProgressExplainingSlowFencing returns the latest evidence that a server that is slow to become
// read-only is busy rather than hung.
func (p ProgressTracker) ProgressExplainingSlowFencing() ProgressEvidence {
	return newestProgressEvidence(p.ProgressExplainingSlowCommit(), p.rollback, p.sessionCleanup)
}

// ProgressExplainingSlowPromotion returns the latest evidence that the server being promoted is
// busy with work other than applying transactions, such as a binary log sync or a rollback. Such
// work is easy to mistake for a hang: it uses no CPU, or does not change the GTID position.
func (p ProgressTracker) ProgressExplainingSlowPromotion() ProgressEvidence {
	return newestProgressEvidence(p.binlogSync, p.rollback, p.otherActivity)
}

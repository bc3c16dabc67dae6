package dbhost

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// eventRecordInterval is how often the primary records which scheduled events are enabled.
const eventRecordInterval = 10 * time.Second

// runWriteProbes periodically checks that a write completes on the primary, because no other check
// detects a full or stuck disk. A commit that waits for a semi-sync acknowledgement or a lock does
// not count as a failure. The user-defined write statement, if configured, must also succeed.
func (h *Host) runWriteProbes(ctx context.Context) {
	var own, business detect.WriteProbeTracker
	var recorded cluster.Instant
	var commits blockedCommitDetector
	var wasInHandoff bool
	for next := range clock.Wakeups(ctx, nil) {
		now := h.opts.ActiveConfig()
		next.Reset(now.Config.Detection.Normal)
		r, facts := h.executor.ClusterState()
		allowed := reconcile.PlanBackgroundWork(h.opts.Config.Node, r)
		if !allowed.WriteProbes || !h.process.Alive() {
			own, business, commits = detect.WriteProbeTracker{}, detect.WriteProbeTracker{}, blockedCommitDetector{}
			if allowed.WriteProbes {
				h.opts.Timeline.RecordFailedWrite(cluster.PrimaryDown, "the server is not running")
			}
			h.blocks.observeProbe(detect.WriteAttempt{})
			h.blocks.wakeIf(r.Phase == cluster.PhaseHandoff && h.IsPrimary() && wasInHandoff) // an ordinary handoff ends sooner
			wasInHandoff = r.Phase == cluster.PhaseHandoff
			h.progress.write.end()
			h.progress.awaitsAck.Store(false)
			h.writeTimedOut.Store(false)
			h.lastWriteDuration.Store(0)
			h.opts.Loop.OnWriteProbeResult(WriteProbeResult{})
			next.Reset(clock.TimeUntilNextTick(now.Config.Detection.Normal))
			continue
		}

		wasInHandoff = false
		if at := h.opts.Clock.Now(); at.Sub(recorded) > eventRecordInterval {
			h.recordScheduledEvents(ctx)
			recorded = at
		}
		// Limit each write probe to the hang timeout, so that the agent inspects the host for the
		// cause of a stall at least that often.
		hang := now.Settings.HangTimeout
		timeout := min(hang, own.NextProbeTimeout(h.opts.Clock.Now(), h.hangTimeout(now.Settings)))
		starved := h.watchCPUStarvation(ctx, timeout)
		h.progress.write.begin(h.opts.Clock.Now())
		h.opts.Timeline.BeginWriteProbe()
		attempt, response := h.probeWrite(ctx, timeout, h.Database.WriteProbe, classifyBuiltinWriteProbe)
		if overload := h.describeOverload(attempt.Outcome); overload != "" {
			h.opts.Timeline.RecordFailedWrite(cluster.PrimaryOverloaded, overload)
		} else {
			recordWriteProbe(h.opts.Timeline, response.Verdict)
		}
		if starved() {
			hang = h.hangTimeout(now.Settings)
		}
		if attempt.Outcome != detect.WriteTimedOut && attempt.Outcome != detect.WriteAwaitsAck {
			h.progress.write.end()
		}
		h.progress.awaitsAck.Store(attempt.Outcome == detect.WriteAwaitsAck)
		commits.observe(attempt, h.observer.isServerHung())
		own = own.Observe(attempt).WithServerProgress(h.progress.lastProgress().ProgressExplainingSlowCommit().At)
		h.blocks.observeProbe(attempt)
		h.blocks.observeReadOnly(response.Verdict, facts[h.opts.Config.Node].Server)
		if attempt.Outcome == detect.WriteDone {
			h.lastWriteDuration.Store(int64(max(attempt.EndedAt.Sub(attempt.StartedAt), 1)))
			h.stoppedBinlog.onCommittedProbe(ctx, attempt.EndedAt, h.Database.BinaryLogs)
		}
		p := WriteProbeResult{Attempt: attempt, RefusalReason: response.RefusalReason, BlockedDetail: commits.describeBlockedCommits(h.opts.Clock.Now(), hang)}
		p.FailureReason, p.FailureDetail = own.PersistentFailureReason(hang)
		if statement := now.Config.ServerConfigOf(h.opts.Config.Node).BusinessQueries.Write; statement == "" {
			business = detect.WriteProbeTracker{}
		} else {
			business = h.runCustomWriteProbe(ctx, business, statement, now.Config.Detection.Timeout.Business)
			if why, stuck := business.PersistentFailureReason(h.hangTimeout(now.Settings)); business.HasSucceeded && p.FailureDetail == "" && why != cluster.NoReason {
				p.FailureReason, p.FailureDetail = why, "server.business.write: "+stuck
			}
			if detail, failing := business.LastFailure(); failing && !business.HasSucceeded {
				p.BusinessError = detail
			}
			p.BusinessError = cmp.Or(p.BusinessError, business.LastRefusalMessage())
		}

		if response.Verdict == db.VerdictNoSchema && allowed.RecreateSchema {
			p.RefusalReason = h.recreateBatonSchema(ctx, r.Epoch)
		}
		if p.FailureReason == cluster.PrimaryCannotWrite {
			p.FailureDetail = h.progress.withOldestStatements(p.FailureDetail)
		}
		h.writeTimedOut.Store(own.LastProbeTimedOut())
		if _, failing := own.LastFailure(); failing || attempt.Outcome == detect.WriteAwaitsAck {
			next.Reset(now.Config.Detection.Critical)
		}
		h.opts.Loop.OnWriteProbeResult(p)
	}
}

// runCustomWriteProbe runs the user-defined write statement. If the statement times out while the
// server makes progress, Baton's own write probe runs too. That probe shows whether all commits are
// slow or only this statement is stuck.
func (h *Host) runCustomWriteProbe(ctx context.Context, writes detect.WriteProbeTracker, statement string, limit time.Duration) detect.WriteProbeTracker {
	h.progress.businessWrite.begin(h.opts.Clock.Now())
	defer h.progress.businessWrite.end()
	probe := func(ctx context.Context) db.ProbeResult { return h.Database.CustomQueryProbe(ctx, statement) }
	result, _ := h.probeWrite(ctx, limit, probe, classifyCustomWriteProbe)
	writes = writes.Observe(result)
	if result.Outcome != detect.WriteTimedOut {
		return writes
	}
	if h.progress.lastProgress().ProgressExplainingSlowCommit().At < result.StartedAt {
		return writes
	}
	if own, _ := h.probeWrite(ctx, limit/5, h.Database.WriteProbe, classifyBuiltinWriteProbe); own.Outcome != detect.WriteDone {
		return writes.WithServerProgress(h.progress.lastProgress().ProgressExplainingSlowCommit().At)
	}
	result, _ = h.probeWrite(ctx, limit/5, probe, classifyCustomWriteProbe) // retry, because the commit queue may have cleared just now
	return writes.Observe(result)
}

// watchCPUStarvation starts to check, after half of the probe's timeout, whether the server is
// running or waiting for a CPU. The returned function ends the checks and reports whether the
// server was seen in either state. If it was not, a longer timeout would not help.
func (h *Host) watchCPUStarvation(ctx context.Context, probeTimeout time.Duration) (starved func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	var seen atomic.Bool
	late := time.AfterFunc(probeTimeout/2, func() {
		for !seen.Load() && clock.Sleep(ctx, probeTimeout/12) {
			seen.Store(hoststat.IsRunnable(h.process.pid()))
		}
	})
	return func() bool {
		late.Stop()
		cancel()
		return seen.Load()
	}
}

// hangTimeout returns how long the server may be unresponsive before it counts as hung. The timeout
// is longer if the server may only be waiting for a CPU.
func (h *Host) hangTimeout(s cluster.Settings) time.Duration {
	if h.opts.Platform.IsCPUQueueLong() {
		return max(s.HangTimeout, 2*s.GracePeriod())
	}
	return s.HangTimeout
}

// recreateBatonSchema recreates Baton's schema after it was dropped, and writes the marker of the
// current epoch. Without the marker, this server's data would look older than the data of any
// server that still has a marker. It returns the reason for a failure, or "".
func (h *Host) recreateBatonSchema(ctx context.Context, epoch cluster.Epoch) string {
	ctx, cancel := context.WithTimeout(ctx, h.opts.ActiveConfig().Settings.HangTimeout)
	defer cancel()
	err := h.Database.EnsureSchema(ctx)
	if err == nil {
		err = h.Database.WriteEpochMarker(ctx, epoch, h.opts.Config.Node)
	}
	if err != nil {
		return fmt.Sprintf("the schema %s is missing on the primary and could not be recreated: %v", db.Schema, err)
	}
	h.opts.Log.Warn("Baton's schema or its tables had been dropped and were recreated", "schema", db.Schema, "epoch", epoch)
	return ""
}

// probeWrite runs one write probe, and inspects the host if the write did not complete.
func (h *Host) probeWrite(ctx context.Context, timeout time.Duration, probe func(context.Context) db.ProbeResult,
	classify func(db.ProbeOutcome) detect.WriteOutcome) (detect.WriteAttempt, db.ProbeResult) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w := detect.WriteAttempt{StartedAt: h.opts.Clock.Now()}
	response := probe(ctx)
	if w.EndedAt = h.opts.Clock.Now(); h.isBlockedByAckWait(w, response.Verdict) {
		response.Verdict = db.VerdictAckWait
	}
	if response.Verdict == db.VerdictConnectionLost && h.process.isUnreachableSinceFound() {
		response.Verdict = db.VerdictDenied
	}
	w.Outcome = classify(response.Verdict)
	w.Message = strings.TrimSpace(string(response.Verdict) + " " + response.Detail)
	if response.Verdict == db.VerdictTimeout && response.Detail != "" {
		w.Message = response.Detail // the detail already says that the probe timed out
	}
	if w.Outcome != detect.WriteDone && w.Outcome != detect.WriteExpectedError && w.Outcome != detect.WriteAwaitsAck {
		if d := h.disk.Load(); d != nil {
			w.Disk = *d
		}
		w.BlockedThreads = hoststat.BlockedThreads(h.process.pid())
	}
	return w, response
}

// isBlockedByAckWait reports whether the server's status shows an acknowledgement wait that a failed probe
// could not detect. Waiting commits may block the probe's logins, or occupy all threads of a thread pool.
func (h *Host) isBlockedByAckWait(w detect.WriteAttempt, v db.ProbeOutcome) bool {
	switch v {
	case db.VerdictTimeout:
		return cluster.Instant(h.observer.ackWaitSeenAt.Load()) > w.StartedAt.Add(w.EndedAt.Sub(w.StartedAt)/3)
	case db.VerdictDenied:
		_, facts := h.opts.ClusterState()
		server := facts[h.opts.Config.Node].Server
		return server.IsReadable() && server.SemiSyncSource.Stuck
	}
	return false
}

// classifyBuiltinWriteProbe converts the result of Baton's own write probe to a
// detect.WriteOutcome.
func classifyBuiltinWriteProbe(v db.ProbeOutcome) detect.WriteOutcome {
	switch v {
	case db.VerdictOK:
		return detect.WriteDone
	case db.VerdictAckWait:
		return detect.WriteAwaitsAck
	case db.VerdictReadOnly, db.VerdictNoSchema, db.VerdictKilled:
		return detect.WriteExpectedError
	case db.VerdictLockWait:
		return detect.WriteLocked
	case db.VerdictTooManyConnections:
		return detect.WriteNoConnection
	case db.VerdictDenied, db.VerdictBadStatement:
		return detect.WriteRefused
	case db.VerdictDiskFull:
		return detect.WriteDiskFull
	case db.VerdictDiskReadOnly:
		return detect.WriteDiskReadOnly
	case db.VerdictTimeout:
		return detect.WriteTimedOut
	}
	return detect.WriteFailed
}

// classifyCustomWriteProbe converts the result of the user-defined write statement to a
// detect.WriteOutcome. Unlike in classifyBuiltinWriteProbe, a missing table counts as a refused
// write: nothing was written, and the table is missing on the replicas too.
func classifyCustomWriteProbe(v db.ProbeOutcome) detect.WriteOutcome {
	if v == db.VerdictNoSchema {
		return detect.WriteRefused
	}
	return classifyBuiltinWriteProbe(v)
}

// WriteProbeResult summarizes the results of the write probes.
type WriteProbeResult struct {
	Attempt detect.WriteAttempt // the last of Baton's own writes

	FailureReason cluster.Reason // why writes fail; cluster.NoReason if they complete
	FailureDetail string         // describes why writes do not complete
	BusinessError string         // error of the user-defined write, if refused or never successful in this epoch
	BlockedDetail string         // describes commits that are blocked in a hung server

	RefusalReason string // why the server rejects Baton's own write
}

// watchDisk polls the disk of the server's data directory. It runs in its own goroutine, because
// even this check can hang on a network file system.
func (h *Host) watchDisk(ctx context.Context) {
	var unfit string
	for next := range clock.Wakeups(ctx, nil) {
		next.Reset(clock.TimeUntilNextTick(h.opts.ActiveConfig().Config.Detection.Normal))
		dir := cmp.Or(h.process.dataDir(), h.opts.ActiveConfig().Config.ServerConfigOf(h.opts.Config.Node).DataDir)
		if dir == "" {
			continue // no server has been seen yet
		}
		d, err := hoststat.ReadDisk(dir)
		if err != nil {
			h.opts.Log.Debug("failed to check the data directory's disk", "err", err)
			continue
		}
		h.disk.Store(&d)
		if why := d.WhyServerCannotStart(); why != unfit {
			h.opts.Log.Info("the state of the data directory's disk changed", "dir", dir, "unfit", why, "free", d.Free)
			unfit = why
			h.opts.Loop.UpdateNode(func(local *node.Node) { local.SetDiskUnfit(why) })
		}
	}
}

// recordScheduledEvents records which scheduled events are enabled, so that the next primary can enable
// them. It also removes the events about which the operator has decided from the notice.
func (h *Host) recordScheduledEvents(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, h.opts.ActiveConfig().Settings.HangTimeout)
	defer cancel()
	if _, err := h.Database.SaveScheduledEventStates(call); err != nil {
		h.opts.Log.Debug("failed to record the scheduled events", "err", err)
	}
	if _, facts := h.executor.ClusterState(); len(facts[h.opts.Config.Node].FindConditions(cluster.ScheduledEventsUnknown)) == 0 {
		return
	}
	unknown, err := h.Database.ListUnknownEvents(call)
	if err != nil {
		h.opts.Log.Debug("failed to list the scheduled events", "err", err)
		return
	}
	h.opts.Loop.UpdateNode(func(n *node.Node) { n.Conditions.Set(cluster.ScheduledEventsUnknown, strings.Join(unknown, ", ")) })
}

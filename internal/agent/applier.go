package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/relaylog"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// applierWatchAfter is how long an applier must stay in one transaction before it is sampled.
	applierWatchAfter = 400 * time.Millisecond
	// applierInterval is the sampling interval, unless timing.promote_stall requires a shorter one.
	applierInterval = 500 * time.Millisecond
	// applierSamples is the minimum number of samples within timing.promote_stall.
	applierSamples = 5
	// relayScanSlice is the time limit for scanning the relay log between two samples.
	relayScanSlice = 100 * time.Millisecond
)

// applierWatch connects the observer, which notices that the applier stays in one transaction, with
// the goroutine that then samples it. A replica that keeps up is never sampled.
type applierWatch struct {
	self cluster.NodeName
	wake chan struct{}

	mu      sync.Mutex
	server  cluster.ServerFact // the latest reading
	since   cluster.Instant    // when this transaction was first seen; 0 if the applier is idle
	isLong  bool               // the transaction has run long enough to be sampled
	current cluster.LongTransaction
}

// annotate records a server reading and adds the known state of the applier's current transaction
// to it. If a promotion or a commit is waiting for this server, a transaction that is still being
// received also counts.
func (w *applierWatch) annotate(s *cluster.ServerFact, r cluster.Record, now cluster.Instant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isAwaited := isApplierAwaited(w.self, r, *s)
	hasWork := s.Replica.Applier && (isAwaited || isRepointAwaited(w.self, r, s.Replica) ||
		s.Replica.Delay == 0 && !s.Executed.Contains(s.Replica.Received))
	switch {
	case !hasWork:
		w.since, w.current = 0, cluster.LongTransaction{}
	case w.since == 0 || s.Incarnation != w.server.Incarnation || !s.Executed.Equal(w.server.Executed):
		w.since, w.current = now, cluster.LongTransaction{}
	}
	if w.isLong = hasWork && (isAwaited || now.Sub(w.since) >= applierWatchAfter); w.isLong {
		signal(w.wake)
	}
	s.Replica.Backlog.Current = w.current
	w.server = *s
}

// latest returns the latest reading and when the long transaction began; 0 if there is none.
func (w *applierWatch) latest() (cluster.ServerFact, cluster.Instant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isLong {
		return w.server, 0
	}
	return w.server, w.since
}

// update stores the description of the transaction that began at since, unless it has ended.
func (w *applierWatch) update(since cluster.Instant, t cluster.LongTransaction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since == since {
		w.current = t
	}
}

// isRepointAwaited reports whether this server is in the ack set and does not replicate from the primary yet.
func isRepointAwaited(self cluster.NodeName, r cluster.Record, rep cluster.ReplicaFact) bool {
	return r.HasPrimary() && slices.Contains(r.CurrentAckQuorum().Members, self) && (rep.Source != r.Primary || !rep.Started)
}

// isApplierAwaited reports whether a promotion waits for this server to apply what it has received.
func isApplierAwaited(self cluster.NodeName, r cluster.Record, s cluster.ServerFact) bool {
	return r.Phase == cluster.PhasePromoting && (r.Primary == self || r.Source == self) && !s.Executed.Contains(r.Required)
}

// reportApplierProgress reports the applier's progress within long transactions, during which the
// GTID position does not change.
func (h *hostComponents) reportApplierProgress(ctx context.Context, a *Agent) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.applier.wake:
			h.sampleTransaction(ctx, a)
		}
	}
}

// sampleTransaction samples the applier until its position changes. During a promotion it also
// reports progress: without that the candidate would count as stalled.
func (h *hostComponents) sampleTransaction(ctx context.Context, a *Agent) {
	_, since := h.applier.latest()
	if since == 0 {
		return // the wake-up was for the previous transaction
	}
	tracker := transactionTracker{since: since}
	var reader transactionReader
	var sample applierSample
	started := false
	for next := range clock.Wakeups(ctx, nil) {
		server, latest := h.applier.latest()
		if latest != since || !h.process.Alive() {
			return
		}
		interval := min(a.activeConfig().settings.PromoteStallTimeout/applierSamples, applierInterval)
		if !started { // clients may be waiting for a short transaction: do not compete with it
			started = true
			next.Reset(interval / 5)
			continue
		}
		if sample.at == 0 {
			next.Reset(interval / 2) // progress is visible only from the second sample
		} else {
			next.Reset(interval)
		}

		// If the server does not respond in time, the threads from the last sample are still used
		// to measure progress.
		call, cancel := context.WithTimeout(ctx, 2*interval)
		if work, err := h.database.ApplierWork(call); err == nil {
			sample.ApplierWork = work
		} else {
			a.Log.Debug("failed to read the applier's progress", "err", err)
		}
		cancel()
		if err := reader.read(ctx, sample.RelayLogDir, server); err != nil {
			a.Log.Debug("failed to measure the applier's transaction", "err", err)
		}
		sample.usage, sample.at = hoststat.ReadThreadUsage(h.process.pid(), sample.Threads), clock.Now()

		current, progressed := tracker.add(sample, reader.transaction)
		h.applier.update(since, current)
		if progressed && isApplierAwaited(a.Config.Node, h.record(), server) {
			h.executor.ReportProgress(fmt.Sprintf("applying one transaction for %.1fs, %d rows so far", current.Seconds, current.Rows))
		}
	}
}

// relayLog returns the path of the relay log file that the applier is reading.
func (h *hostComponents) relayLog(ctx context.Context) (string, error) {
	server, _ := h.applier.latest()
	work, err := h.database.ApplierWork(ctx)
	return filepath.Join(work.RelayLogDir, filepath.Base(server.Replica.Backlog.RelayPosition.File)), err
}

// transactionReader reads the applier's current transaction from the relay log incrementally.
type transactionReader struct {
	scanner     *relaylog.Scanner
	transaction relaylog.Transaction
	finished    bool
}

// read continues the scan. It begins once the transaction has been received completely.
func (r *transactionReader) read(ctx context.Context, dir string, s cluster.ServerFact) (err error) {
	at := s.Replica.Backlog.RelayPosition
	if r.finished || dir == "" || at.File == "" || s.Executed.Contains(s.Replica.Received) {
		return nil
	}
	if r.scanner == nil {
		r.scanner = relaylog.NewScanner(filepath.Join(dir, filepath.Base(at.File)), at.Offset, s.Executed, s.Replica.Received)
	}
	ctx, cancel := context.WithTimeout(ctx, relayScanSlice)
	defer cancel()
	if r.transaction, err = r.scanner.Scan(ctx); errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	r.finished = true
	return err
}

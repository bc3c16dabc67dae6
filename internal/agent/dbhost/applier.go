package dbhost

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db/relaylog"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// applierSamplingDelay is how long the replication applier must stay in one transaction before
	// the agent samples its progress.
	applierSamplingDelay = 400 * time.Millisecond
	// applierSampleInterval is the time between samples of the applier, unless timing.promote_stall
	// requires a shorter one.
	applierSampleInterval = 500 * time.Millisecond
	// minApplierSamples is the minimum number of applier samples within timing.promote_stall.
	minApplierSamples = 5
	// relayScanTimeLimit is the time limit for scanning the relay log between two samples of the
	// applier.
	relayScanTimeLimit = 100 * time.Millisecond
)

// applierMonitor passes the server's state from the observer to the goroutine that samples the
// replication applier. It wakes that goroutine when the applier stays in one transaction. A replica
// without lag is never sampled.
type applierMonitor struct {
	self cluster.NodeName
	wake chan struct{}

	mu                sync.Mutex
	server            cluster.ServerFact // latest observed state of the database server
	transactionSeenAt cluster.Instant    // when the applier's current transaction was first seen; 0 if it is idle
	isLongRunning     bool               // the transaction has run long enough to be sampled
	longTransaction   cluster.LongTransaction
}

// recordAndAddApplierState saves the observed server state s, and adds to s what is known about the
// replication applier's current transaction. Normally only a completely received transaction is
// tracked. If a promotion or a commit is waiting for this server, a partly received one is tracked
// too.
func (w *applierMonitor) recordAndAddApplierState(s *cluster.ServerFact, r cluster.Record, now cluster.Instant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isAwaited := reconcile.IsPromotionWaitingForApplier(w.self, r, *s)
	hasWork := s.Replica.Applier && (isAwaited || isSemiSyncReplicaNotYetRepointed(w.self, r, s.Replica) ||
		s.Replica.Delay == 0 && !s.Executed.Contains(s.Replica.Received))
	switch {
	case !hasWork:
		w.transactionSeenAt, w.longTransaction = 0, cluster.LongTransaction{}
	case w.transactionSeenAt == 0 || s.Incarnation != w.server.Incarnation || !s.Executed.Equal(w.server.Executed):
		w.transactionSeenAt, w.longTransaction = now, cluster.LongTransaction{}
	}
	if w.isLongRunning = hasWork && (isAwaited || now.Sub(w.transactionSeenAt) >= applierSamplingDelay); w.isLongRunning {
		clock.Wake(w.wake)
	}
	s.Replica.Backlog.Current = w.longTransaction
	w.server = *s
}

// latestServerState returns the latest observed server state and the start time of the long
// transaction. The time is 0 if there is no long transaction.
func (w *applierMonitor) latestServerState() (cluster.ServerFact, cluster.Instant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isLongRunning {
		return w.server, 0
	}
	return w.server, w.transactionSeenAt
}

// setLongTransaction stores the description of the applier's transaction that was first seen at the
// time since. It does nothing if that transaction has ended.
func (w *applierMonitor) setLongTransaction(since cluster.Instant, t cluster.LongTransaction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.transactionSeenAt == since {
		w.longTransaction = t
	}
}

// isSemiSyncReplicaNotYetRepointed reports whether this server is one of the primary's semi-sync
// replicas (the ack set) but does not replicate from the primary yet.
func isSemiSyncReplicaNotYetRepointed(self cluster.NodeName, r cluster.Record, rep cluster.ReplicaFact) bool {
	return r.HasPrimary() && slices.Contains(r.CurrentAckQuorum().Members, self) && (rep.Source != r.Primary || !rep.Started)
}

// reportApplierProgress reports the applier's progress within long transactions, during which the
// GTID position does not change.
func (h *Host) reportApplierProgress(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.applier.wake:
			h.sampleLongTransaction(ctx)
		}
	}
}

// sampleLongTransaction samples the replication applier until its position changes. During a
// promotion it also reports the applier's progress, so that the candidate for primary is not
// considered stalled.
func (h *Host) sampleLongTransaction(ctx context.Context) {
	_, since := h.applier.latestServerState()
	if since == 0 {
		return // the long transaction that triggered this call has already ended
	}
	tracker := longTransactionTracker{since: since}
	var reader relayLogTransactionReader
	var sample applierSample
	started := false
	for next := range clock.Wakeups(ctx, nil) {
		server, latest := h.applier.latestServerState()
		if latest != since || !h.process.Alive() {
			return
		}
		interval := min(h.opts.ActiveConfig().Settings.PromoteStallTimeout/minApplierSamples, applierSampleInterval)
		if !started { // delay the first sample: sampling could slow a short transaction while clients wait
			started = true
			next.Reset(interval / 5)
			continue
		}
		if sample.at == 0 {
			next.Reset(interval / 2) // sample again soon, because measuring progress needs two samples
		} else {
			next.Reset(interval)
		}

		// If the server does not respond in time, the threads from the last sample are still used
		// to measure progress.
		call, cancel := context.WithTimeout(ctx, 2*interval)
		if work, err := h.Database.ApplierWork(call); err == nil {
			sample.UncommittedApplierWork = work
		} else {
			h.opts.Log.Debug("failed to read the applier's progress", "err", err)
		}
		cancel()
		if err := reader.read(ctx, sample.RelayLogDir, server); err != nil {
			h.opts.Log.Debug("failed to measure the applier's transaction", "err", err)
		}
		sample.usage, sample.at = hoststat.ReadThreadUsage(h.process.pid(), sample.Threads), h.opts.Clock.Now()

		current, progressed := tracker.addSample(sample, reader.transaction)
		h.applier.setLongTransaction(since, current)
		if progressed && reconcile.IsPromotionWaitingForApplier(h.opts.Config.Node, h.clusterRecord(), server) {
			h.executor.ReportProgress(fmt.Sprintf("applying one transaction for %.1fs, %d rows so far", current.Seconds, current.Rows))
		}
	}
}

// currentRelayLogPath returns the path of the relay log file that the applier is reading.
func (h *Host) currentRelayLogPath(ctx context.Context) (string, error) {
	server, _ := h.applier.latestServerState()
	work, err := h.Database.ApplierWork(ctx)
	return filepath.Join(work.RelayLogDir, filepath.Base(server.Replica.Backlog.RelayPosition.File)), err
}

// relayLogTransactionReader reads the applier's current transaction from the relay log incrementally.
type relayLogTransactionReader struct {
	scanner     *relaylog.Scanner
	transaction relaylog.Transaction
	finished    bool
}

// read continues to scan the current transaction in the relay log. The scan begins once the
// transaction has been received completely.
func (r *relayLogTransactionReader) read(ctx context.Context, dir string, s cluster.ServerFact) (err error) {
	at := s.Replica.Backlog.RelayPosition
	if r.finished || dir == "" || at.File == "" || s.Executed.Contains(s.Replica.Received) {
		return nil
	}
	if r.scanner == nil {
		r.scanner = relaylog.NewScanner(filepath.Join(dir, filepath.Base(at.File)), at.Offset, s.Executed, s.Replica.Received)
	}
	ctx, cancel := context.WithTimeout(ctx, relayScanTimeLimit)
	defer cancel()
	if r.transaction, err = r.scanner.Scan(ctx); errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	r.finished = true
	return err
}

package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// drainPrimary ends this server's role as primary in a switchover. While clients keep writing, it waits
// for long transactions and for the candidate. Then it stops all writes and reads the final
// position.
func (h *Host) drainPrimary(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	var none node.StepResult
	undoable, err := h.acceptsClientWrites(ctx)
	if err == nil && undoable { // otherwise the clients are blocked, and cannot end their transactions
		err = h.WithDBSession(ctx, func(session db.Session) error { return h.awaitLongTransactions(ctx, session) })
	}
	if err != nil {
		return none, err
	}
	record, _ := h.ClusterState()
	candidate := h.newCatchUpMonitor(record.Candidate, s.On)
	defer candidate.replica.Close()

	a := stopWritesAttempt{epoch: s.Epoch, candidate: candidate, canUndo: undoable, isFirst: true}
	var schedule drainRetrySchedule
	mayCloseIdleConns := true
	for {
		final, err := h.prepareAndStopWrites(ctx, &a, mayCloseIdleConns)
		if hasClosedConns := a.clients.close(ctx, err); hasClosedConns {
			mayCloseIdleConns = false // a switchover that keeps failing must not disconnect clients repeatedly
		}
		if a.clients = nil; err == nil {
			return node.StepResult{FinalPosition: &cluster.Position{Epoch: s.Epoch, At: final}}, nil
		}
		if ctx.Err() != nil || errors.Is(err, ErrLeaseExpired) {
			return none, err
		}
		if hasResumed, _ := h.acceptsClientWrites(ctx); !hasResumed || !a.canUndo {
			return none, err // the step is retried at once, because clients may be blocked
		}

		// The attempt to stop writes has failed after blocking the clients. Let the clients write
		// for much longer than they were blocked before trying again. Attempts can continue until
		// the switchover is rolled back.
		pause, again := schedule.nextRetry(err, h.Settings())
		if a.isFirst = false; errors.Is(err, db.ErrLockWait) {
			err = fmt.Errorf("read_only is blocked by a lock: %w", err)
		}
		if !again {
			h.Log.WarnContext(ctx, "client writes have resumed, and the switchover makes no further attempt", "err", err)
			h.ReportProgress(err.Error() + "; no further attempt is made")
			candidate.setCommitDelay(ctx, 0)
			h.resumeScheduledEvents(ctx)
			for ctx.Err() == nil { // do not return before cancellation, because the step would be started again
				h.Time.Sleep(ctx, initialAttemptBackoff)
			}
			return none, ctx.Err()
		}
		h.Log.WarnContext(ctx, "switchover attempt failed; writes resume until the next attempt", "after", pause, "err", err)
		h.ReportProgress(err.Error())
		candidate.attemptErr = err
		candidate.setCommitDelay(ctx, candidate.tracker.CommitDelay)
		if h.Time.Sleep(ctx, pause); ctx.Err() != nil {
			return none, ctx.Err()
		}
	}
}

// prepareAndStopWrites makes one attempt to stop the writes. It first does all that is possible while clients
// write. The caller must close a.clients.
func (h *Host) prepareAndStopWrites(ctx context.Context, a *stopWritesAttempt, mayCloseIdleConns bool) (final gtid.Set, err error) {
	if h.ListInternalConns != nil {
		if err := h.ListInternalConns(ctx); err != nil {
			h.Log.WarnContext(ctx, "failed to identify the replication connections; a new one is paused like a client", "err", err)
		}
	}
	if a.canUndo { // otherwise the clients are already blocked
		err = h.WithDBSession(ctx, func(session db.Session) error {
			a.clients = h.observeClients(ctx, session, mayCloseIdleConns)
			if err := h.awaitReadyForSwitchover(ctx, session, *a); err != nil || !a.clients.closeUnusedConns(ctx) {
				return err
			}
			return h.awaitReadyForSwitchover(ctx, session, *a)
		})
		if err != nil {
			return final, err
		}
	}

	// Scheduled events run inside the server, where the firewall gate cannot block them. They are disabled
	// as late as possible, because a run that is due is skipped. The next primary enables them again.
	began := h.Time.Now()
	if a.canUndo { // otherwise the final position may be published, and nothing may be written
		h.saveEventStates(ctx)
	}
	if areDisabled := h.tryDisablingEvents(ctx); areDisabled && a.canUndo { // see performReplicateStep for the order
		h.prepareChannel(ctx)
	}
	isDelayed := h.Time.Now().Sub(began) > newSwitchoverTimeBudget(h.Settings()).maxCatchUpRound

	err = h.WithDBSession(ctx, func(session db.Session) (err error) {
		if a.clients != nil {
			a.clients.session = session // a timeout may have ended the earlier one
		}
		if isDelayed && a.canUndo {
			if err := h.awaitReadyForSwitchover(ctx, session, *a); err != nil {
				return err
			}
		}
		if final, err = h.stopWrites(ctx, session, *a); err == nil {
			a.clients.keepCandidateConnected(ctx, a.candidate.tracker.Candidate)
		}
		return err
	})
	return final, err
}

// initialAttemptBackoff is the wait after the first failed attempt to stop the primary's writes.
// Clients can write meanwhile. The wait doubles after each further failure.
const initialAttemptBackoff = time.Second

// drainRetrySchedule schedules the attempts to stop the primary's writes during one switchover.
type drainRetrySchedule struct {
	pause       time.Duration
	sawHeldLock bool
}

// nextRetry returns how long to wait after a failed attempt to stop writes, and whether to try
// again. If a session's lock caused the failure, one retry is allowed, because only a retry shows
// whether the lock was released. Further retries are not made, because every attempt blocks
// clients.
func (r *drainRetrySchedule) nextRetry(err error, s cluster.Settings) (pause time.Duration, shouldRetry bool) {
	r.pause = max(2*r.pause, initialAttemptBackoff)
	if !errors.Is(err, errLockHeld) {
		return r.pause, true
	}
	shouldRetry, r.sawHeldLock = !r.sawHeldLock, true
	return max(r.pause, min(s.DrainTimeout, s.HandoffTimeout/4)), shouldRetry
}

// acceptsClientWrites reports whether clients can write to this server. If they can, no agent has
// published a final GTID position for this epoch, not even before an agent restart.
func (h *Host) acceptsClientWrites(ctx context.Context) (bool, error) {
	gate, err := h.readGateState(ctx)
	if err != nil {
		return false, err
	}
	server, err := h.Observe(ctx)
	if err != nil {
		return false, fmt.Errorf("read the server's state before stopping writes: %w", err)
	}
	return !server.ReadOnly && gate.Gate.Mode != reconcile.GateClientsPaused, nil
}

// awaitReadyForSwitchover returns when the candidate is close behind the primary and no long
// statement is running. The candidate starts to apply a statement only after the primary has
// committed it. So after each long statement, the candidate must catch up again.
func (h *Host) awaitReadyForSwitchover(ctx context.Context, session db.Session, a stopWritesAttempt) error {
	for {
		if _, err := a.candidate.awaitNearlyCaughtUp(ctx, false); err != nil {
			return err
		}
		waited, err := h.awaitLongStatements(ctx, session, &a.candidate.statements)
		if err != nil {
			return err
		}
		if !waited {
			a.candidate.shortenCommitDelay(ctx)
			return nil
		}
	}
}

// awaitLongStatements returns once no statement is running that would delay read_only for long, or
// when the switchover is cancelled. Clients keep writing in the meantime.
func (h *Host) awaitLongStatements(ctx context.Context, session db.Session, statements *longStatementTracker) (waited bool, err error) {
	for ; ; waited = true {
		running, err := statements.describeOldest(ctx, session, h.Time.Now())
		if err != nil || running == "" {
			return waited, err
		}
		h.ReportProgress(running)
		if h.Time.Sleep(ctx, db.TransactionPollInterval); ctx.Err() != nil {
			return waited, ctx.Err()
		}
	}
}

// awaitLongTransactions returns once no long write transaction is open, or when the drain timeout has
// passed.
func (h *Host) awaitLongTransactions(ctx context.Context, session db.Session) error {
	var seen openTransactionTracker
	for deadline := h.Time.Now().Add(h.Settings().DrainTimeout); h.Time.Now() < deadline; {
		open, err := session.OpenTransactions(ctx)
		if err != nil {
			return fmt.Errorf("list open transactions: %w", err)
		}
		lasting := seen.longRunningTransactions(open, h.Time.Now())
		if len(lasting) == 0 {
			return nil
		}
		h.ReportProgress(fmt.Sprintf("%d open transactions, the first of %s at %s", len(lasting),
			lasting[0].User, lasting[0].Host))
		if h.Time.Sleep(ctx, db.TransactionPollInterval); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// longTransactionThreshold is the age from which an open transaction counts as long. A switchover
// waits for long write transactions to end.
const longTransactionThreshold = 200 * time.Millisecond

// openTransactionTracker distinguishes long transactions from short ones. A busy server always has
// an open transaction, so a switchover cannot wait until there is none. The switchover waits only
// for long transactions, because a client can immediately retry a short one that read_only aborts.
type openTransactionTracker struct {
	firstSeen   map[string]cluster.Instant // when each transaction was first seen, by transaction ID
	initialized bool
	openAtStart map[string]bool // transactions that were open when the drain began; their age is unknown
}

// longRunningTransactions selects the long write transactions from the list open. A transaction is
// long if it was already open at the first call, or has been open for at least
// longTransactionThreshold.
func (t *openTransactionTracker) longRunningTransactions(open []db.Transaction, now cluster.Instant) []db.Transaction {
	if !t.initialized {
		t.initialized, t.firstSeen, t.openAtStart = true, map[string]cluster.Instant{}, map[string]bool{}
		for _, o := range open {
			t.openAtStart[o.ID] = true
		}
	}

	var lasting []db.Transaction
	for _, o := range open {
		first, known := t.firstSeen[o.ID]
		if !known {
			first = now
			t.firstSeen[o.ID] = now
		}
		if o.HasWrites && (t.openAtStart[o.ID] || now.Sub(first) >= longTransactionThreshold) {
			lasting = append(lasting, o)
		}
	}
	return lasting
}

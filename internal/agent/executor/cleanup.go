package executor

// This file limits the work on the server that a change of the primary can do without.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// Both timeouts exceed the lock wait timeouts of their statements, so that the error is the server's own.
const (
	// cleanupTimeout limits one attempt of a step that no other step waits for.
	cleanupTimeout = 6 * time.Second
	// optionalWorkTimeout limits work that precedes a step, which then runs in any case.
	optionalWorkTimeout = 1500 * time.Millisecond
)

// runWithin calls do with a context that ends after limit. If that makes do fail, the error wraps errNoResponse.
func (h *Host) runWithin(ctx context.Context, limit time.Duration, do func(context.Context) error) error {
	limited, cancel := h.Time.WithTimeout(ctx, limit)
	defer cancel()
	err := do(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("%w (%s): %w", errNoResponse, limit.Round(time.Millisecond), err)
	}
	return err
}

// withDBSessionWithin is WithDBSession with a time limit.
func (h *Host) withDBSessionWithin(ctx context.Context, limit time.Duration, do func(context.Context, db.Session) error) error {
	return h.runWithin(ctx, limit, func(ctx context.Context) error {
		return h.WithDBSession(ctx, func(session db.Session) error { return do(ctx, session) })
	})
}

func (h *Host) performCleanupStep(ctx context.Context, s reconcile.Step) (r node.StepResult, err error) {
	err = h.runWithin(ctx, cleanupTimeout, func(ctx context.Context) (err error) {
		r, err = h.performStepOnServer(ctx, s)
		return err
	})
	return r, err
}

// rotateBinlog starts a new binary log file, so that the first replica to connect does not have to
// search a long file while clients wait for it.
func (h *Host) rotateBinlog(ctx context.Context) {
	err := h.withDBSessionWithin(ctx, optionalWorkTimeout, func(ctx context.Context, session db.Session) error { return session.RotateLargeBinlog(ctx) })
	if err != nil && ctx.Err() == nil {
		h.Log.WarnContext(ctx, "failed to rotate the binary log: replicas may take longer to connect", "err", err)
	}
}

// saveEventStates records which scheduled events are enabled. The periodic record can lack a change
// that the operator has just made, and the next primary would then undo that change.
func (h *Host) saveEventStates(ctx context.Context) {
	err := h.runWithin(ctx, optionalWorkTimeout, func(ctx context.Context) error {
		_, err := h.Database.SaveScheduledEventStates(ctx)
		return err
	})
	if err != nil && ctx.Err() == nil {
		h.Log.WarnContext(ctx, "failed to record the scheduled events: check their status after the switchover", "err", err)
	}
}

// resumeScheduledEvents enables the scheduled events again after the last attempt of a switchover, so that
// they skip no run until the rollback. No attempt may follow: a late ALTER EVENT would be a write after the
// final position.
func (h *Host) resumeScheduledEvents(ctx context.Context) {
	err := h.withDBSessionWithin(ctx, cleanupTimeout, func(ctx context.Context, session db.Session) error {
		_, _, err := session.EnableScheduledEvents(ctx)
		return err
	})
	if err != nil && ctx.Err() == nil {
		h.Log.WarnContext(ctx, "failed to enable the scheduled events: the rollback tries again", "err", err)
	}
}

// tryDisablingEvents disables the scheduled events for as long as that makes progress, and reports whether
// all are disabled. One event must not stop a change of the role.
func (h *Host) tryDisablingEvents(ctx context.Context) (isDone bool) {
	for isFirst := true; ; isFirst = false {
		var disabled []string
		err := h.withDBSessionWithin(ctx, optionalWorkTimeout, func(ctx context.Context, session db.Session) (err error) {
			disabled, err = session.DisableScheduledEvents(ctx)
			return err
		})
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		// The first error may only mean that the session is from before a restart of the server.
		hasWaited := errors.Is(err, errNoResponse) || errors.Is(err, db.ErrLockWait)
		if len(disabled) == 0 && (hasWaited || !isFirst) {
			h.Log.WarnContext(ctx, "failed to disable the scheduled events", "err", err)
			return false
		}
	}
}

// performReplicateStep first disables the scheduled events of a server that was no replica: a restarted
// primary and a restored backup were never fenced. If that fails, or if the clients of a switchover are
// waiting for this server, it leaves them to reconcile.StepDisableEvents.
func (h *Host) performReplicateStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	record, peers := h.ClusterState()
	if peers[h.Self].Server.Replica.Source != "" {
		return h.performStepOnServer(ctx, s)
	}
	isAwaited := record.Planned && record.Previous == h.Self && record.Phase == cluster.PhasePromoting
	mayHaveEnabledEvents := isAwaited || !h.tryDisablingEvents(ctx)
	r, err := h.performStepOnServer(ctx, s)
	r.MayHaveEnabledEvents = &mayHaveEnabledEvents
	return r, err
}

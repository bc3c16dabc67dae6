package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

type idempotentKey struct{}

// Idempotent returns a context that marks requests as safe to execute more than once, such as a
// SELECT, or an INSERT IGNORE with a unique key. After a lost connection or a read-only error,
// such a request is resent up to three times, whatever the server has done with it.
//
// It is not resent inside a transaction, after the first statement on a [database/sql.Conn], or
// once its rows are being read. Pass the context to [Retry] for these cases.
func Idempotent(ctx context.Context) context.Context {
	return context.WithValue(ctx, idempotentKey{}, true)
}

func isIdempotent(ctx context.Context) bool { return ctx.Value(idempotentKey{}) != nil }

// maxAttempts is the maximum number of attempts that [Retry] makes.
const maxAttempts = 8

// Retry calls do, which is typically one transaction, and calls it again if it fails with an
// [Error] or [ErrNoPrimary] and has changed nothing. With an [Idempotent] context it does so even
// if data may have changed. Any other error is returned at once.
//
// Retry makes at most eight attempts, each of which can wait [Options.Wait] for a primary. The
// pause between them starts at about 10 ms and doubles, with jitter. It returns the last error,
// for which [MayHaveActed] covers all attempts.
//
// do must pass the context that it receives to every statement and to BeginTx. That is how Retry
// learns that an earlier statement or transaction of the same call has committed, after which it
// does not call do again. Nor does it repeat a transaction whose INSERT, REPLACE, UPDATE or DELETE
// names a non-transactional table. It cannot see such a table behind a trigger, a view or a
// stored function once the connection is lost.
func Retry(ctx context.Context, do func(context.Context) error) error {
	outer, _ := ctx.Value(attemptKey{}).(*retryAttempt)
	a := &retryAttempt{enclosingAttempt: outer, idempotent: isIdempotent(ctx)}
	tracked := context.WithValue(ctx, attemptKey{}, a)

	err := do(tracked)
	for try, pause := 1, 10*time.Millisecond; ; try, pause = try+1, min(2*pause, time.Second) {
		var failure *Error
		noPrimary := errors.Is(err, ErrNoPrimary) && (a.idempotent || !errors.As(err, new(untrackedRequestError)))
		if !errors.As(err, &failure) && !noPrimary {
			break
		}
		if MayHaveActed(err) {
			a.markCommitted()
		}
		if a.committed.Load() && !a.idempotent || try == maxAttempts || !sleep(ctx, pause/2+rand.N(pause)) {
			break
		}

		if failure != nil && !a.idempotent {
			kept, lookupErr := failure.rolledBackWrites.hasNonTransactionalTable(ctx)
			if kept {
				a.markCommitted()
			}
			if kept || lookupErr != nil {
				continue
			}
		}
		err = do(tracked)
	}
	return markMaybeAppliedIf(a.committed.Load(), err)
}

// sleep waits for d, and returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// retryAttempt records whether the function passed to Retry may have committed anything.
type retryAttempt struct {
	enclosingAttempt *retryAttempt // The attempt of the enclosing Retry call, if calls are nested.
	idempotent       bool
	committed        atomic.Bool
}

type attemptKey struct{}

// untrackedRequestError marks an [ErrNoPrimary] of a request that did not use the context that Retry
// passed to its callback. Retry then cannot know whether earlier statements of the callback have
// committed.
type untrackedRequestError struct{ error }

func (e untrackedRequestError) Unwrap() error { return e.error }

// retryAttemptFromContext returns the Retry attempt that a request belongs to, or nil. It returns nil for an
// idempotent request in a non-idempotent callback, so that such a request does not prevent a retry.
func retryAttemptFromContext(ctx context.Context) *retryAttempt {
	a, _ := ctx.Value(attemptKey{}).(*retryAttempt)
	if a != nil && isIdempotent(ctx) && !a.idempotent {
		return nil
	}
	return a
}

// markCommitted records a possible commit in a and in all enclosing attempts. a may be nil.
func (a *retryAttempt) markCommitted() {
	for ; a != nil; a = a.enclosingAttempt {
		a.committed.Store(true)
	}
}

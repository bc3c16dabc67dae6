package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

type idempotentKey struct{}

// Idempotent returns a context that marks requests as safe to execute more than once. Examples are
// a SELECT, and an INSERT IGNORE with a unique key. After a lost connection or a read-only error, a
// marked request is resent up to three times, even if the server may have executed it.
//
// The request is not resent inside a transaction, after the first statement on a
// [database/sql.Conn], or once its rows are being read. For these cases, pass the context to
// [Retry].
func Idempotent(ctx context.Context) context.Context {
	return context.WithValue(ctx, idempotentKey{}, true)
}

func isIdempotent(ctx context.Context) bool { return ctx.Value(idempotentKey{}) != nil }

// maxAttempts is the maximum number of attempts that [Retry] makes.
const maxAttempts = 8

// Retry calls the function do, which typically runs one transaction. It calls do again if do fails
// with an [Error] or [ErrNoPrimary] and has changed no data. With an [Idempotent] context, it calls
// do again even if data may have changed. Any other error is returned at once.
//
// Retry makes at most eight attempts, and each attempt can wait [Options.Wait] for a primary. The
// pause between attempts starts at about 10 ms and doubles, with jitter. Retry returns the last
// error. For that error, [MayHaveActed] reports on all attempts together.
//
// do must pass the context that it receives to every statement and to BeginTx. Through this
// context, Retry learns that an earlier statement or transaction of the same call has committed.
// Retry then does not call do again.
//
// Retry also does not repeat a transaction whose INSERT, REPLACE, UPDATE or DELETE names a
// non-transactional table. After the connection is lost, Retry cannot detect that a trigger, a view
// or a stored function has written to such a table.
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

// untrackedRequestError wraps the [ErrNoPrimary] of a request that did not use the context from
// Retry. Without that context, Retry cannot know whether earlier statements of its callback have
// committed.
type untrackedRequestError struct{ error }

func (e untrackedRequestError) Unwrap() error { return e.error }

// retryAttemptFromContext returns the Retry attempt that a request belongs to, or nil. It also
// returns nil if the request is idempotent but the Retry callback is not. A commit by an idempotent
// request therefore does not prevent a retry.
func retryAttemptFromContext(ctx context.Context) *retryAttempt {
	a, _ := ctx.Value(attemptKey{}).(*retryAttempt)
	if a != nil && isIdempotent(ctx) && !a.idempotent {
		return nil
	}
	return a
}

// markCommitted records a possible commit in this attempt and in all enclosing attempts. The
// receiver may be nil.
func (a *retryAttempt) markCommitted() {
	for ; a != nil; a = a.enclosingAttempt {
		a.committed.Store(true)
	}
}

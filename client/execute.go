package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"
)

// maxResends limits how often one request is resent, because the request itself may cause the
// connection to break.
const maxResends = 3

// readOnlyPauses are the pauses before each resend of a request that was rejected as read-only.
// While SET GLOBAL read_only runs, a server can reject writes and still report that it is writable.
// Without the pauses, all resends could go to that server within a few milliseconds.
var readOnlyPauses = [maxResends]time.Duration{0, 50 * time.Millisecond, 500 * time.Millisecond}

// prepareError means that a statement could not be prepared, and so was not executed.
type prepareError struct{ error }

// execute sends a request and translates its error. It is the only function that decides to resend
// a request. A resend has two conditions. The request must be idempotent or known to have had no
// effect. Replacing the connection must not lose a transaction or session state.
//
// After it has read a successful response completely, the caller must call
// [conn.recordRequestSuccess].
func execute[T any](ctx context.Context, c *conn, s statement, send func() (T, error)) (T, error) {
	clean, pinned := c.session.isInInitialState(), !c.hasNoStatementYet
	if s.dataEffect != effectNone {
		c.hasNoStatementYet = false
	}

	acted := false // true if an earlier attempt of this request may have changed data
	for resends := 0; ; resends++ {
		c.request = c.session.newRequest(s, retryAttemptFromContext(ctx))
		sent := c.socket.bytesSent.Load()
		result, err := send()
		if err == nil {
			c.session.recordExecution(c.request)
			return result, nil
		}

		delivered := c.socket.bytesSent.Load() != sent && !errors.Is(err, driver.ErrBadConn)
		if p, ok := err.(prepareError); ok {
			err, delivered = p.error, false
		}
		if !c.isFatal(err) {
			return result, markMaybeAppliedIf(acted, c.recordError(err, delivered))
		}

		failure := c.closeAfterFatalError(err, delivered)
		acted = acted || failure.MayHaveActed
		failure.MayHaveActed = acted
		if !clean || pinned || acted && !isIdempotent(ctx) || resends == maxResends {
			c.hasNoStatementYet = false
			failure.Err = hideBadConnIfRetryUnsafe(err, !acted && (clean && pinned || c.session.tx.explicit), clean)
			return result, c.reportFailure(failure)
		}

		c.pool.emitEvent(Event{Kind: SentAgain, From: c.socket.server, Err: err})
		if isReadOnlyError(err) {
			sleep(ctx, readOnlyPauses[resends]) // If ctx is done, reconnect reports it.
		}
		if err := c.reconnect(ctx); err != nil {
			c.hasNoStatementYet = false
			return result, markMaybeAppliedIf(acted, err)
		}
	}
}

// hideBadConnIfRetryUnsafe removes [driver.ErrBadConn] from the cause of an [Error] if it is not
// harmless, and adds it if it is harmless and the session is clean. On a sql.Conn or sql.Tx,
// ErrBadConn is harmless, because it only discards the connection. On a sql.DB, it would make
// database/sql resend the request.
func hideBadConnIfRetryUnsafe(err error, harmless, clean bool) error {
	switch isBadConn := errors.Is(err, driver.ErrBadConn); {
	case isBadConn && !harmless:
		return mysql.ErrInvalidConn
	case !isBadConn && harmless && clean:
		return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
	}
	return err
}

// recordRequestSuccess records that the response to the current request has been read without an error.
func (c *conn) recordRequestSuccess() { c.session.recordSuccess(c.request, readTxStatus(c.driverConn)) }

// translateStreamError translates an error that arrives after the first result set has begun. The
// caller has seen a part of the response, so the request is never resent.
func (c *conn) translateStreamError(err error) error {
	if !c.isFatal(err) {
		return c.recordError(err, true)
	}
	return c.reportFailure(c.closeAfterFatalError(err, true))
}

// isFatal reports whether err ends the connection, because the connection is lost or its server is
// no longer writable.
func (c *conn) isFatal(err error) bool {
	var server *mysql.MySQLError
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return false
	case errors.As(err, &server):
		return isConnectionLost(err) || c.pool.isForWrites() && isReadOnlyError(err)
	}
	return isConnectionLost(err) || !c.driverConn.IsValid() // IsValid also detects the driver's unexported connection errors.
}

// recordError records an error that is not fatal, and returns it with its type unchanged.
func (c *conn) recordError(err error, delivered bool) error {
	if !delivered {
		return err
	}
	c.session.recordFailure(c.request, err)
	return markMaybeAppliedIf(c.request.dataEffect == effectUnknown, err)
}

// closeAfterFatalError closes the connection after a fatal error and determines the outcome of the
// current request and of its transaction.
func (c *conn) closeAfterFatalError(err error, delivered bool) *Error {
	s, r, rejected := &c.session, c.request, isReadOnlyError(err)
	if delivered && r.mayHaveLastingEffect(rejected) || rejected && s.tx.hasWrites && rollBackAndCheckIncomplete(c.driverConn) {
		s.markCommitted(r)
	}
	if delivered && !rejected {
		s.addWrittenTables(r.targets)
	}
	c.disconnect()
	c.pool.requestPoll()

	failure := &Error{Err: err, MayHaveActed: s.tx.committed}
	if !failure.MayHaveActed {
		failure.rolledBackWrites = newWrittenTables(c.pool, s.tx.targets)
	}
	return failure
}

func (c *conn) reportFailure(failure *Error) error {
	c.pool.emitEvent(Event{Kind: Lost, From: c.socket.server, Err: failure})
	return failure
}

// disconnect closes the socket, so that the server rolls back an open transaction. Otherwise a
// sql.Conn would keep the session, and its next BEGIN would commit that transaction.
func (c *conn) disconnect() {
	c.broken = true
	_ = c.socket.Close() // Close the socket first, or the driver would send COM_QUIT to a host that may be down.
	_ = c.driverConn.Close()
}

// reconnect replaces the connection that disconnect has closed.
func (c *conn) reconnect(ctx context.Context) error {
	o, err := c.pool.openConnection(ctx)
	if err != nil {
		return err
	}
	initial := readTxStatus(o.driverConn)
	c.authenticatedConn, c.session, c.broken = o, session{initialStatus: initial, status: initial}, false
	return nil
}

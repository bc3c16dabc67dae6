package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"
)

// maxResends bounds the resends of one request, which may itself be what breaks the connection.
const maxResends = 3

// prepareError is a failure to prepare a statement, which therefore was not executed.
type prepareError struct{ error }

// execute sends a request and translates its error. It is the only function that decides to resend.
// A resend requires that the request is idempotent or certainly had no effect, and that the
// connection can be replaced without losing a transaction or session state.
//
// The caller reports the end of a successful response with [conn.complete].
func execute[T any](ctx context.Context, c *conn, s statement, send func() (T, error)) (T, error) {
	clean, pinned := c.session.isClean(), !c.unused
	if s.effect != effectNone {
		c.unused = false
	}

	acted := false // an earlier transmission may have been applied
	for resends := 0; ; resends++ {
		c.request = c.session.start(s, attemptOf(ctx))
		sent := c.socket.sent.Load()
		result, err := send()
		if err == nil {
			c.session.executed(c.request)
			return result, nil
		}

		delivered := c.socket.sent.Load() != sent && !errors.Is(err, driver.ErrBadConn)
		if p, ok := err.(prepareError); ok {
			err, delivered = p.error, false
		}
		if !c.isFatal(err) {
			return result, markActedIf(acted, c.recordError(err, delivered))
		}

		failure := c.abandon(err, delivered)
		acted = acted || failure.MayHaveActed
		failure.MayHaveActed = acted
		if !clean || pinned || acted && !isIdempotent(ctx) || resends == maxResends {
			c.unused = false
			failure.Err = visibleCause(err, !acted && (clean && pinned || c.session.tx.explicit), clean)
			return result, c.report(failure)
		}

		c.pool.emit(Event{Kind: SentAgain, From: c.socket.server, Err: err})
		if err := c.reconnect(ctx); err != nil {
			c.unused = false
			return result, markActedIf(acted, err)
		}
	}
}

// visibleCause controls whether database/sql finds [driver.ErrBadConn] in the cause of an [Error].
// On a sql.Conn or sql.Tx, ErrBadConn only discards the connection, which is harmless. On the pool,
// it would make database/sql resend the request.
func visibleCause(err error, harmless, clean bool) error {
	switch isBadConn := errors.Is(err, driver.ErrBadConn); {
	case isBadConn && !harmless:
		return mysql.ErrInvalidConn
	case !isBadConn && harmless && clean:
		return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
	}
	return err
}

// complete records that the response to the current request has been read without an error.
func (c *conn) complete() { c.session.completed(c.request, serverStatus(c.driverConn)) }

// streamError translates an error that arrives after the first result set has begun. The caller
// has seen a part of the response, so the request is never resent.
func (c *conn) streamError(err error) error {
	if !c.isFatal(err) {
		return c.recordError(err, true)
	}
	return c.report(c.abandon(err, true))
}

// isFatal reports whether err ends the connection: it is lost, or its server is no longer writable.
func (c *conn) isFatal(err error) bool {
	var server *mysql.MySQLError
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return false
	case errors.As(err, &server):
		return isConnectionLost(err) || c.pool.isForWrites() && isReadOnlyError(err)
	}
	return isConnectionLost(err) || !c.driverConn.IsValid() // the driver also has unexported errors
}

// recordError records an error that is not fatal, and returns it with its type unchanged.
func (c *conn) recordError(err error, delivered bool) error {
	if !delivered {
		return err
	}
	c.session.failed(c.request, err)
	return markActedIf(c.request.effect == effectUnknown, err)
}

// abandon closes the connection after a fatal error and determines the outcome of the current
// request and of its transaction.
func (c *conn) abandon(err error, delivered bool) *Error {
	s, r, rejected := &c.session, c.request, isReadOnlyError(err)
	if delivered && r.mayPersist(rejected) || rejected && s.tx.hasWrites && rollbackIsIncomplete(c.driverConn) {
		s.markCommitted(r)
	}
	if delivered && !rejected {
		s.addTargets(r.targets)
	}
	c.disconnect()
	c.pool.requestPoll()

	failure := &Error{Err: err, MayHaveActed: s.tx.committed}
	if !failure.MayHaveActed {
		failure.rolledBack = newWriteSet(c.pool, s.tx.targets)
	}
	return failure
}

func (c *conn) report(failure *Error) error {
	c.pool.emit(Event{Kind: Lost, From: c.socket.server, Err: failure})
	return failure
}

// disconnect closes the socket, so that the server rolls back an open transaction. Otherwise a
// sql.Conn would keep the session, and its next BEGIN would commit that transaction.
func (c *conn) disconnect() {
	c.broken = true
	_ = c.socket.Close() // close this first, or the driver would send COM_QUIT to a host that may be down
	_ = c.driverConn.Close()
}

// reconnect replaces the connection that disconnect has closed.
func (c *conn) reconnect(ctx context.Context) error {
	o, err := c.pool.open(ctx)
	if err != nil {
		return err
	}
	initial := serverStatus(o.driverConn)
	c.openConn, c.session, c.broken = o, session{initial: initial, status: initial}, false
	return nil
}

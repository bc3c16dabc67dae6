package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
)

// full is the set of interfaces that a connection of go-sql-driver/mysql implements.
type full interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// pool opens connections, either to the primary or to replicas.
type pool interface {
	open(ctx context.Context) (opened, error)
	fits(*wire) bool // the server still belongs to this pool
	writes() bool
	alarm()
	tell(Event)
}

// conn wraps a connection of the driver, and passes every request through [execute].
type conn struct {
	opened
	pool pool

	session session
	request request // the current or last one
	unused  bool    // no statement has run since database/sql took it from its pool
	broken  bool
}

// connect opens a connection for database/sql.
func connect(ctx context.Context, p pool) (driver.Conn, error) {
	c := &conn{pool: p, unused: true}
	if err := c.reconnect(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// ExecContext implements [driver.ExecerContext].
func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return executeAndComplete(ctx, c, classify(query, c.multiStatements), func() (driver.Result, error) {
		result, err := c.full.ExecContext(ctx, query, args)
		if !errors.Is(err, driver.ErrSkip) {
			return result, err
		}
		s, err := c.prepared(ctx, query)
		if err != nil {
			return nil, err
		}
		defer s.Close()
		return s.ExecContext(ctx, args)
	})
}

// executeAndComplete is execute for a request that returns no rows.
func executeAndComplete[T any](ctx context.Context, c *conn, s statement, send func() (T, error)) (T, error) {
	result, err := execute(ctx, c, s, send)
	if err == nil {
		c.complete()
	}
	return result, err
}

// QueryContext implements [driver.QueryerContext].
func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return execute(ctx, c, classify(query, c.multiStatements), func() (driver.Rows, error) {
		found, err := c.full.QueryContext(ctx, query, args)
		if !errors.Is(err, driver.ErrSkip) {
			return c.wrapRows(found, nil, err)
		}
		s, err := c.prepared(ctx, query)
		if err != nil {
			return nil, err
		}
		if found, err = s.QueryContext(ctx, args); err != nil {
			_ = s.Close() // not joined to err: applications assert its type
		}
		return c.wrapRows(found, s, err)
	})
}

// prepared prepares a statement on the current connection, for a function passed to execute.
func (c *conn) prepared(ctx context.Context, query string) (fullStmt, error) {
	s, err := c.full.PrepareContext(ctx, query)
	if err != nil {
		return nil, prepareError{err}
	}
	return s.(fullStmt), nil
}

// PrepareContext implements [driver.ConnPrepareContext].
func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	s, err := execute(ctx, c, statement{effect: effectNone}, func() (fullStmt, error) { return c.prepared(ctx, query) })
	if err != nil {
		return nil, err
	}
	return &stmt{fullStmt: s, conn: c, wire: c.wire, query: query, statement: classify(query, c.multiStatements)}, nil
}

// BeginTx implements [driver.ConnBeginTx].
func (c *conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	begin := statement{effect: effectCommit} // START TRANSACTION commits an open transaction
	t, err := executeAndComplete(ctx, c, begin, func() (driver.Tx, error) { return c.full.BeginTx(ctx, options) })
	if err != nil {
		return nil, err
	}
	c.session.tx = transaction{explicit: true, attempt: attemptOf(ctx)}
	return &tx{Tx: t, conn: c}, nil
}

// Ping implements [driver.Pinger].
func (c *conn) Ping(ctx context.Context) error {
	_, err := executeAndComplete(ctx, c, statement{effect: effectNone}, func() (struct{}, error) { return struct{}{}, c.full.Ping(ctx) })
	return err
}

// ResetSession implements [driver.SessionResetter]. database/sql calls it before it reuses a
// pooled connection.
func (c *conn) ResetSession(ctx context.Context) error {
	if c.broken {
		return driver.ErrBadConn
	}
	c.unused = true
	if c.session.hasState() {
		// The application began a transaction with Exec on the pool. If the connection were
		// replaced silently, the rest of that transaction would run in autocommit mode.
		return nil
	}
	if !c.pool.fits(c.wire) {
		return driver.ErrBadConn
	}
	if err := c.full.ResetSession(ctx); err != nil || c.session.status.known {
		return err
	}
	if c.full.Ping(ctx) != nil { // its response has the status that the last error lacked
		return driver.ErrBadConn
	}
	c.session.completed(request{}, serverStatus(c.full))
	return nil
}

// IsValid implements [driver.Validator]. database/sql calls it before it pools a connection.
func (c *conn) IsValid() bool { return !c.broken && c.full.IsValid() }

// tx is a transaction begun by BeginTx.
type tx struct {
	driver.Tx
	conn *conn
}

// Commit implements [driver.Tx].
func (t *tx) Commit() error {
	c := t.conn
	_, err := executeAndComplete(context.Background(), c, statement{effect: effectCommit},
		func() (struct{}, error) { return struct{}{}, t.Tx.Commit() })
	c.session.tx = transaction{hasWrites: err != nil && !c.broken}
	return err
}

// Rollback implements [driver.Tx]. It succeeds if the connection is lost, because the server
// then rolls back.
func (t *tx) Rollback() error {
	c := t.conn
	if !c.broken {
		err := t.Tx.Rollback()
		if err == nil {
			c.session.tx = transaction{}
			c.session.status = serverStatus(c.full)
			return nil
		}
		fatal := c.isFatal(err)
		if c.disconnect(); !fatal {
			return err
		}
	}
	c.session.tx = transaction{}
	return nil
}

var errReadOnly = errors.New("the server is read-only")

// takesWrites returns a row if the server is writable. MariaDB 12 reports read_only as a word,
// other servers as a number.
const takesWrites = "SELECT 1 FROM DUAL WHERE CONCAT(@@global.read_only) IN ('0', 'OFF')"

// checkWrites returns an error unless the server is writable.
func checkWrites(ctx context.Context, c full) error {
	rows, err := c.QueryContext(ctx, takesWrites, nil)
	if err != nil {
		return err
	}
	defer rows.Close()
	err = rows.Next(make([]driver.Value, 1))
	if errors.Is(err, io.EOF) {
		return errReadOnly
	}
	return err
}

package client

import (
	"context"
	"database/sql/driver"
	"io"
)

// driverStmt is the set of interfaces that a statement of go-sql-driver/mysql implements.
type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// stmt is a prepared statement.
type stmt struct {
	driverStmt
	conn      *conn
	socket    *trackedSocket // socket on which the statement was prepared
	query     string
	statement statement
}

var _ driver.NamedValueChecker = (*stmt)(nil)

// ExecContext implements [driver.StmtExecContext].
func (s *stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return executeWithoutRows(ctx, s.conn, s.statement, func() (driver.Result, error) {
		if err := s.reprepare(ctx); err != nil {
			return nil, err
		}
		return s.driverStmt.ExecContext(ctx, args)
	})
}

// QueryContext implements [driver.StmtQueryContext].
func (s *stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return execute(ctx, s.conn, s.statement, func() (driver.Rows, error) {
		if err := s.reprepare(ctx); err != nil {
			return nil, err
		}
		found, err := s.driverStmt.QueryContext(ctx, args)
		return s.conn.wrapRows(found, nil, err)
	})
}

// reprepare prepares the statement again if its connection has been replaced.
func (s *stmt) reprepare(ctx context.Context) error {
	if s.socket == s.conn.socket {
		return nil
	}
	prepared, err := s.conn.prepareOnCurrentConn(ctx, s.query)
	if err == nil {
		s.driverStmt, s.socket = prepared, s.conn.socket
	}
	return err
}

// CheckNamedValue implements [driver.NamedValueChecker].
func (s *stmt) CheckNamedValue(v *driver.NamedValue) error { return s.conn.CheckNamedValue(v) }

// driverRows is the set of interfaces that the rows of go-sql-driver/mysql implement.
type driverRows interface {
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// rows wraps the driver's rows, and translates the errors that arrive while they are read.
type rows struct {
	driverRows
	conn      *conn
	statement io.Closer // The statement that was prepared only for these rows, or nil.
	failed    bool
}

// wrapRows wraps the driver's result of a query in the type rows. If the query has failed with err,
// it returns err instead.
func (c *conn) wrapRows(found driver.Rows, statement io.Closer, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	return &rows{driverRows: found.(driverRows), conn: c, statement: statement}, nil
}

// Next implements [driver.Rows].
func (r *rows) Next(dest []driver.Value) error { return r.translateError(r.driverRows.Next(dest)) }

// NextResultSet implements [driver.RowsNextResultSet].
func (r *rows) NextResultSet() error { return r.translateError(r.driverRows.NextResultSet()) }

// Close implements [driver.Rows]. It reads the rest of the response, which can hold an error.
func (r *rows) Close() error {
	err := r.driverRows.Close()
	if r.failed {
		err = nil // The caller has already received an earlier error of this result.
	}
	if err = r.translateError(err); !r.failed {
		r.conn.recordRequestSuccess()
	}
	if r.statement != nil {
		_ = r.statement.Close() // Close fails only on a lost connection, which the next request reports.
	}
	return err
}

func (r *rows) translateError(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	r.failed = true
	return r.conn.translateStreamError(err)
}

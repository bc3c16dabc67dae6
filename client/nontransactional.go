package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"time"
)

// rollbackTimeout limits the time for a ROLLBACK and for reading its warnings, because Baton may be
// about to fence the server.
const rollbackTimeout = time.Second

// rollBackAndCheckIncomplete rolls back the open transaction. It reports whether the server warns
// that changes to a non-transactional table could not be rolled back.
func rollBackAndCheckIncomplete(c driverConn) bool {
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	if hasRollbackWarning(ctx, c) { // If COMMIT was rejected, the server has already rolled back.
		return true
	}
	_, err := c.ExecContext(ctx, "ROLLBACK", nil)
	return err == nil && hasRollbackWarning(ctx, c)
}

func hasRollbackWarning(ctx context.Context, c driverConn) bool {
	const notCompleteRollback = 1196
	rows, err := c.QueryContext(ctx, "SHOW WARNINGS", nil)
	if err != nil {
		return false
	}
	defer rows.Close()
	for row := make([]driver.Value, len(rows.Columns())); len(row) > 1 && rows.Next(row) == nil; {
		if row[1] == int64(notCompleteRollback) || row[1] == uint64(notCompleteRollback) {
			return true
		}
	}
	return false
}

// writtenTables names the tables that a transaction wrote to before its connection ended.
type writtenTables struct {
	pool  connectionOpener
	names []string // The names include tables, schemas and some SQL keywords.
}

// newWrittenTables returns the tables that a transaction wrote to, or nil if there are none.
func newWrittenTables(p connectionOpener, targets map[string]bool) *writtenTables {
	if len(targets) == 0 {
		return nil
	}
	w := &writtenTables{pool: p}
	for name := range targets {
		w.names = append(w.names, name)
	}
	return w
}

// hasNonTransactionalTable asks the current primary whether one of the written tables uses an
// engine that keeps writes after a rollback.
func (w *writtenTables) hasNonTransactionalTable(ctx context.Context) (bool, error) {
	if w == nil {
		return false, nil
	}
	c, err := w.pool.openConnection(ctx)
	if err != nil {
		return false, err
	}
	defer c.Close()

	list := "(?" + strings.Repeat(", ?", len(w.names)-1) + ")"
	s, err := c.PrepareContext(ctx, "SELECT 1 FROM information_schema.tables WHERE table_name IN "+list+
		" AND (table_schema = DATABASE() OR table_schema IN "+list+")"+
		" AND engine IN (SELECT engine FROM information_schema.engines WHERE transactions = 'NO') LIMIT 1")
	if err != nil {
		return false, err
	}
	args := make([]driver.NamedValue, 2*len(w.names))
	for i := range args {
		args[i] = driver.NamedValue{Ordinal: i + 1, Value: w.names[i%len(w.names)]}
	}
	rows, err := s.(driverStmt).QueryContext(ctx, args)
	if err != nil {
		return false, err
	}
	defer rows.Close()
	if err = rows.Next(make([]driver.Value, 1)); errors.Is(err, io.EOF) {
		return false, nil
	}
	return err == nil, err
}

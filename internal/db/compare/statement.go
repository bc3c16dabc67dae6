package compare

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// watchInterval is how often a running read checks whether it must give way to another session.
const watchInterval = 100 * time.Millisecond

// setTimeLimit makes the server end a long statement even if the agent is killed.
func (s *session) setTimeLimit(ctx context.Context, limit time.Duration) error {
	if limit == s.timeLimit {
		return nil
	}
	statement := fmt.Sprintf("SET max_execution_time = %d", limit.Milliseconds())
	if isMariaDB(s.Version) {
		statement = fmt.Sprintf("SET max_statement_time = %.3f", limit.Seconds())
	}
	err := s.Exec(ctx, statement)
	if err == nil {
		s.timeLimit = limit
	}
	return err
}

// readItems runs one of the operations that read a user's table.
func (s *session) readItems(ctx context.Context, q Request) (a Response, err error) {
	statement, keyColumns, err := buildSelect(q)
	if err != nil {
		return a, err
	}
	if q.Plan.NonTransactional {
		open, err := s.Query(ctx, "SHOW OPEN TABLES FROM "+sqlbase.QuoteIdentifier(q.Table.Schema)+" WHERE In_use > 0 AND `Table` = ?", q.Table.Name)
		if err != nil {
			return a, err
		}
		a.InUse = len(open) > 0
	}
	started := time.Now()
	err = s.runWatched(ctx, q.Op == opBuckets, func(ctx context.Context) error {
		rows, err := s.Conn.QueryContext(ctx, statement)
		if err != nil {
			return err
		}
		defer rows.Close()
		a.Items, a.Truncated, err = scanItems(rows, keyColumns)
		return err
	})
	if err != nil {
		return a, err
	}
	a.Elapsed = time.Since(started)

	// A function that fails, for example because of max_allowed_packet, returns NULL with a warning.
	// The digest then does not cover the value. The warning's text can contain row values.
	warnings, err := s.Query(ctx, "SHOW WARNINGS")
	for _, w := range warnings {
		if w["Code"] == warnGroupConcatCut {
			a.Items, a.Truncated = nil, true
		} else if w["Level"] != "Note" && !slices.Contains(harmlessWarnings, w["Code"]) {
			return a, notCompared(ReadFailed, "the server calculated a checksum with the warning %[1]s: `perror %[1]s` explains it", w["Code"])
		}
	}
	return a, err
}

const warnGroupConcatCut = "1260"

// harmlessWarnings are about deprecated syntax and the memory of the range optimizer.
var harmlessWarnings = []string{"1287", "1681", "3170", "3719", "3778", "4079"}

// scanItems reads rows that consist of a key, a row count and two digests.
func scanItems(rows *sql.Rows, keyColumns int) (items []item, truncated bool, err error) {
	var digest, loose sql.NullString
	var into []any
	for size := 0; rows.Next(); {
		it := item{Key: make(key, keyColumns)}
		into = into[:0]
		for i := range it.Key {
			into = append(into, &it.Key[i])
		}
		if err := rows.Scan(append(into, &it.Rows, &digest, &loose)...); err != nil {
			return nil, false, err
		}
		if size += it.Key.messageBytes(); size > maxMessageBytes {
			return nil, true, nil
		}
		it.Digest, it.LooseDigest = digest.String, loose.String
		items = append(items, it)
	}
	return items, false, rows.Err()
}

// runWatched runs a read, and kills it if ctx ends or if another session starts to wait for a table.
// Every read holds a metadata lock: DDL waits for it, and all other statements wait behind the DDL.
// A read of a MyISAM table also blocks writers. Closing the connection would not end the read.
func (s *session) runWatched(ctx context.Context, isLong bool, read func(context.Context) error) (err error) {
	w := lockWatcher{target: s}
	defer w.close()
	if isLong { // it must not start unless it can be killed
		if w.conn, err = s.dialer.DialWithAgentAccount(ctx); err != nil {
			return err
		}
	}
	readCtx, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	done := make(chan error, 1)
	go func() { done <- read(readCtx) }()

	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-ticker.C:
		}
		if cause := w.killIfNecessary(ctx); cause != nil {
			s.killed = true
			abandon()
			<-done //nolint:errcheck // the cause replaces the error of the killed statement
			return cause
		}
	}
}

// lockWatcher observes a running read from a second connection.
type lockWatcher struct {
	target *session
	conn   *sqlbase.Connection
}

func (w *lockWatcher) close() {
	if w.conn != nil {
		w.conn.Close()
	}
}

// killIfNecessary returns why the read must end, or nil if it may continue.
func (w *lockWatcher) killIfNecessary(caller context.Context) (cause error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(caller), 5*time.Second)
	defer cancel()
	if w.conn == nil {
		if w.conn, cause = w.target.dialer.DialWithAgentAccount(ctx); cause != nil {
			return cause
		}
	}
	if cause = caller.Err(); cause == nil {
		cause = w.checkWaiters(ctx)
	}
	// After a restart of the server, the ID can belong to another session.
	if cause != nil && w.conn.PID == w.target.PID {
		_ = w.conn.Exec(ctx, fmt.Sprintf("KILL CONNECTION %d", w.target.ID)) // otherwise the time limit ends the read
	}
	return cause
}

// checkWaiters returns an error if another session waits for a table, because the servers do not
// report who holds the lock. A statement's age says nothing either: online DDL needs its exclusive
// lock at the end. A read that is itself waiting holds no lock, and ends after lock_wait_timeout.
func (w *lockWatcher) checkWaiters(ctx context.Context) error {
	blocks, err := w.conn.QueryValue(ctx, `SELECT COUNT(*) > 0 AND SUM(id = ?) = 0 FROM information_schema.processlist
		WHERE state LIKE 'Waiting for table%'`, w.target.ID)
	if blocks == "1" {
		return notCompared(Locked, "the read gave way to a session that waited for a table lock: try again later")
	}
	return err
}

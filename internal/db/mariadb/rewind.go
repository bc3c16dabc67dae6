package mariadb

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

var _ db.Rewinder = (*session)(nil)

// UndoTransactions implements db.Rewinder. It applies the row events with BINLOG statements, which
// all run in one transaction. Foreign key checks are off, because the events restore the complete
// earlier state.
func (s *session) UndoTransactions(ctx context.Context, events func(func(string) error) error, check func(db.QueryFunc) error) error {
	return s.RunStep(ctx, "undo transactions", func() error {
		triggers, err := s.Conn.QueryValue(ctx, "SELECT @@global.slave_run_triggers_for_rbr")
		if err != nil {
			return err
		}
		if triggers != "NO" {
			return sqlbase.RefusalError("slave_run_triggers_for_rbr is " + triggers +
				", so triggers would run again and make changes that Baton cannot verify")
		}
		if err := s.Exec(ctx, "SET SESSION sql_log_bin = 0, foreign_key_checks = 0, unique_checks = 0",
			"START TRANSACTION"); err != nil {
			return err
		}
		undoErr := events(func(statement string) error {
			if err := s.Exec(ctx, statement); err != nil {
				return fmt.Errorf("undo a row event: %w", err)
			}
			return nil
		})

		if undoErr == nil {
			undoErr = check(func(query string) ([]map[string]string, error) { return s.Conn.Query(ctx, query) })
		}
		end := "COMMIT"
		if undoErr != nil {
			end = "ROLLBACK"
		}
		if err := s.Exec(ctx, end, "SET SESSION sql_log_bin = 1, foreign_key_checks = 1, unique_checks = 1"); err != nil {
			return errors.Join(undoErr, err)
		}
		if undoErr != nil {
			return sqlbase.RefusalError(undoErr.Error()) // the undo was rolled back, so the session is still usable
		}
		return nil
	})
}

// ApplyOutOfOrder implements db.Rewinder.
func (s *session) ApplyOutOfOrder(ctx context.Context, want gtid.Set, progress func(gtid.Set)) error {
	return s.RunStep(ctx, "apply the received transactions with gtid_strict_mode off", func() error {
		if err := s.Exec(ctx, "SET GLOBAL gtid_strict_mode = 0"); err != nil {
			return err
		}
		err := s.waitUntilApplied(ctx, want, progress)
		return errors.Join(err, s.Exec(ctx, "SET GLOBAL gtid_strict_mode = 1"))
	})
}

// QueryRows implements db.Rewinder.
func (s *session) QueryRows(ctx context.Context, query string) (rows []map[string]string, err error) {
	err = s.RunStep(ctx, "query rows", func() error {
		rows, err = s.Conn.Query(ctx, query)
		return err
	})
	return rows, err
}

// BinlogState implements db.Rewinder.
func (s *session) BinlogState(ctx context.Context) (state string, err error) {
	err = s.RunStep(ctx, "read gtid_binlog_state", func() error {
		state, err = s.Conn.QueryValue(ctx, "SELECT @@global.gtid_binlog_state")
		return err
	})
	return state, err
}

// FlushEngineLogs implements db.Rewinder.
func (s *session) FlushEngineLogs(ctx context.Context) error {
	return s.RunStep(ctx, "flush the storage engine logs", func() error { return s.Exec(ctx, "FLUSH LOCAL ENGINE LOGS") })
}

// BinlogState returns gtid_binlog_state without using a session. It is used when the server's data
// is copied.
func (s *Server) BinlogState(ctx context.Context) (state string, err error) {
	err = s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error {
		state, err = l.QueryValue(ctx, "SELECT @@global.gtid_binlog_state")
		return err
	})
	if err != nil {
		return "", fmt.Errorf("read gtid_binlog_state: %w", sqlbase.ClassifyError(err))
	}
	return state, nil
}

// ResetBinlog implements db.Rewinder. The order of the statements is fixed: gtid_binlog_state can
// be set only while the binary log is empty, and gtid_slave_pos cannot be set lower than the binary
// log position. The server refuses RESET MASTER while replication is being set up. Received
// transactions stay in the relay log as long as no replication thread is started (see apply.go).
func (s *session) ResetBinlog(ctx context.Context, state string, undone gtid.Set) error {
	return s.RunStep(ctx, "reset the binary log", func() error {
		r, err := queryReplicaStatus(ctx, s.Conn)
		if err != nil {
			return err
		}
		if r.Configured {
			if !r.IsReceiverStopped() {
				return sqlbase.RefusalError("the replication receiver is running")
			}
			if err := s.Exec(ctx, "STOP SLAVE"); err != nil {
				return err
			}
		}

		applied, err := s.Conn.QueryValue(ctx, "SELECT @@global.gtid_slave_pos")
		if err != nil {
			return err
		}
		return s.Exec(ctx, "RESET MASTER",
			"SET GLOBAL gtid_binlog_state = "+sqlbase.Quote(state),
			"SET GLOBAL gtid_slave_pos = "+sqlbase.Quote(formatPosition(newestGTIDByDomain(state, removeFromPosition(applied, undone)))))
	})
}

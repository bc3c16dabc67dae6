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

// UndoTransactions implements db.Rewinder.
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
		return s.ApplyUndoStatements(ctx, events, check)
	})
}

// ApplyOutOfOrder implements db.OutOfOrderApplier.
func (s *session) ApplyOutOfOrder(ctx context.Context, want gtid.Set, progress func(gtid.Set)) error {
	return s.RunStep(ctx, "apply the received transactions with gtid_strict_mode off", func() error {
		if err := s.server.SetTemporarily(ctx, sqlbase.Variables{"gtid_strict_mode": 0}); err != nil {
			return err
		}
		err := s.waitUntilApplied(ctx, want, progress)
		return errors.Join(err, s.server.EndTemporaryChange(ctx, "gtid_strict_mode"))
	})
}

// BinlogState implements db.Rewinder.
func (s *session) BinlogState(ctx context.Context) (state string, err error) {
	err = s.RunStep(ctx, "read gtid_binlog_state", func() error {
		state, err = s.Conn.QueryValue(ctx, "SELECT @@global.gtid_binlog_state")
		return err
	})
	return state, err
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

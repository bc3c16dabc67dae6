package mysql

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

var _ db.EmptyTransactionWriter = (*Server)(nil)

// WriteEmptyTransactions implements db.EmptyTransactionWriter. It uses its own connection, because the
// commits wait for an acknowledgement.
func (s *Server) WriteEmptyTransactions(ctx context.Context, gtids gtid.Set) error {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	for id := range gtids.MySQLTransactions() {
		if err := writeEmptyTransaction(ctx, l, id); err != nil {
			return fmt.Errorf("write the empty transaction %s: %w", id, err)
		}
	}
	return nil
}

func writeEmptyTransaction(ctx context.Context, l *sqlbase.Connection, id string) error {
	readOnly, err := l.QueryValue(ctx, "SELECT @@global.read_only") // the server allows empty transactions in any case
	if err != nil {
		return err
	}
	if sqlbase.IsOn(readOnly) {
		return db.ErrReadOnly
	}
	return commitEmptyTransaction(ctx, l, id)
}

var _ db.GTIDReserver = (*session)(nil)

// ReserveGTIDs implements db.GTIDReserver.
func (s *session) ReserveGTIDs(ctx context.Context, gtids gtid.Set) error {
	l, err := s.server.DialWithAgentAccount(ctx) // a failure must not leave gtid_next set in the shared session
	if err != nil {
		return err
	}
	defer l.Close()
	for id := range gtids.MySQLTransactions() {
		if err := commitEmptyTransaction(ctx, l, id); err != nil {
			return fmt.Errorf("reserve the GTID %s: %w", id, err)
		}
	}
	return l.Exec(ctx, "FLUSH LOCAL BINARY LOGS") // syncs the log regardless of sync_binlog
}

func commitEmptyTransaction(ctx context.Context, l *sqlbase.Connection, id string) error {
	for _, statement := range []string{"SET gtid_next = " + sqlbase.Quote(id), "BEGIN", "COMMIT", "SET gtid_next = 'AUTOMATIC'"} {
		if err := l.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

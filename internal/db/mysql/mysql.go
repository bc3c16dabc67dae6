// Package mysql answers what package db asks, of Oracle's MySQL 8.0.26 and
// newer. It is tested on 8.0, 8.4 and 9.7.
//
// It never decides anything. The one rule: a commit that nobody acknowledged is
// answered to nobody. MySQL releases such commits only by ending
// semi-synchronous replication, with OK: so every session that waits loses its
// client first (see ReleaseWaiters).
package mysql

import (
	"context"
	"fmt"
	"sync"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// Server is the MySQL server of this host.
type Server struct {
	*sqlbase.Server

	// plain is held by whoever makes a read-only server plainly so, which binds
	// all but administrators, to write as one. Nobody looks meanwhile.
	plain sync.RWMutex

	mu   sync.Mutex // guards what follows
	seen memory
}

var _ db.Server = (*Server)(nil)

func dialect() sqlbase.Dialect {
	return sqlbase.Dialect{
		GroupCommitWait: "binlog_group_commit_sync_delay", GroupCommitCount: "binlog_group_commit_sync_no_delay_count",

		Flavor:   "mysql",
		Settings: map[string]string{"max_execution_time": "0"}, // our own deadlines rule
		// No lock can be waited for shorter than this.
		ProbeSettings: map[string]string{"lock_wait_timeout": "1", "innodb_lock_wait_timeout": "1"},
		RowLocks: `SELECT r.trx_mysql_thread_id AS waits, h.trx_mysql_thread_id AS holds FROM performance_schema.data_lock_waits w
			JOIN information_schema.innodb_trx r ON r.trx_id = w.requesting_engine_transaction_id JOIN information_schema.innodb_trx h ON h.trx_id = w.blocking_engine_transaction_id`,
		LockWaits: []string{"Waiting for global read lock", "Waiting for commit lock", "Waiting for backup lock",
			"Waiting for table metadata lock"},
		ApplierThreads: "SELECT thread_os_id AS tid FROM performance_schema.threads WHERE name IN ('thread/sql/replica_sql', 'thread/sql/replica_worker', 'thread/innodb/ddl_thread')",
		// Only information_schema shows that a session was killed.
		SessionThreads: `SELECT t.thread_os_id AS tid, p.command AS command, p.time AS seconds, p.state AS state, LEFT(p.info, 200) AS info
			FROM information_schema.processlist p JOIN performance_schema.threads t ON t.processlist_id = p.id WHERE p.command <> 'Sleep'`,
		EventOnReplica: "DISABLE ON SLAVE", // ON REPLICA from 8.2 on, which still takes this
		Registered:     "SHOW REPLICAS",
		ReadOnlyOption: "super-read-only",
		Identify:       identify,
		Persisted:      persisted,
	}
}

// Open prepares a server for use. It connects to nothing yet.
func Open(c db.Config) (*Server, error) {
	shared, err := sqlbase.Open(c, dialect())
	if err != nil {
		return nil, err
	}
	return &Server{Server: shared}, nil
}

// session is the connection for the steps of a switch.
type session struct {
	*sqlbase.Session
	server *Server
}

var _ db.Session = (*session)(nil)

// Session implements db.Server.
func (s *Server) Session(ctx context.Context) (db.Session, error) {
	shared, err := s.Server.Session(ctx)
	if err != nil {
		return nil, fmt.Errorf("the server at %s: %w", s.Socket, err)
	}
	return &session{Session: shared, server: s}, nil
}

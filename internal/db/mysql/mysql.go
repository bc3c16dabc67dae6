// Package mysql implements the interfaces of package db for Oracle MySQL. It is tested on 5.7, 8.0,
// 8.4 and 9.7. Its statements use the newest keywords and variable names, which flavor.NameTranslator
// translates for older versions.
//
// The package makes no failover decisions. It ensures that no client receives OK for a commit that
// no replica has acknowledged. MySQL releases such a waiting commit only when semi-sync is turned
// off, and then returns OK to the client. The driver therefore first disconnects the client of
// every waiting session (see KillAckWaiters).
package mysql

import (
	"context"
	"regexp"
	"sync"
	"sync/atomic"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// Server is the driver for the local MySQL server.
type Server struct {
	*sqlbase.Server

	// distinctReplicas is the last state in which no replica had a replaced connection. It is used
	// only while holding StatusConn.
	distinctReplicas replicaConnections

	adminWrites adminWritePeriods

	isSchedulerPaused atomic.Bool // see session.pauseScheduler

	serverIDChange atomic.Pointer[serverIDChange] // nil if the driver has not changed the server_id

	foreignKeys foreignKeyLoader

	applierKill applierKill

	mu    sync.Mutex // guards the fields below
	cache parsedGTIDCache
}

// adminWritePeriods counts the periods in which the driver turns super_read_only off to write as an
// administrator. Observe never waits for their end, and reports read_only instead, which stays on.
type adminWritePeriods struct{ begun, ended atomic.Uint64 }

func (p *adminWritePeriods) begin() (end func()) {
	p.begun.Add(1)
	return func() { p.ended.Add(1) }
}

// watch returns a function that reports whether a period was open at any time since this call.
func (p *adminWritePeriods) watch() (hasOverlapped func() bool) {
	ended := p.ended.Load()
	return func() bool { return p.begun.Load() > ended }
}

var _ db.Server = (*Server)(nil)

// replicationStatements matches the statements that control replication. KILL during START REPLICA
// can deadlock a server that is starting its workers. After a killed RESET REPLICA ALL, the server
// can refuse all replication statements with error 1794. Only a restart ends either state.
var replicationStatements = regexp.MustCompile(`^(START|STOP|RESET|CHANGE) (REPLICA|SLAVE|REPLICATION|MASTER TO)\b`)

func newDialect() sqlbase.Dialect {
	return sqlbase.Dialect{
		GroupCommitWait: "binlog_group_commit_sync_delay", GroupCommitCount: "binlog_group_commit_sync_no_delay_count",

		Flavor:           flavor.MySQL,
		SessionVariables: map[string]string{"max_execution_time": "0"}, // no server-side limit, because Baton enforces its own deadlines
		// One second is the shortest lock wait timeout that MySQL accepts.
		ProbeVariables: map[string]string{"lock_wait_timeout": "1", "innodb_lock_wait_timeout": "1"},
		RowLocksSQL: `SELECT r.trx_mysql_thread_id AS waits, h.trx_mysql_thread_id AS holds FROM performance_schema.data_lock_waits w
			JOIN information_schema.innodb_trx r ON r.trx_id = w.requesting_engine_transaction_id JOIN information_schema.innodb_trx h ON h.trx_id = w.blocking_engine_transaction_id`,
		GlobalLockHoldersSQL: globalLockHoldersSQL, TableLockHoldersSQL: tableLockHoldersSQL,
		LockWaitStates: []string{"Waiting for global read lock", "Waiting for commit lock", "Waiting for backup lock",
			"Waiting for table metadata lock"},
		UninterruptibleStatements: replicationStatements,
		// The coordinator of parallel workers is left out, because it uses CPU time while they are blocked.
		ApplierThreadsSQL: `SELECT thread_os_id AS tid FROM performance_schema.threads
			WHERE name IN ('thread/sql/replica_worker', 'thread/sql/slave_worker', 'thread/innodb/ddl_thread')
			OR name IN ('thread/sql/replica_sql', 'thread/sql/slave_sql') AND NOT EXISTS
				(SELECT 1 FROM performance_schema.threads WHERE name IN ('thread/sql/replica_worker', 'thread/sql/slave_worker'))`,
		// Join information_schema.processlist, because only that table shows that a session was
		// killed.
		SessionThreadsSQL: `SELECT p.id AS id, t.thread_os_id AS tid, p.command AS command, p.time AS seconds, p.state AS state, LEFT(p.info, 200) AS info
			FROM information_schema.processlist p JOIN performance_schema.threads t ON t.processlist_id = p.id WHERE p.command <> 'Sleep'`,
		DisableOnReplicaClause: "DISABLE ON SLAVE", // MySQL 8.2 renamed ON SLAVE to ON REPLICA but accepts both
		EpochMarkerNoWaitSQL:   "SELECT /*+ MAX_EXECUTION_TIME(50) */ MAX(epoch) FROM baton.epochs",
		ListReplicasSQL:        "SHOW REPLICAS",
		ReadOnlyOption:         "super-read-only",
		Identify:               readServerIdentity,
		ReadPersistedOptions:   readPersistedOptions,
	}
}

// Open returns a handle for a server. It does not connect yet.
func Open(c db.Config) (*Server, error) {
	shared, err := sqlbase.Open(c, newDialect())
	if err != nil {
		return nil, err
	}
	return &Server{Server: shared}, nil
}

// session is the connection on which failover and switchover steps run.
type session struct {
	*sqlbase.Session
	replica sqlbase.ReplicaSteps[replicaStatus]
	server  *Server
}

var _ db.Session = (*session)(nil)

// Session implements db.Server.
func (s *Server) Session(ctx context.Context) (db.Session, error) {
	shared, err := s.Server.Session(ctx)
	if err != nil {
		return nil, err
	}
	n := &session{Session: shared, server: s}
	n.replica = sqlbase.ReplicaSteps[replicaStatus]{Session: shared, ReadStatus: queryReplicaStatus,
		ReadPosition: n.readPosition, StopReceiverThread: n.stopReceiverThread, WaitApplied: n.waitUntilApplied}
	return n, nil
}

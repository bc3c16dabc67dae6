package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// AckWaitState is the LIKE pattern for the thread state of a commit that is waiting for a semi-sync
// acknowledgement.
const AckWaitState = "Waiting for semi-sync ACK%"

// systemUsers lists the users of the server's internal sessions. Baton never kills or waits for
// these sessions.
const systemUsers = "'system user', 'event_scheduler', 'mysql.session'"

// OpenTransactions implements db.PrimaryOps. MariaDB refreshes its list of open transactions at
// most ten times per second.
func (s *Session) OpenTransactions(ctx context.Context) (open []db.Transaction, err error) {
	err = s.RunStepBesideReplication(ctx, "list open transactions", func() error {
		got, err := s.Conn.Query(ctx, `SELECT t.trx_id AS trx, t.trx_mysql_thread_id AS id, p.user AS user, p.host AS host, p.command AS command, p.info AS info,
			TIMESTAMPDIFF(SECOND, t.trx_started, `+innodbNow+`) AS age, t.trx_rows_modified + t.trx_rows_locked > 0 AS writes
			FROM information_schema.innodb_trx t JOIN information_schema.processlist p ON p.id = t.trx_mysql_thread_id
			WHERE p.user NOT IN (`+systemUsers+`, ?, ?) AND p.id <> CONNECTION_ID() ORDER BY t.trx_started`,
			s.server.Agent.User, s.server.Writer.User)
		if err != nil {
			return err
		}
		for _, row := range got {
			open = append(open, db.Transaction{
				ID: row["trx"] + "@" + row["id"], Thread: ParseNumber(row["id"]), User: row["user"], Host: row["host"],
				Age:       time.Duration(ParseNumber(row["age"])) * time.Second,
				HasWrites: IsOn(row["writes"]), Idle: row["command"] == "Sleep", Query: row["info"],
			})
		}
		return nil
	})
	return open, err
}

// RunningStatements implements db.PrimaryOps.
func (s *Session) RunningStatements(ctx context.Context) (running []db.Statement, err error) {
	err = s.RunStepBesideReplication(ctx, "list running statements", func() error {
		all, err := s.server.queryBriefProcessList(ctx, s.Conn)
		if slices.ContainsFunc(all, func(c processEntry) bool { return c.isRunningStatement() && len(c.Query) > briefQueryLength }) {
			all, err = s.server.scanProcessList(ctx, s.Conn, fullProcessListSQL+" WHERE info <> '' OR command = 'Busy'")
		}
		if err != nil {
			return err
		}
		for _, c := range all {
			if c.isRunningStatement() {
				isLocal := c.Host == "localhost" || c.isRunningEventStatement()
				running = append(running, db.Statement{Thread: c.Thread, User: c.User, Host: c.Host, Local: isLocal, Age: c.Age, Query: c.Query})
			}
		}
		slices.SortFunc(running, func(a, b db.Statement) int { return cmp.Or(cmp.Compare(b.Age, a.Age), cmp.Compare(a.Thread, b.Thread)) })
		return nil
	})
	return running, err
}

// CountPendingLogins implements db.PrimaryOps.
func (s *Session) CountPendingLogins(ctx context.Context) (n int, err error) {
	err = s.RunStepBesideReplication(ctx, "count unauthenticated connections", func() error {
		all, err := s.server.queryBriefProcessList(ctx, s.Conn)
		for _, c := range all {
			if c.isLoggingIn() {
				n++
			}
		}
		return err
	})
	return n, err
}

// KillQuery implements db.PrimaryOps.
func (s *Session) KillQuery(ctx context.Context, thread uint64) error {
	return s.RunStepBesideReplication(ctx, "interrupt a statement", func() error {
		err := s.Conn.Exec(ctx, fmt.Sprintf("KILL QUERY %d", thread))
		if ErrorCode(err) == ErUnknownThread {
			return nil
		}
		return err
	})
}

// KillRemoteSessions implements db.PrimaryOps.
func (s *Session) KillRemoteSessions(ctx context.Context) (ended int, err error) {
	return s.killSessions(ctx, "kill remote client sessions", func(c processEntry) bool { return c.Host != "localhost" })
}

// KillClientSessions implements db.PrimaryOps.
func (s *Session) KillClientSessions(ctx context.Context) (ended int, err error) {
	return s.killSessions(ctx, "kill all client sessions", func(processEntry) bool { return true })
}

// killSessions kills the authenticated client sessions for which match returns true.
func (s *Session) killSessions(ctx context.Context, stepName string, match func(processEntry) bool) (ended int, err error) {
	err = s.RunStepBesideReplication(ctx, stepName, func() error {
		all, err := s.server.queryProcessList(ctx, s.Conn)
		for _, c := range all {
			if !c.isClient() || !match(c) {
				continue
			}
			if err := KillConnection(ctx, s.Conn, c.Thread); err != nil {
				return err
			}
			ended++
		}
		return err
	})
	return ended, err
}

// ListAckWaiters implements db.PrimaryOps.
func (s *Session) ListAckWaiters(ctx context.Context) (waiters []db.AckWaiter, err error) {
	err = s.RunStepBesideReplication(ctx, "list the commits that are waiting for an acknowledgement", func() error {
		waiters, err = ListSessionsInState(ctx, s.Conn, AckWaitState)
		return err
	})
	return waiters, err
}

// ListSessionsInState lists the client sessions whose thread state matches one of the LIKE
// patterns.
func ListSessionsInState(ctx context.Context, l *Connection, states ...string) ([]db.AckWaiter, error) {
	var waiters []db.AckWaiter
	for _, state := range states {
		got, err := l.Query(ctx, `SELECT id AS id, user AS user, host AS host, info AS info FROM information_schema.processlist
			WHERE state LIKE ? AND user <> 'system user' ORDER BY id`, state)
		if err != nil {
			return nil, err
		}
		for _, row := range got {
			waiters = append(waiters, db.AckWaiter{Thread: ParseNumber(row["id"]), User: row["user"],
				Host: row["host"], Query: row["info"]})
		}
	}
	return waiters, nil
}

// ListReplicas implements db.Observer. It reads the binary log dump threads from the process list,
// and the registered replicas with Dialect.ListReplicasSQL.
func (s *Server) ListReplicas(ctx context.Context) (db.ConnectedReplicas, error) {
	var found db.ConnectedReplicas
	err := s.ObserveConn.Use(ctx, func(l *Connection) (err error) {
		if found.Streams, err = listBinlogStreams(ctx, l); err != nil {
			return err
		}
		registered, err := l.Query(ctx, l.TranslateForServerVersion(s.dialect.ListReplicasSQL))
		for _, row := range registered {
			found.RegisteredReplicas = append(found.RegisteredReplicas,
				db.RegisteredReplica{ID: uint32(ParseNumber(row["Server_id"] + row["Server_Id"])), Host: row["Host"],
					Port: int(ParseNumber(row["Port"]))})
		}
		return err
	})
	if err != nil {
		return db.ConnectedReplicas{}, fmt.Errorf("list the replicas of the server at %s: %w", s.Socket, err)
	}
	return found, nil
}

// QueryBatch runs several statements in one round trip and requires at least minResults result
// sets.
func QueryBatch(ctx context.Context, l *Connection, statements string, minResults int) (results [][]map[string]string, err error) {
	r, err := l.Conn.QueryContext(ctx, statements)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for more := true; more; more = r.NextResultSet() {
		got, err := ScanRows(r)
		if err != nil {
			return nil, err
		}
		results = append(results, got)
	}

	if err := r.Err(); err != nil {
		return nil, err
	}

	if len(results) < minResults {
		return nil, fmt.Errorf("the server returned only %d of %d result sets", len(results), minResults)
	}
	return results, nil
}

// innodbNow is the current time for comparisons with innodb_trx, which shows its times in the host's
// time zone regardless of time_zone.
const innodbNow = "CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')"

package sqlbase

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/baton-db/baton/internal/core/drain"
)

// SessionStates implements db.Observer.
func (s *Server) SessionStates(ctx context.Context) (all []drain.Session, err error) {
	err = s.ReadProbeConn.Use(ctx, func(l *Connection) (err error) {
		all, err = s.querySessionStates(ctx, l)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the sessions of the server at %s: %w", s.Socket, err)
	}
	return all, nil
}

// SessionStates implements db.PrimaryOps.
func (s *Session) SessionStates(ctx context.Context) (all []drain.Session, err error) {
	err = s.RunStepBesideReplication(ctx, "list the sessions", func() (err error) {
		all, err = s.server.querySessionStates(ctx, s.Conn)
		return err
	})
	return all, err
}

// querySessionStates reads the transactions after the process list, so that it also finds the
// transaction of a statement that ends in between. It does not rely on information_schema.innodb_trx,
// which is a cache that is not refreshed while it is read frequently.
func (s *Server) querySessionStates(ctx context.Context, l *Connection) (all []drain.Session, err error) {
	processes, err := s.queryBriefProcessList(ctx, l)
	if err != nil {
		return nil, err
	}
	status, err := l.Query(ctx, "SHOW ENGINE INNODB STATUS")
	if err != nil {
		return nil, err
	}
	if len(status) == 0 {
		return nil, errNoTransactionList
	}
	ages, err := parseActiveTransactions(status[0]["Status"])
	if err != nil {
		return nil, err
	}
	if err := addReadingTransactions(ctx, l, ages); err != nil {
		return nil, err
	}
	for _, p := range processes {
		one := drain.Session{Thread: p.Thread, User: p.User, Host: withoutPort(p.Host), IsInternal: p.isInternal, IsRunning: p.command != "Sleep", IsLoggingIn: p.isLoggingIn()}
		if port, hasPort := strings.CutPrefix(p.Host, one.Host+":"); hasPort {
			one.Port = uint16(ParseNumber(port))
		}
		if one.AgeSeconds, one.InTransaction = ages[p.Thread]; one.IsRunning {
			one.AgeSeconds = max(one.AgeSeconds, uint64(p.Age.Seconds()))
		}
		all = append(all, one)
	}
	return all, nil
}

// addReadingTransactions adds the transactions that have not written yet, which MySQL omits from the
// InnoDB status. The Performance Schema has them by default since MySQL 8.0. Without it, only long
// ones are found, because the cache innodb_trx would also list short ones that have ended.
func addReadingTransactions(ctx context.Context, l *Connection, ages map[uint64]uint64) error {
	for _, query := range []string{
		`SELECT t.processlist_id AS id, e.timer_wait DIV 1000000000000 AS age FROM performance_schema.events_transactions_current e
			STRAIGHT_JOIN performance_schema.threads t ON t.thread_id = e.thread_id WHERE e.state = 'ACTIVE'`,
		`SELECT trx_mysql_thread_id AS id, TIMESTAMPDIFF(SECOND, trx_started, ` + innodbNow + `) AS age FROM information_schema.innodb_trx
			WHERE trx_started < ` + innodbNow + ` - INTERVAL 3 SECOND`,
	} {
		got, err := l.Query(ctx, query)
		if code := ErrorCode(err); err != nil && code != ErUnknownDatabase && code != ErNoSuchTable && code != ErTableAccessDenied {
			return err
		}
		for _, row := range got {
			id := ParseNumber(row["id"])
			ages[id] = max(ages[id], ParseNumber(row["age"]))
		}
	}
	return nil
}

var (
	errNoTransactionList = RefusalError("SHOW ENGINE INNODB STATUS has no complete list of transactions")
	activeTransaction    = regexp.MustCompile(`^[^,\n]*, ACTIVE (?:\(PREPARED\) )?(\d+) sec(?s:.*?)\n(?:MySQL|MariaDB) thread id (\d+),`)
)

// parseActiveTransactions returns the age in seconds of each thread's transaction. If the status is
// too long, the server omits the beginning of the list, including its title.
func parseActiveTransactions(status string) (map[uint64]uint64, error) {
	_, list, found := strings.Cut(status, "\nLIST OF TRANSACTIONS FOR EACH SESSION:")
	if !found || !strings.Contains(list, "\nEND OF INNODB MONITOR OUTPUT") {
		return nil, errNoTransactionList
	}
	ages := map[uint64]uint64{}
	for entry := range strings.SplitSeq(list, "\n---TRANSACTION ") {
		if !strings.Contains(entry, ", ACTIVE ") { // much faster than the pattern, for thousands of idle sessions
			continue
		}
		if m := activeTransaction.FindStringSubmatch(entry); m != nil {
			ages[ParseNumber(m[2])] = ParseNumber(m[1])
		}
	}
	return ages, nil
}

// TableLockUse implements db.PrimaryOps.
func (s *Session) TableLockUse(ctx context.Context) (statements uint64, isAnyTableInUse bool, err error) {
	err = s.RunStepBesideReplication(ctx, "look for table locks", func() error {
		got, err := s.Conn.Query(ctx, "SHOW GLOBAL STATUS LIKE 'Com_lock_tables'")
		for _, row := range got {
			statements = ParseNumber(row["Value"])
		}
		if err != nil || statements == 0 {
			return err
		}
		got, err = s.Conn.Query(ctx, "SHOW OPEN TABLES WHERE In_use > 0")
		isAnyTableInUse = len(got) > 0
		return err
	})
	return statements, isAnyTableInUse, err
}

// ListLockOwners implements db.LockOwnerLister. A list counts only if it has this session's own lock.
func (s *Session) ListLockOwners(ctx context.Context) (owners map[uint64]bool, err error) {
	err = s.RunStepBesideReplication(ctx, "list the owners of locks", func() error {
		for _, query := range []string{
			"SELECT DISTINCT thread_id AS id FROM information_schema.metadata_lock_info",
			`SELECT processlist_id AS id FROM performance_schema.threads
				WHERE thread_id IN (SELECT owner_thread_id FROM performance_schema.metadata_locks) OR instrumented = 'NO' AND processlist_id <> CONNECTION_ID()`,
		} {
			rows, err := s.Conn.Query(ctx, query)
			if err != nil && ErrorCode(err) == 0 {
				return err
			}
			owners = map[uint64]bool{}
			for _, row := range rows {
				owners[ParseNumber(row["id"])] = true
			}
			if owners[s.Conn.ID] {
				return nil
			}
		}
		return RefusalError("the server does not show them: install the plugin metadata_lock_info on MariaDB, or enable the instrument wait/lock/metadata/sql/mdl on MySQL")
	})
	return owners, err
}

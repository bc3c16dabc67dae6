package sqlbase

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// whoMayHold are the accounts that may lock a whole server, as a backup does.
const whoMayHold = `SELECT DISTINCT SUBSTRING_INDEX(grantee, '@', 1) AS user FROM information_schema.user_privileges
	WHERE privilege_type IN ('RELOAD', 'SUPER', 'READ_ONLY ADMIN', 'BACKUP_ADMIN', 'SYSTEM_VARIABLES_ADMIN')`

// listed is one session as the server lists it.
type listed struct {
	db.Client
	command, state string
	system         bool // the server's own, replication's or Baton's
}

// mayEnd reports a session that may be in the way. One whose commit waits for a replica
// is in nobody's way for long, and its client would not know what became of it.
func (c listed) mayEnd() bool {
	return !c.system && !strings.HasPrefix(c.state, strings.TrimSuffix(AckWait, "%"))
}

// Obstacles implements db.Server. The server says who waits for a lock, and only of
// locks on rows who holds it. Of the others it is found out by who could: they are few
// where the lock is on the whole server. all takes everybody.
func (s *Server) ListBlockers(ctx context.Context, all bool) (db.Blockers, error) {
	l, err := s.DialAgent(ctx)
	if err != nil {
		return db.Blockers{}, err
	}
	defer l.Close()
	return s.obstacles(ctx, l, all)
}

func (s *Server) obstacles(ctx context.Context, l *Link, all bool) (db.Blockers, error) {
	sessions, err := s.sessions(ctx, l)
	if err != nil {
		return db.Blockers{}, fmt.Errorf("list the sessions: %w", InOurWords(err))
	}
	waits := func(thread uint64) bool {
		return slices.ContainsFunc(sessions, func(c listed) bool { return c.Thread == thread && c.system })
	}
	var o db.Blockers
	rows, err := l.Query(ctx, s.dialect.RowLocks)
	if err != nil {
		return db.Blockers{}, fmt.Errorf("list who holds locks on rows: %w", InOurWords(err))
	}
	for _, row := range rows {
		holder := slices.IndexFunc(sessions, func(c listed) bool { return c.Thread == Number(row["holds"]) && c.mayEnd() })
		if holder >= 0 && waits(Number(row["waits"])) {
			o.WaitingFor = "a lock on rows"
			o.Clients = append(o.Clients, sessions[holder].Client)
		}
	}

	blocked := slices.IndexFunc(sessions, func(c listed) bool { return c.system && waitsForLock(c.state) })
	if len(o.Clients) > 0 || blocked < 0 {
		return o, nil
	}
	o.WaitingFor = sessions[blocked].state
	could := func(listed) bool { return true }
	switch {
	case all:
	case strings.Contains(o.WaitingFor, "table"):
		could, err = inTransaction(ctx, l)
	default:
		could, err = mayLockAll(ctx, l)
	}

	for _, c := range sessions {
		if c.mayEnd() && could(c) {
			o.Clients = append(o.Clients, c.Client)
		}
	}

	return o, err
}

// waitsForLock reads the state of a session: "Waiting for backup lock", "Waiting for
// table metadata lock", "Waiting for table flush" and their like.
func waitsForLock(state string) bool {
	return strings.HasPrefix(state, "Waiting for ") &&
		(strings.HasSuffix(state, " lock") || strings.HasSuffix(state, " flush"))
}

func (s *Server) sessions(ctx context.Context, l *Link) ([]listed, error) {
	got, err := l.Query(ctx, "SELECT id AS id, user AS user, host AS host, command AS command, time AS time, state AS state, info AS info FROM information_schema.processlist WHERE id <> CONNECTION_ID()")
	var all []listed
	for _, row := range got {
		c := listed{command: row["command"], state: row["state"],
			Client: db.Client{Thread: Number(row["id"]), User: row["user"], Host: row["host"],
				Age: time.Duration(Number(row["time"])) * time.Second, Query: row["info"]}}
		c.system = slices.Contains(strings.Split(systemUsers, ", "), Quote(c.User)) ||
			c.User == s.Agent.User || c.User == s.Writer.User ||
			strings.HasPrefix(c.command, "Binlog Dump") || c.command == "Daemon"
		all = append(all, c)
	}
	return all, err
}

// inTransaction tells sessions that may hold a lock on a table: they run a statement, or
// a transaction is open.
func inTransaction(ctx context.Context, l *Link) (func(listed) bool, error) {
	got, err := l.Query(ctx, "SELECT trx_mysql_thread_id AS id FROM information_schema.innodb_trx")
	return func(c listed) bool {
		return c.command != "Sleep" || slices.ContainsFunc(got,
			func(row map[string]string) bool { return Number(row["id"]) == c.Thread })
	}, err
}

func mayLockAll(ctx context.Context, l *Link) (func(listed) bool, error) {
	got, err := l.Query(ctx, whoMayHold)
	return func(c listed) bool {
		return slices.ContainsFunc(got, func(row map[string]string) bool { return row["user"] == "'"+c.User+"'" })
	}, err
}

// End implements db.Server.
func (s *Server) KillSession(ctx context.Context, thread uint64) error {
	l, err := s.DialAgent(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	return Kill(ctx, l, thread)
}

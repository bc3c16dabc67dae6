package sqlbase

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// globalLockUsersSQL lists the users that are allowed to lock the whole server, as a backup does.
const globalLockUsersSQL = `SELECT DISTINCT SUBSTRING_INDEX(grantee, '@', 1) AS user FROM information_schema.user_privileges
	WHERE privilege_type IN ('RELOAD', 'SUPER', 'READ_ONLY ADMIN', 'BACKUP_ADMIN', 'SYSTEM_VARIABLES_ADMIN')`

// processEntry is one session in the server's process list.
type processEntry struct {
	db.ClientSession
	command, state string
	isInternal     bool // the session belongs to the server, replication or Baton
}

// isKillable reports whether the session may be treated as a blocker and killed. Internal sessions
// are excluded. So is a commit that is waiting for a semi-sync acknowledgement: it does not block
// others for long, and after a kill its client would not learn the result.
func (c processEntry) isKillable() bool {
	return !c.isInternal && !c.isAwaitingAck()
}

func (c processEntry) isAwaitingAck() bool {
	return strings.HasPrefix(c.state, strings.TrimSuffix(AckWaitState, "%"))
}

// ListBlockingSessions implements db.Server. Like FindLockHolders, it uses an open connection.
func (s *Server) ListBlockingSessions(ctx context.Context, waited time.Duration, includePossible bool) (found db.BlockingSessions, err error) {
	err = s.ReadProbeConn.Use(ctx, func(l *Connection) error {
		ctx, cancel := withDelayedCancellation(ctx)
		defer cancel()
		sessions, err := s.queryProcessList(ctx, l)
		if err != nil {
			return err
		}
		if found, err = s.findRowsBlockingInternalThreads(ctx, l, sessions); err != nil || len(found.Clients) > 0 {
			return err
		}
		blocked := slices.IndexFunc(sessions, func(c processEntry) bool { return c.isInternal && isLockWaitState(c.state) })
		if blocked < 0 {
			return nil
		}
		found.WaitingFor = sessions[blocked].state
		found.Clients, err = s.findHoldersToKill(ctx, l, sortedClients(sessions), found.WaitingFor, waited, includePossible)
		if err != nil {
			return err
		}
		// If the wait has ended meanwhile, the server reported no holder, and other sessions were taken for it.
		waiter := sessions[blocked]
		sessions, err = s.queryProcessList(ctx, l)
		if !slices.ContainsFunc(sessions, func(c processEntry) bool { return c.Thread == waiter.Thread && c.state == waiter.state }) {
			found = db.BlockingSessions{}
		}
		return err
	})
	if err != nil {
		return db.BlockingSessions{}, fmt.Errorf("list the blocking sessions: %w", ClassifyError(err))
	}
	return found, nil
}

func (s *Server) findRowsBlockingInternalThreads(ctx context.Context, l *Connection, sessions []processEntry) (found db.BlockingSessions, err error) {
	rows, err := l.Query(ctx, l.TranslateForServerVersion(s.dialect.RowLocksSQL))
	for _, row := range rows {
		holder := slices.IndexFunc(sessions, func(c processEntry) bool { return c.Thread == ParseNumber(row["holds"]) && c.isKillable() })
		if holder >= 0 && slices.ContainsFunc(sessions, func(c processEntry) bool { return c.Thread == ParseNumber(row["waits"]) && c.isInternal }) {
			found.WaitingFor = "a row lock"
			found.Clients = append(found.Clients, sessions[holder].ClientSession)
		}
	}
	return found, err
}

// findHoldersToKill returns the holders of the lock for which a thread waits in the given state. If the
// server does not report them, includePossible adds every client that does not wait for a lock itself.
func (s *Server) findHoldersToKill(ctx context.Context, l *Connection, clients []processEntry, state string, waited time.Duration,
	includePossible bool) ([]db.ClientSession, error) {
	var globalLockAge time.Duration
	if !strings.Contains(state, "table") {
		globalLockAge = math.MaxInt64 // the lock may be much older than the wait
	}
	found := db.LockHolders{LongestWait: waited}
	err := s.addLockHolders(ctx, l, clients, globalLockAge, &found)
	isRollingBack := slices.ContainsFunc(clients, func(c processEntry) bool {
		return c.command == "Killed" && slices.Contains(found.Sessions, c.ClientSession)
	})
	if !includePossible || found.Evidence == db.HoldersReported || isRollingBack {
		return found.Sessions, err
	}
	return selectSessions(clients, func(c processEntry) bool {
		return !isLockWaitState(c.state) || slices.Contains(found.Sessions, c.ClientSession)
	}), err
}

// isLockWaitState reports whether a thread state is a lock wait, such as "Waiting for backup lock",
// "Waiting for table metadata lock" or "Waiting for table flush".
func isLockWaitState(state string) bool {
	return strings.HasPrefix(state, "Waiting for ") &&
		(strings.HasSuffix(state, " lock") || strings.HasSuffix(state, " flush"))
}

func globalLockHolderFilter(ctx context.Context, l *Connection) (func(processEntry) bool, error) {
	got, err := l.Query(ctx, globalLockUsersSQL)
	return func(c processEntry) bool {
		return slices.ContainsFunc(got, func(row map[string]string) bool { return row["user"] == "'"+c.User+"'" })
	}, err
}

// ListClientsByQuery lists the client sessions whose IDs the query returns in the column id.
func (s *Server) ListClientsByQuery(ctx context.Context, l *Connection, query string) ([]db.ClientSession, error) {
	rows, err := l.Query(ctx, query)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	sessions, err := s.queryProcessList(ctx, l)
	return selectSessions(sessions, func(c processEntry) bool { return c.isKillable() && c.isListedIn(rows) }), err
}

// KillSession implements db.Server.
func (s *Server) KillSession(ctx context.Context, thread uint64) error {
	return s.ReadProbeConn.Use(ctx, func(l *Connection) error { return KillConnection(ctx, l, thread) })
}

package sqlbase

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// releasedCommitsTimeout is how long the killed sessions get to release their locks.
const releasedCommitsTimeout = time.Second

// KillAckWaitersAndSetReadOnly implements db.PrimaryOps.KillAckWaiters for a server that has waiting
// commits. setReadOnly is the flavor's statement, and release runs after the sessions were killed.
//
// Releasing one commit lets others pass without an acknowledgement: the rest of its commit group on
// MariaDB, and all commits on MySQL. So no client may be able to commit at that time. setReadOnly runs
// first, on a second connection. It waits behind the commits, and meanwhile blocks every new write.
// Then all client sessions are killed, because an open transaction could still commit.
func (s *Session) KillAckWaitersAndSetReadOnly(ctx context.Context, setReadOnly string, release func() error) (interrupted int, err error) {
	pending, err := s.startPendingStatement(ctx, setReadOnly)
	if err != nil {
		return 0, err
	}
	defer s.endPendingStatement(ctx, pending)

	killed := map[uint64]bool{}
	for deadline := time.Now().Add(releasedCommitsTimeout); ; {
		isOverdue := time.Now().After(deadline) // read first: a slow query must not hide that the statement has ended
		isReadOnly := pending.hasEnded()
		if isReadOnly && (pending.err != nil || len(killed) > 0) {
			return len(killed), pending.err
		}
		sessions, err := s.server.queryProcessList(ctx, s.Conn)
		if err != nil {
			return len(killed), err
		}
		blocksWrites := isReadOnly || slices.ContainsFunc(sessions, func(c processEntry) bool {
			return c.Thread == pending.conn.ID && isLockWaitState(c.state)
		})
		if blocksWrites && slices.ContainsFunc(sessions, processEntry.isAckWaiter) {
			if err := s.killClientsThenAckWaiters(ctx, sessions, killed); err != nil {
				return len(killed), err
			}
			if err := release(); err != nil {
				return len(killed), err
			}
			deadline = time.Now().Add(releasedCommitsTimeout) // the release alone can take a second on MySQL
		} else if !isReadOnly && isOverdue {
			return len(killed), fmt.Errorf("%w: %w", db.ErrLockWait, RefusalError("the server did not become read-only"))
		}
		if isReadOnly || !clock.Sleep(ctx, 2*time.Millisecond) {
			return len(killed), ctx.Err()
		}
	}
}

func (c processEntry) isAckWaiter() bool {
	return c.User != "system user" && strings.HasPrefix(c.state, strings.TrimSuffix(AckWaitState, "%"))
}

// killClientsThenAckWaiters adds the killed sessions that were not idle to interrupted.
func (s *Session) killClientsThenAckWaiters(ctx context.Context, sessions []processEntry, interrupted map[uint64]bool) error {
	var clients, waiters []processEntry
	for _, c := range sessions {
		isOwnWrite := c.User == s.server.Writer.User && c.User != s.server.Agent.User && c.command != "Sleep"
		switch {
		case c.isAckWaiter():
			waiters = append(waiters, c)
		case isOwnWrite, c.isClient():
			clients = append(clients, c)
		}
	}
	for _, c := range append(clients, waiters...) {
		if err := KillConnection(ctx, s.Conn, c.Thread); err != nil {
			return err
		}
		if c.Query != "" || c.isAckWaiter() {
			interrupted[c.Thread] = true
		}
	}
	return nil
}

// pendingStatement is a statement that runs on its own connection. err is valid after it has ended.
type pendingStatement struct {
	conn   *Connection
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
}

func (p *pendingStatement) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func (s *Session) startPendingStatement(ctx context.Context, statement string) (*pendingStatement, error) {
	conn, err := s.server.DialWithAgentAccount(ctx)
	if err != nil {
		return nil, err
	}
	// The statement must outlast the caller's clean-up after a cancellation.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p := &pendingStatement{conn: conn, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		p.err = conn.Exec(ctx, statement)
	}()
	return p, nil
}

func (s *Session) endPendingStatement(ctx context.Context, p *pendingStatement) {
	if !p.hasEnded() {
		_ = KillConnection(ctx, s.Conn, p.conn.ID) // otherwise the server's lock_wait_timeout ends it
	}
	p.cancel()
	<-p.ended
	p.conn.Close()
}

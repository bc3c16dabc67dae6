package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// SetReadOnly implements db.Serving. It is super_read_only, which binds
// administrators too.
//
// Behind a commit that waits for an acknowledgement SET GLOBAL super_read_only
// hangs ("Waiting for commit lock"), and every other commit behind it, until it
// gives up; it cannot be told to give up before a second is over (tried on
// 9.7), so a shorter wait ends with KILL QUERY.
func (s *session) SetReadOnly(ctx context.Context, on bool, lockWait time.Duration) error {
	return s.Step(ctx, fmt.Sprintf("set super_read_only %t", on), func() error { return s.setReadOnly(ctx, on, lockWait) })
}

func (s *session) setReadOnly(ctx context.Context, on bool, lockWait time.Duration) error {
	if !on { // this waits for nobody, and turns super_read_only off with it
		return s.Exec(ctx, "SET GLOBAL read_only = OFF")
	}
	if err := s.Exec(ctx, fmt.Sprintf("SET SESSION lock_wait_timeout = %.0f",
		max(1, math.Ceil(lockWait.Seconds())))); err != nil {
		return err
	}
	// While the statement waits for its lock the variable already reads ON, and it reverts if the
	// statement fails. An abandoned statement goes on waiting in the server.
	was, err := s.Link.Value(ctx, "SELECT @@global.super_read_only")
	if err != nil {
		return err
	}
	if !sqlbase.IsOn(was) {
		s.server.doubtReadOnly(time.Hour)
	}
	// read_only is set with it.
	setting := s.Locked(ctx, lockWait, func() error {
		const statement = "SET GLOBAL super_read_only = ON"
		if lockWait%time.Second != 0 {
			return s.Interrupted(ctx, lockWait, statement)
		}
		return s.Exec(ctx, statement)
	})
	if sqlbase.Breaks(setting) {
		s.server.limitDoubt(lockWait + 2*time.Second)
		return setting
	}
	s.server.limitDoubt(0)
	if err := s.Exec(ctx, "SET SESSION lock_wait_timeout = 5"); err != nil {
		return err
	}
	is, err := s.Link.Value(ctx, "SELECT @@global.super_read_only")
	if err != nil {
		return err
	}
	if !sqlbase.IsOn(is) { // an interrupted statement may have taken effect
		return cmp.Or[error](setting, sqlbase.Refusal("it was set and reads "+is))
	}
	return nil
}

// doubtReadOnly makes observations report the server as writable for so long.
func (s *Server) doubtReadOnly(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.readOnlyInDoubt = time.Now().Add(d)
}

// limitDoubt ends that after d at the latest.
func (s *Server) limitDoubt(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if end := time.Now().Add(d); end.Before(s.seen.readOnlyInDoubt) {
		s.seen.readOnlyInDoubt = end
	}
}

// DisableEvents implements db.Serving. No event can be altered while the server
// is read-only for administrators too, so it is plainly read-only meanwhile; the
// agent may write then, and so may other administrators.
func (s *session) DisableEvents(ctx context.Context) (disabled []string, err error) {
	super, err := s.superReadOnly(ctx)
	if err != nil {
		return nil, err
	}
	if super {
		n, err := s.countEnabledEvents(ctx)
		if err != nil || n == 0 {
			return nil, err
		}
		s.server.plain.Lock()
		defer s.server.plain.Unlock()
		if err := s.Step(ctx, "make it plainly read-only",
			func() error { return s.Exec(ctx, "SET GLOBAL super_read_only = OFF") }); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, s.SetReadOnly(ctx, true, time.Second)) }()
	}
	return s.Session.DisableEvents(ctx)
}

func (s *session) superReadOnly(ctx context.Context) (on bool, err error) {
	err = s.Step(ctx, "see whether it is read-only", func() error {
		v, err := s.Link.Value(ctx, "SELECT @@global.super_read_only")
		on = sqlbase.IsOn(v)
		return err
	})
	return on, err
}

func (s *session) countEnabledEvents(ctx context.Context) (n uint64, err error) {
	err = s.Step(ctx, "count the scheduled events", func() error {
		v, err := s.Link.Value(ctx, "SELECT COUNT(*) FROM information_schema.events WHERE status = 'ENABLED'")
		n = sqlbase.Number(v)
		return err
	})
	return n, err
}

// SourceSemiSync implements db.Serving.
//
// Replicas that connected before with acknowledgements switched on count at
// once; they need not connect again (tried on 9.7).
func (s *session) SetSourceSemiSync(ctx context.Context, on bool, k int) error {
	return s.Step(ctx, fmt.Sprintf("wait for acknowledgements %t", on), func() error {
		if !on {
			err := s.Exec(ctx, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
			if sqlbase.Code(err) == sqlbase.ErUnknownVariable {
				return nil // no plugin, which waits for nothing
			}
			return err
		}
		if k < 1 {
			return sqlbase.Refusal(fmt.Sprintf("%d acknowledgements were asked for", k))
		}
		return s.sourceOn(ctx, k)
	})
}

func (s *session) sourceOn(ctx context.Context, k int) error {
	const year = 365 * 24 * time.Hour // never falls back to asynchronous
	// One statement: this is on the way to a new primary's first write.
	err := s.Exec(ctx, fmt.Sprintf(`SET GLOBAL rpl_semi_sync_source_timeout = %d, GLOBAL rpl_semi_sync_source_wait_point = AFTER_SYNC,
		GLOBAL rpl_semi_sync_source_wait_no_replica = ON, GLOBAL rpl_semi_sync_source_wait_for_replica_count = %d,
		GLOBAL rpl_semi_sync_source_enabled = ON`, year.Milliseconds(), k))
	if err != nil {
		return err
	}
	_, err = sqlbase.SemiSyncSet(ctx, s.Link, k, "rpl_semi_sync_source_enabled", "rpl_semi_sync_source_timeout",
		"rpl_semi_sync_source_wait_point", "rpl_semi_sync_source_wait_no_replica", "rpl_semi_sync_source_wait_for_replica_count")
	return err
}

// committing are the states of a commit that waits for an acknowledgement, or
// behind one that does.
func committing() []string { return []string{sqlbase.AckWait, "waiting for handler commit"} }

// ReleaseWaiters implements db.Serving. KILL CONNECTION takes the client away,
// and the session goes on waiting; only the end of semi-synchronous replication
// releases it, with an OK that nobody hears (both tried on 9.7). So: everybody
// who is committing loses its client, then the waiting ends, and begins again
// once all of them are gone.
func (s *session) KillAckWaiters(ctx context.Context) (released int, err error) {
	err = s.Step(ctx, "release commits that wait", func() error {
		waiters, err := sqlbase.ListWaiters(ctx, s.Link, sqlbase.AckWait)
		if err != nil || len(waiters) == 0 {
			return err
		}
		if waiters, err = sqlbase.ListWaiters(ctx, s.Link, committing()...); err != nil {
			return err
		}
		for _, w := range waiters {
			if err := sqlbase.Kill(ctx, s.Link, w.Thread); err != nil {
				return err
			}
			released++
		}

		k, err := s.Link.Value(ctx, "SELECT @@global.rpl_semi_sync_source_wait_for_replica_count")
		if err != nil {
			return err
		}
		if err := s.Exec(ctx, "SET GLOBAL rpl_semi_sync_source_enabled = OFF"); err != nil {
			return err
		}
		if err := s.untilGone(ctx, waiters); err != nil {
			return err
		}
		return s.sourceOn(ctx, int(sqlbase.Number(k)))
	})

	return released, err
}

// untilGone returns once none of these sessions is left.
func (s *session) untilGone(ctx context.Context, waiters []db.AckWaiter) error {
	for {
		left, err := sqlbase.ListWaiters(ctx, s.Link, committing()...)
		if err != nil {
			return err
		}
		there := slices.ContainsFunc(left, func(l db.AckWaiter) bool {
			return slices.ContainsFunc(waiters, func(w db.AckWaiter) bool { return w.Thread == l.Thread })
		})
		if !there {
			return nil
		}
		if !clock.Waited(ctx, 2*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// SkipNumbers implements db.Serving: there is nothing to do. A server with
// sync_binlog = 1 sends its replicas nothing that is not on its own disk, and what
// is in its binary log it commits when it recovers, acknowledged or not: it loses
// nothing that somebody received. (A number left out would not help here either:
// the next transaction gets the smallest one that is free.)
func (s *session) SkipSequenceNumbers(context.Context, cluster.Epoch, cluster.NodeName) (unmarked string, err error) {
	return "", nil
}

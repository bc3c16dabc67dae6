package mariadb

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// SetReadOnly implements db.Serving.
//
// Behind a commit that waits for an acknowledgement SET GLOBAL read_only hangs
// ("Waiting for backup lock") and every other commit hangs behind it, until it
// gives up. A transaction that is open when it succeeds fails at its COMMIT
// with error 1290. (Both tried on 10.11.)
func (s *session) SetReadOnly(ctx context.Context, on bool, lockWait time.Duration) error {
	return s.Step(ctx, fmt.Sprintf("set read_only %t", on), func() error {
		if !on { // this waits for nobody
			return s.Exec(ctx, "SET GLOBAL read_only = OFF")
		}
		// lock_wait_timeout knows whole seconds, and 0 for not waiting at all;
		// max_statement_time cuts it shorter, where 0 means no limit.
		limits := fmt.Sprintf("SET SESSION lock_wait_timeout = %.0f, max_statement_time = %.6f",
			math.Ceil(lockWait.Seconds()), lockWait.Seconds())
		if err := s.Exec(ctx, limits); err != nil {
			return err
		}
		setting := s.Locked(ctx, lockWait, func() error {
			return s.Exec(ctx, "SET GLOBAL read_only = ON")
		})
		if sqlbase.Breaks(setting) {
			return setting
		}
		if err := s.Exec(ctx, "SET SESSION max_statement_time = 0, lock_wait_timeout = 5"); err != nil {
			return err
		}
		if setting != nil {
			return setting
		}
		is, err := s.Link.Value(ctx, "SELECT @@global.read_only")
		if err != nil {
			return err
		}
		if !sqlbase.IsReadOnly(is) {
			return sqlbase.Refusal("it was set and reads " + is)
		}
		return nil
	})
}

// SourceSemiSync implements db.Serving.
//
// Replicas that connected before with acknowledgements switched on count at
// once; they need not connect again (tried on 10.11). Left on at a replica that
// logs its updates, it stops that replica's own applier.
func (s *session) SetSourceSemiSync(ctx context.Context, on bool, k int) error {
	return s.Step(ctx, fmt.Sprintf("wait for acknowledgements %t", on), func() error {
		if !on {
			return s.Exec(ctx, "SET GLOBAL rpl_semi_sync_master_enabled = OFF")
		}
		if k != 1 {
			return sqlbase.Refusal(fmt.Sprintf("%d acknowledgements were asked for: MariaDB waits for one", k))
		}
		const year = 365 * 24 * time.Hour // never falls back to asynchronous

		// One statement: this is on the way to a new primary's first write.
		err := s.Exec(ctx, fmt.Sprintf(`SET GLOBAL rpl_semi_sync_master_timeout = %d, GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC,
			GLOBAL rpl_semi_sync_master_wait_no_slave = ON, GLOBAL rpl_semi_sync_master_enabled = ON`, year.Milliseconds()))
		if err != nil {
			return err
		}
		got, err := sqlbase.SemiSyncSet(ctx, s.Link, k, "rpl_semi_sync_master_enabled", "rpl_semi_sync_master_timeout",
			"rpl_semi_sync_master_wait_point", "rpl_semi_sync_master_wait_no_slave", "thread_handling")
		if err != nil {
			return err
		}
		if got["thread_handling"] == "pool-of-threads" {
			return s.letReplicasIn(ctx)
		}
		return nil
	})
}

// letReplicasIn gives replicas a moment to connect before clients do, for where all share a
// pool of threads. A commit that waits for its acknowledgement keeps a thread, and the pool
// makes few new ones a second: a replica that comes after the clients stands in the queue
// behind them, and nobody acknowledges.
func (s *session) letReplicasIn(ctx context.Context) error {
	const moment, lookAgain = 3 * time.Second, 10 * time.Millisecond
	for began := time.Now(); time.Since(began) < moment; {
		replicas, err := s.Link.Value(ctx, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Rpl_semi_sync_master_clients'")
		if err != nil || sqlbase.Number(replicas) > 0 {
			return err
		}
		if !clock.Waited(ctx, lookAgain) {
			return ctx.Err()
		}
	}
	return nil
}

// ReleaseWaiters implements db.Serving. It uses KILL CONNECTION: the client
// loses its connection and the row is in this server's data (tried on 10.11).
// KILL QUERY would answer OK to a commit that nobody acknowledged.
func (s *session) KillAckWaiters(ctx context.Context) (released int, err error) {
	err = s.Step(ctx, "release commits that wait", func() error {
		waiters, err := sqlbase.ListWaiters(ctx, s.Link, sqlbase.AckWait)
		for _, w := range waiters {
			if err := sqlbase.Kill(ctx, s.Link, w.Thread); err != nil {
				return err
			}
			released++
		}
		return err
	})
	return released, err
}

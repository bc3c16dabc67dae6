package mariadb

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// resumeOrApply stops the receiver of a lagging replica. If the source has not changed, it starts the
// receiver again, which keeps the relay log while the applier runs, and reports that it is done.
// Otherwise it applies a backlog that may not be discarded.
func (s *session) resumeOrApply(ctx context.Context, source db.Source) (done bool, err error) {
	if err := s.endReceiver(ctx); err != nil {
		return false, err
	}
	if !source.KnownGTIDs.IsZero() {
		return false, nil
	}
	held, r, err := s.held(ctx)
	if err != nil {
		return false, err
	}
	const firstClientError = 2000 // lower codes are refusals, which the same request would meet again
	refused := r.IOErrno != 0 && r.IOErrno < firstClientError
	if r.Host != source.ServerName() || r.Port != source.Port || !r.usingGTID || !r.ApplierRuns() || refused {
		return false, s.waitApplied(ctx, held.Received, nil)
	}
	if err := s.setReceiverOptions(ctx, source); err != nil {
		return false, err
	}
	return true, s.Exec(ctx, "START SLAVE IO_THREAD")
}

const (
	// interruptAfter is how long the applier may take to stop by itself.
	interruptAfter = 40 * time.Millisecond
	// interruptEvery repeats the interruption, because a parallel worker retries its transaction once.
	interruptEvery = 10 * time.Millisecond
)

// interruptible matches statements that an interruption rolls back completely.
var interruptible = regexp.MustCompile(`(?is)^(\s|/\*.*?\*/)*(insert|update|delete|replace|alter\s+table)\b`)

// applierWaits matches the states of an applier that waits for a lock or applies a row event.
var applierWaits = regexp.MustCompile(`^Waiting for .*(lock|flush)$|_rows_log_event::`)

// stopLaggingApplier stops an applier whose backlog is to be discarded. STOP SLAVE waits for every
// statement that has begun, for example behind a backup's lock, so such statements are interrupted.
func (s *session) stopLaggingApplier(ctx context.Context) error {
	stopping, stopped := context.WithCancel(ctx)
	var interrupter sync.WaitGroup
	var interruptErr error
	interrupter.Go(func() { interruptErr = s.server.interruptApplier(stopping) })
	err := s.Exec(ctx, "STOP SLAVE")
	stopped()
	interrupter.Wait()
	if err != nil {
		return errors.Join(err, interruptErr)
	}
	return nil
}

// interruptApplier interrupts the applier's statements until ctx ends. It interrupts nothing on a server
// with non-transactional tables, where half a transaction would stay.
func (s *Server) interruptApplier(ctx context.Context) error {
	if !clock.Waited(ctx, interruptAfter) {
		return nil
	}
	l, err := s.DialAgent(ctx)
	if err != nil {
		return err
	}
	defer l.Close()

	checked := false
	for pause := interruptEvery; ; pause = min(pause+interruptEvery, time.Second) {
		threads, err := l.Query(ctx, "SHOW PROCESSLIST")
		if err != nil {
			return fmt.Errorf("list the applier's threads: %w", err)
		}
		for _, t := range threads {
			if !isApplier(t) || !applierWaits.MatchString(t["State"]) && !interruptible.MatchString(t["Info"]) {
				continue
			}
			if !checked {
				if can, err := canInterrupt(ctx, l); !can {
					return err
				}
				checked = true
			}
			err := l.Exec(ctx, fmt.Sprintf("KILL QUERY %d", sqlbase.Number(t["Id"])))
			if err != nil && sqlbase.Code(err) != sqlbase.ErUnknownThread {
				return fmt.Errorf("interrupt the applier: %w", err)
			}
		}
		if !clock.Waited(ctx, pause) {
			return nil
		}
	}
}

func isApplier(thread map[string]string) bool {
	return thread["Command"] == "Slave_worker" || thread["Command"] == "Slave_SQL"
}

// canInterrupt reports that all user tables are transactional, and that the workers serve no other channel.
func canInterrupt(ctx context.Context, l *sqlbase.Link) (bool, error) {
	r, err := replicationStatus(ctx, l)
	if err != nil || len(r.named) > 0 {
		return false, err
	}
	other, err := l.Query(ctx, `SELECT 1 FROM information_schema.tables WHERE engine <> 'InnoDB'
		AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT 1`)
	if err != nil {
		return false, fmt.Errorf("look for non-transactional tables: %w", err)
	}
	return len(other) == 0, nil
}

// refetchPriority bounds how long the applier is held back for the receiver.
const refetchPriority = 2 * time.Second

// refetch starts replication and holds the applier back until the discarded backlog is received again.
// Commits wait for that, and a running applier slows the receiver down severalfold. The applier is held
// by a row lock, so that it resumes even if the agent dies.
func (s *session) refetch(ctx context.Context, backlog gtid.Set) error {
	if lock, err := s.server.DialAgent(ctx); err == nil { // without the lock it is only slower
		defer lock.Close()
		if lock.Exec(ctx, "START TRANSACTION") == nil {
			_, _ = lock.Value(ctx, "SET STATEMENT innodb_lock_wait_timeout = 0, lock_wait_timeout = 0 FOR "+
				"SELECT COUNT(*) FROM mysql.gtid_slave_pos LOCK IN SHARE MODE")
		}
	}
	if err := s.Exec(ctx, "START SLAVE"); err != nil {
		return err
	}
	for end := clock.Now().Add(refetchPriority); clock.Now() < end; {
		r, err := replicationStatus(ctx, s.Link)
		if err != nil || r.ReceiverStopped() || r.IOErrno != 0 || hasReached(r.received, backlog) {
			return err
		}
		if !clock.Waited(ctx, 10*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// hasReached reports whether a position is at or beyond the newest transactions of a set.
func hasReached(position string, set gtid.Set) bool {
	at := newest(position)
	for domain, want := range newest(set.String()) {
		if at[domain].seq < want.seq {
			return false
		}
	}
	return true
}

package mariadb

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/clock"
)

// resumeReceiverOrApplyBacklog stops the receiver of a lagging replica. If the source is unchanged,
// it restarts the receiver and returns true; the server keeps the relay log because the applier is
// running. Otherwise it applies the remaining relay log. It skips both actions if source.KnownGTIDs
// is set, because the relay log may then be discarded.
func (s *session) resumeReceiverOrApplyBacklog(ctx context.Context, source db.Source) (receiverResumed bool, err error) {
	if err := s.replica.StopReceiverIfRunning(ctx); err != nil {
		return false, err
	}
	if !source.KnownGTIDs.IsZero() {
		return false, nil
	}
	held, r, err := s.readPosition(ctx)
	if err != nil {
		return false, err
	}
	const firstClientError = 2000 // codes below 2000 are server errors, which a retry would get again
	refused := r.IOErrno != 0 && r.IOErrno < firstClientError
	if r.Host != source.ServerName() || r.Port != source.Port || !r.usingGTID || !r.IsApplierRunning() || refused {
		return false, s.waitUntilApplied(ctx, held.Received, nil)
	}
	if err := s.setReceiverOptions(ctx, source); err != nil {
		return false, err
	}
	return true, s.Exec(ctx, "START SLAVE IO_THREAD")
}

const (
	// applierInterruptDelay is how long the applier gets to stop before it is interrupted.
	applierInterruptDelay = 5 * time.Millisecond
	// applierInterruptInterval is the interval between interruptions. They are repeated because a
	// parallel worker retries its transaction once.
	applierInterruptInterval = 10 * time.Millisecond
)

// interruptibleStatement matches statements that roll back completely when they are interrupted.
var interruptibleStatement = regexp.MustCompile(`(?is)^(\s|/\*.*?\*/)*(insert|update|delete|replace|alter\s+table)\b`)

// interruptibleApplierState matches the states of an applier that is waiting for a lock, applying
// a row event, or waiting for a worker's queue. In the last state, the applier does not notice STOP
// SLAVE until that worker has applied its whole queue.
var interruptibleApplierState = regexp.MustCompile(`^Waiting for .*(lock|flush)$|_rows_log_event::|^Waiting for room in worker thread event queue$`)

// stopLaggingApplier stops an applier whose unapplied relay log will be discarded. STOP SLAVE waits
// for every running statement, even one that a backup lock blocks, so stopLaggingApplier interrupts
// the applier's statements.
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

// interruptApplier interrupts the applier's statements until ctx ends. It does nothing on a server
// with non-transactional tables, where a partial transaction could not be rolled back.
func (s *Server) interruptApplier(ctx context.Context) error {
	if !clock.Sleep(ctx, applierInterruptDelay) {
		return nil
	}
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()

	checked := false
	for pause := applierInterruptInterval; ; pause = min(pause+applierInterruptInterval, time.Second) {
		threads, err := l.Query(ctx, "SHOW PROCESSLIST")
		if err != nil {
			return fmt.Errorf("list the applier's threads: %w", err)
		}
		for _, t := range threads {
			if !isApplier(t) || !interruptibleApplierState.MatchString(t["State"]) && !interruptibleStatement.MatchString(t["Info"]) {
				continue
			}
			if !checked {
				if can, err := canInterruptApplier(ctx, l); !can {
					return err
				}
				checked = true
			}
			err := l.Exec(ctx, fmt.Sprintf("KILL QUERY %d", sqlbase.ParseNumber(t["Id"])))
			if err != nil && sqlbase.ErrorCode(err) != sqlbase.ErUnknownThread {
				return fmt.Errorf("interrupt the applier: %w", err)
			}
		}
		if !clock.Sleep(ctx, pause) {
			return nil
		}
	}
}

func isApplier(thread map[string]string) bool {
	return thread["Command"] == "Slave_worker" || thread["Command"] == "Slave_SQL"
}

// canInterruptApplier reports whether the applier can be interrupted safely: all user tables are
// transactional, and there is no other replication channel that shares the worker threads.
func canInterruptApplier(ctx context.Context, l *sqlbase.Connection) (bool, error) {
	r, err := queryReplicaStatus(ctx, l)
	if err != nil || len(r.NamedChannels) > 0 {
		return false, err
	}
	other, err := l.Query(ctx, `SELECT 1 FROM information_schema.tables WHERE engine <> 'InnoDB'
		AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT 1`)
	if err != nil {
		return false, fmt.Errorf("check for non-transactional tables: %w", err)
	}
	return len(other) == 0, nil
}

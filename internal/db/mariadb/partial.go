package mariadb

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// largePartialTransactionBytes is the size above which the driver starts early to roll back a
// partially received transaction.
const largePartialTransactionBytes = 1 << 20

// hasLargePartialTransaction reports whether the applier's only remaining work is a large,
// partially received transaction.
func (r replicaStatus) hasLargePartialTransaction(position db.ReplicaPosition) bool {
	received := r.sourcePos
	if r.sourceFile == r.appliedFile {
		received -= min(received, r.appliedPos)
	}
	return r.usingGTID && r.IsApplierRunning() && position.Executed.Contains(position.Received) && received > largePartialTransactionBytes
}

// startApplierRollback sends STOP SLAVE SQL_THREAD, which rolls back the applier's partial
// transaction. It does not wait for the rollback, so the rollback runs during the election. It does
// wait until the server is executing the statement, so that the statement cannot run after a later
// START SLAVE. A failure only costs time, because the next step stops the applier in any case.
func (s *session) startApplierRollback(ctx context.Context) error {
	l, err := s.server.DialWithAgentAccount(ctx)
	if err != nil {
		return nil
	}
	defer l.Close()
	const stop = "STOP SLAVE SQL_THREAD"
	stopping, end := context.WithCancel(ctx)
	var statement sync.WaitGroup
	statement.Go(func() {
		defer end()
		_ = l.Exec(stopping, stop)
	})
	defer statement.Wait()
	defer end()

	for clock.Sleep(stopping, 2*time.Millisecond) {
		threads, err := s.Conn.Query(ctx, "SHOW PROCESSLIST")
		if err != nil || slices.ContainsFunc(threads, func(t map[string]string) bool { return t["Info"] == stop && t["State"] == "Killing slave" }) {
			return err
		}
	}
	return nil
}

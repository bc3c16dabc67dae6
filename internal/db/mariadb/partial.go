package mariadb

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// largePartial is the size of a half-received transaction whose rollback is worth starting early.
const largePartial = 1 << 20

// hasLargePartial reports that the applier has nothing left but a large, half-received transaction.
func (r replication) hasLargePartial(held db.ReplicaPosition) bool {
	received := r.sourcePos
	if r.sourceFile == r.appliedFile {
		received -= min(received, r.appliedPos)
	}
	return r.usingGTID && r.ApplierRuns() && held.Executed.Contains(held.Received) && received > largePartial
}

// beginRollback stops the applier without waiting for its rollback, which then overlaps the election.
// It returns once the server executes the statement, so that it cannot overtake a later START SLAVE.
// A failure costs only time: the next step stops the applier in any case.
func (s *session) beginRollback(ctx context.Context) error {
	l, err := s.server.DialAgent(ctx)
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

	for clock.Waited(stopping, 2*time.Millisecond) {
		threads, err := s.Link.Query(ctx, "SHOW PROCESSLIST")
		if err != nil || slices.ContainsFunc(threads, func(t map[string]string) bool { return t["Info"] == stop && t["State"] == "Killing slave" }) {
			return err
		}
	}
	return nil
}

package mariadb

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

const stopApplierSQL = "STOP SLAVE SQL_THREAD"

var _ db.ApplierStopper = (*session)(nil)

// BeginApplierStop implements db.ApplierStopper.
func (s *session) BeginApplierStop(ctx context.Context) error {
	return s.RunStep(ctx, "stop the replication applier", func() error {
		r, err := queryReplicaStatus(ctx, s.Conn)
		if err != nil || !r.IsReceiverStopped() || !r.IsApplierRunning() {
			return err
		}
		return s.stopApplierInBackground(ctx)
	})
}

// stopApplierInBackground stops the applier without waiting for its last commits or its rollback.
// It returns when the server is executing the statement, so that the statement cannot run after a
// later START SLAVE. A failure only costs time, because the next step stops the applier in any case.
func (s *session) stopApplierInBackground(ctx context.Context) error {
	l, err := s.server.DialAgent(ctx)
	if err != nil {
		return nil
	}
	defer l.Close()
	stopping, end := context.WithCancel(ctx)
	var statement sync.WaitGroup
	statement.Go(func() {
		defer end()
		_ = l.Exec(stopping, stopApplierSQL)
	})
	defer statement.Wait()
	defer end()

	for clock.Sleep(stopping, 2*time.Millisecond) {
		threads, err := s.Conn.Query(ctx, "SHOW PROCESSLIST")
		if err != nil || slices.ContainsFunc(threads, func(t map[string]string) bool { return t["Info"] == stopApplierSQL && t["State"] == "Killing slave" }) {
			return err
		}
	}
	return nil
}

// isApplierStopping reports whether the statement of stopApplierInBackground is still running. The
// status shows a running applier until that statement ends.
func (s *session) isApplierStopping(ctx context.Context) (bool, error) {
	threads, err := s.Conn.Query(ctx, "SHOW PROCESSLIST")
	return slices.ContainsFunc(threads, func(t map[string]string) bool { return t["Info"] == stopApplierSQL }), err
}

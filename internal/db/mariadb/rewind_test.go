package mariadb

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
)

func TestApplyOutOfOrder_RestoresStrictModeIfCancelled(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t)
	lockTableForReading(t, replica, "app.t")
	replica.Exec(t, "START SLAVE SQL_THREAD")
	source.Exec(t, "INSERT INTO app.t VALUES (1)")
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table%'")
	want, err := gtid.Parse("0-1-1")
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s, done := openSession(t, server), make(chan error, 1)
	go func() { done <- s.ApplyOutOfOrder(ctx, want, func(gtid.Set) {}) }()
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SELECT MASTER_GTID_WAIT%' AND NOT @@gtid_strict_mode")
	cancel()
	err = <-done
	if mode := replica.QueryValue(t, "SELECT @@gtid_strict_mode"); err == nil || mode != "1" {
		t.Errorf("got the error %v and gtid_strict_mode = %s, want an error and 1", err, mode)
	}
}

package dbtest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

func testSessions(t *testing.T, d Driver) {
	n := startNodes(t, d, 2)
	db1, db2 := n[0], n[1]

	t.Run("new session kills the previous one", func(t *testing.T) {
		first := db1.openSession()
		if _, err := first.OpenTransactions(testContext(t)); err != nil {
			t.Fatal(err)
		}
		db1.openSession().Close()
		if _, err := first.OpenTransactions(testContext(t)); !errors.Is(err, db.ErrSessionBroken) {
			t.Errorf("call on the old session returned %v, want ErrSessionBroken", err)
		}
		if err := first.SetReadOnly(testContext(t), true, time.Second); !errors.Is(err, db.ErrSessionBroken) {
			t.Errorf("second call on the old session returned %v, want ErrSessionBroken", err)
		}
	})

	t.Run("statement of an abandoned session does not run later", func(t *testing.T) {
		db1.promote()
		db2.replicateFrom(db1, true)
		db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, true, 1) })
		db2.runStep(func(ctx context.Context, s db.Session) error { _, err := s.StopReceiver(ctx); return err })
		client := db1.execInBackground("INSERT INTO app.t VALUES (1)")
		db1.waitForAckWaiters(1)

		// The abandoned statement would make the server read-only as soon as the client's commit is
		// released.
		abandoned, ctx := db1.openSession(), testContext(t)
		stepCtx, cancel := context.WithCancel(ctx)
		result := make(chan error, 1)
		go func() { result <- abandoned.SetReadOnly(stepCtx, true, WaitTimeout) }()
		db1.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SET GLOBAL %read_only%' AND state LIKE 'Waiting for%'")
		cancel()
		if err := <-result; !errors.Is(err, db.ErrSessionBroken) {
			t.Errorf("the abandoned step returned %v, want ErrSessionBroken", err)
		}

		db1.openSession().Close()
		db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
		if err := client(); err != nil {
			t.Fatal(err)
		}
		if db1.observe().Server.ReadOnly {
			t.Error("the server is read-only, so the abandoned statement was executed")
		}
		db1.Exec(t, "INSERT INTO app.t VALUES (2)")
	})

	t.Run("refused step leaves the session usable", func(t *testing.T) {
		s := db1.openSession()
		if err := s.WaitApplied(testContext(t), gtid.MustParse(db1.spec.unknownGTID), nil); !errors.Is(err, db.ErrNotReceived) ||
			errors.Is(err, db.ErrSessionBroken) {
			t.Errorf("WaitApplied for an unknown GTID returned %v, want ErrNotReceived", err)
		}
		if _, err := s.OpenTransactions(testContext(t)); err != nil {
			t.Errorf("the session is unusable after the refusal: %v", err)
		}
	})

	t.Run("unusual global session defaults have no effect", func(t *testing.T) {
		db1.Exec(t, "SET GLOBAL sql_select_limit = 1, GLOBAL sql_big_selects = 0, GLOBAL max_join_size = 1, GLOBAL autocommit = 0, GLOBAL sql_safe_updates = 1",
			"SET GLOBAL TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY")
		db1.killSessionsOf("baton")
		db1.killSessionsOf("baton_probe")
		if found, err := db1.db.CheckAccounts(testContext(t)); err != nil || len(found) != 0 {
			t.Errorf("want no account findings; got %v, %v", found, err)
		}
		before := db1.executedGTIDs()
		db1.assertProbeVerdict("writing", db1.runProbe(db1.db.WriteProbe), db.VerdictOK)
		if db1.executedGTIDs().Equal(before) {
			t.Error("the probe's write was not committed")
		}
		db1.Exec(t, "SET GLOBAL sql_select_limit = DEFAULT, GLOBAL max_join_size = DEFAULT, GLOBAL sql_big_selects = 1, GLOBAL autocommit = 1, GLOBAL sql_safe_updates = 0",
			"SET GLOBAL TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE")
	})

	t.Run("server crash breaks the session", func(t *testing.T) {
		s := db2.openSession()
		db2.Kill(t)
		if _, err := s.StopReceiver(testContext(t)); !errors.Is(err, db.ErrSessionBroken) {
			t.Errorf("StopReceiver after a server crash returned %v, want ErrSessionBroken", err)
		}
	})
}

package dbtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/drain"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

func testPrimaryOps(t *testing.T, d Driver) {
	n := startNodes(t, d, 2)
	db1, db2 := n[0], n[1]
	db1.promote()
	db2.replicateFrom(db1, true)

	t.Run("epoch marker is replicated and cannot be written on a read-only server", func(t *testing.T) {
		for range 2 { // a repeated WriteEpochMarker must also commit a transaction
			before := db1.executedGTIDs()
			if err := db1.db.WriteEpochMarker(testContext(t), 3, "db1"); err != nil {
				t.Fatal(err)
			}
			if db1.executedGTIDs().Equal(before) {
				t.Error("WriteEpochMarker committed no transaction that a replica could acknowledge")
			}
		}

		written := db1.executedGTIDs()
		db2.waitForObservation("the replica has both epoch markers", func(o db.Observation) bool {
			return o.Server.Marker == 3 && o.Server.Executed.Contains(written)
		})
		before := db2.executedGTIDs()
		if err := db2.db.WriteEpochMarker(testContext(t), 4, "db2"); !errors.Is(err, db.ErrReadOnly) {
			t.Errorf("WriteEpochMarker on a read-only server returned %v, want ErrReadOnly", err)
		}
		if after := db2.executedGTIDs(); !after.Equal(before) || db2.observe().Server.Marker != 3 {
			t.Errorf("WriteEpochMarker wrote %s on a read-only server", after.Subtract(before))
		}
	})

	t.Run("existing schema is not changed", func(t *testing.T) {
		before := db1.executedGTIDs()
		if err := db1.db.EnsureSchema(testContext(t)); err != nil {
			t.Error(err)
		}
		if after := db1.executedGTIDs(); !after.Equal(before) {
			t.Errorf("EnsureSchema wrote %s although the schema exists", after.Subtract(before))
		}
	})

	t.Run("counts write transactions", func(t *testing.T) { testWritingTransactionCount(t, db1) })
	t.Run("lists and interrupts statements", func(t *testing.T) { testKillQuery(t, db1, "DO SLEEP(1000)") })
	t.Run("lists long statements completely", func(t *testing.T) { testKillQuery(t, db1, "DO "+strings.Repeat("1, ", 50)+"SLEEP(1000)") })
	t.Run("counts pending logins", func(t *testing.T) { testCountPendingLogins(t, db1) })
	t.Run("open transactions", func(t *testing.T) { testOpenTransactions(t, db1) })
	t.Run("table lock blocks read-only", func(t *testing.T) { testReadOnlyBehindTableLock(t, db1) })
	t.Run("commits waiting for an acknowledgement", func(t *testing.T) { testAckWaiters(t, db1, db2) })
	t.Run("scheduled events", func(t *testing.T) { testScheduledEvents(t, db1, db2) })
	t.Run("scheduled events keep their attributes", func(t *testing.T) { testEventAttributes(t, db1, db2) })
	t.Run("overlapping records of scheduled events cover the last change", func(t *testing.T) { testOverlappingEventRecords(t, db1) })
	t.Run("unsupported acknowledgement count is refused", func(t *testing.T) {
		if db1.spec.supportsMultipleAcks {
			t.Skip("this flavor supports several acknowledgements")
		}
		if err := db1.openSession().SetSourceSemiSync(testContext(t), true, 2); err == nil {
			t.Error("SetSourceSemiSync accepted two acknowledgements")
		}
	})
}

func testOpenTransactions(t *testing.T, db1 *testNode) {
	ctx := testContext(t)
	clients := db1.Client(t, "app", "app")
	tx, err := clients.BeginTx(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO app.t VALUES (100)"); err != nil {
		t.Fatal(err)
	}
	s := db1.openSession()
	var open []db.Transaction
	poll := time.NewTicker(db.TransactionPollInterval)
	defer poll.Stop()
	WaitUntil(t, func() bool {
		<-poll.C
		if open, err = s.OpenTransactions(ctx); err != nil {
			t.Fatal(err)
		}
		return len(open) == 1 && open[0].Idle
	}, func() string { return fmt.Sprintf("want exactly one open, idle transaction; got %+v", open) })
	if o := open[0]; o.User != "app" || !o.HasWrites {
		t.Errorf("want an idle write transaction of user app; got %+v", o)
	}
	states, err := s.SessionStates(ctx)
	if !slices.ContainsFunc(states, func(o drain.Session) bool { return o.Thread == open[0].Thread && o.InTransaction && !o.IsRunning }) {
		t.Errorf("want session %d to be idle in a transaction; got %+v, %v", open[0].Thread, states, err)
	}

	if err := s.SetReadOnly(ctx, true, WaitTimeout); err != nil {
		t.Errorf("an idle transaction blocked SetReadOnly: %v", err)
	}
	if err := tx.Commit(); err == nil {
		t.Error("the transaction committed on a read-only server")
	}
	if err := s.SetReadOnly(ctx, false, time.Second); err != nil {
		t.Error(err)
	}
}

// testReadOnlyBehindTableLock checks the error of SetReadOnly when an idle client holds a table
// lock.
func testReadOnlyBehindTableLock(t *testing.T, db1 *testNode) {
	holder, err := db1.Client(t, "app", "app").Conn(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close()
	if _, err := holder.ExecContext(testContext(t), "LOCK TABLES app.t WRITE"); err != nil {
		t.Fatal(err)
	}
	db1.runStep(func(ctx context.Context, s db.Session) error {
		if statements, isInUse, err := s.TableLockUse(ctx); statements == 0 || !isInUse {
			t.Errorf("TableLockUse returned %d, %t, %v; want the lock", statements, isInUse, err)
		}
		err := s.SetReadOnly(ctx, true, 6*time.Second) // the driver has the second half to find the lock holders
		if !errors.Is(err, db.ErrLockWait) || !strings.Contains(err.Error(), "; tables in use: app.t; possible lock holders: ") {
			t.Errorf("want a lock wait error that names app.t; got %v", err)
		}
		return nil
	})

	if _, err := holder.ExecContext(testContext(t), "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
}

// killAckWaitersWhileClientsConnect uses clients that no firewall gate blocks. No replica acknowledges,
// so none of them may receive OK.
func killAckWaitersWhileClientsConnect(t *testing.T, n *testNode, s db.Session, firstID int) {
	if err := s.SetReadOnly(testContext(t), false, 0); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(testContext(t))
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	const workers = 16
	pool := n.Client(t, "app", "app")
	defer pool.Close()
	for worker := range workers {
		clients.Go(func() {
			for id := firstID + worker; ctx.Err() == nil; id += workers {
				if _, err := pool.ExecContext(ctx, fmt.Sprintf("INSERT INTO app.t VALUES (%d)", id)); err == nil {
					t.Errorf("a client received OK for row %d although no replica acknowledged it", id)
					return
				}
			}
		})
	}
	n.WaitForValue(t, "1", fmt.Sprintf(`SELECT COUNT(*) >= %d AND SUM(state LIKE 'Waiting for semi-sync ACK%%') > 0
		FROM information_schema.processlist WHERE info LIKE 'INSERT INTO app.t %%'`, workers))
	if _, err := s.KillAckWaiters(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if !n.observe().Server.ReadOnly {
		t.Error("the server is writable after KillAckWaiters")
	}
}

func testAckWaiters(t *testing.T, db1, db2 *testNode) {
	s := db1.openSession()
	if err := s.SetSourceSemiSync(testContext(t), true, 1); err != nil {
		t.Fatal(err)
	}
	db2.runStep(func(ctx context.Context, s db.Session) error { _, err := s.StopReceiver(ctx); return err })
	client := db1.execInBackground("INSERT INTO app.t VALUES (200)")
	var waiting []db.AckWaiter
	WaitUntil(t, func() bool {
		var err error
		if waiting, err = s.ListAckWaiters(testContext(t)); err != nil {
			t.Fatal(err)
		}
		return len(waiting) == 1
	}, func() string { return "want exactly one waiting commit" })
	if w := waiting[0]; w.User != "app" {
		t.Errorf("want a waiting commit of user app; got %+v", w)
	}

	for _, limit := range []time.Duration{100 * time.Millisecond, 0} {
		if err := s.SetReadOnly(testContext(t), true, limit); !errors.Is(err, db.ErrLockWait) {
			t.Errorf("SetReadOnly with limit %v behind a waiting commit returned %v, want ErrLockWait", limit, err)
		}
		if db1.observe().Server.ReadOnly {
			t.Fatalf("the server is read-only although SetReadOnly timed out after %v", limit)
		}
	}
	requireRefusedDemotion(t, db1, s)
	clients := []func() error{client}
	if db1.options.Flavor == flavor.MySQL { // it queues later commits, in a state that depends on the version
		clients = append(clients, db1.execInBackground("INSERT INTO app.t VALUES (201)"))
		db1.WaitForValue(t, "2", "SELECT LENGTH(@@global.gtid_owned) - LENGTH(REPLACE(@@global.gtid_owned, '#', ''))")
	}
	// The server still lists a statement just after it has sent the result, and KillAckWaiters would count it.
	WaitUntil(t, func() bool {
		running, err := s.RunningStatements(testContext(t))
		return err == nil && len(running) <= len(clients)
	}, func() string { return "a statement other than the waiting commits is still listed" })
	if released, err := s.KillAckWaiters(testContext(t)); err != nil || released != len(clients) {
		t.Errorf("KillAckWaiters returned %d, %v; want %d", released, err, len(clients))
	}
	for i, outcome := range clients {
		if err := outcome(); err == nil {
			t.Errorf("client %d received OK although no replica acknowledged the commit", i+1)
		}
	}
	db1.waitForRow(200)
	if db1.options.Flavor == flavor.MariaDB { // one session waits for a whole commit group
		db1.Exec(t, "SET GLOBAL read_only = OFF")
		db1.Exec(t, "SET GLOBAL binlog_commit_wait_count = 2, GLOBAL binlog_commit_wait_usec = 60000000")
		group := []func() error{db1.execInBackground("INSERT INTO app.t VALUES (202)"), db1.execInBackground("INSERT INTO app.t VALUES (203)")}
		db1.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'")
		db1.Exec(t, "SET GLOBAL binlog_commit_wait_count = DEFAULT, GLOBAL binlog_commit_wait_usec = DEFAULT")
		if _, err := s.KillAckWaiters(testContext(t)); err != nil || group[0]() == nil || group[1]() == nil {
			t.Errorf("a client of the commit group received OK, or KillAckWaiters failed: %v", err)
		}
	}
	for round := range 5 {
		killAckWaitersWhileClientsConnect(t, db1, s, 100_000*(round+1))
	}
	remote := db1.Client(t, "app", "app")
	if err := remote.PingContext(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if ended, err := s.KillRemoteSessions(testContext(t)); err != nil || ended == 0 {
		t.Errorf("KillRemoteSessions returned %d, %v; want at least 1", ended, err)
	}
	if err := s.SetReadOnly(testContext(t), true, WaitTimeout); err != nil {
		t.Errorf("SetReadOnly failed although no commit is waiting: %v", err)
	}
	testDemote(t, db1, s)
	if err := s.SetSourceSemiSync(testContext(t), false, 0); err != nil {
		t.Error(err)
	}
	if err := s.SetReadOnly(testContext(t), false, time.Second); err != nil {
		t.Error(err)
	}
	db2.replicateFrom(db1, true)
}

func testScheduledEvents(t *testing.T, db1, db2 *testNode) {
	createEvent := func(name, how string) {
		db1.Exec(t, "CREATE DEFINER=app@'127.0.0.1' EVENT app."+name+" ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01 00:00:00' "+
			how+" DO DELETE FROM app.t WHERE v < 0")
	}
	createEvent("runs", "ENABLE")
	createEvent("sleeps", "DISABLE")
	createEvent("goes", "ENABLE")
	createEvent("stops", "ENABLE")
	record := func(n *testNode, want bool) {
		t.Helper()
		if changed, err := n.db.SaveScheduledEventStates(testContext(t)); err != nil || changed != want {
			t.Errorf("recorded a change: %t, %v; want %t", changed, err, want)
		}
	}
	record(db1, true)
	record(db1, false)
	db1.Exec(t, "DROP EVENT app.goes")
	record(db1, true)
	createEvent("late", "ENABLE") // created after the last SaveScheduledEventStates, so its state is unknown
	db1.Exec(t, "SET timestamp = UNIX_TIMESTAMP() + 1", "ALTER DEFINER=app@'127.0.0.1' EVENT app.stops DISABLE", "SET timestamp = DEFAULT")
	db2.replicateFrom(db1, true)

	// Perform a switchover from db1 to db2.
	db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetReadOnly(ctx, true, WaitTimeout) })
	before := db1.executedGTIDs()
	for range 2 {
		db1.runStep(func(ctx context.Context, s db.Session) error { _, err := s.DisableScheduledEvents(ctx); return err })
	}
	if after := db1.executedGTIDs(); !after.Equal(before) {
		t.Errorf("disabling events on the old primary wrote %s", after.Subtract(before))
	}
	if s := db2.openSession(); true {
		if _, _, err := s.EnableScheduledEvents(testContext(t)); !errors.Is(err, db.ErrReadOnly) {
			t.Errorf("EnableEvents on a read-only server returned %v, want ErrReadOnly", err)
		}
	}
	db2.promote()
	var enabled, unknown []string
	db2.runStep(func(ctx context.Context, s db.Session) (err error) {
		enabled, unknown, err = s.EnableScheduledEvents(ctx)
		return err
	})
	if !slices.Equal(enabled, []string{"app.runs"}) || !slices.Equal(unknown, []string{"app.late", "app.stops"}) {
		t.Errorf("enabled %v, unknown %v", enabled, unknown)
	}
	db1.replicateFrom(db2, true)
	const replicaSide = "SLAVESIDE_DISABLED" // newer MySQL versions call this REPLICA_SIDE_DISABLED
	const list = "SELECT GROUP_CONCAT(event_name, ' ', REPLACE(status, 'REPLICA_SIDE', 'SLAVESIDE'), ' ', definer ORDER BY event_name SEPARATOR ', ') FROM information_schema.events"
	db2.WaitForValue(t, "late "+replicaSide+" app@127.0.0.1, runs ENABLED app@127.0.0.1, sleeps DISABLED app@127.0.0.1, stops "+replicaSide+" app@127.0.0.1", list)
	db1.WaitForValue(t, "late "+replicaSide+" app@127.0.0.1, runs "+replicaSide+" app@127.0.0.1, sleeps "+replicaSide+" app@127.0.0.1, stops DISABLED app@127.0.0.1", list)
	// The new record covers the change, so it must not keep the outdated state.
	db2.WaitForValue(t, "runs", "SELECT GROUP_CONCAT(event_name) FROM baton.events WHERE enabled")
	record(db2, false)
}

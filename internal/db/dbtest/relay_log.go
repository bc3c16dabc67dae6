package dbtest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// writeWithoutApplying writes rows on the source that the replica receives but does not apply. It
// returns the source's executed GTID set.
func writeWithoutApplying(t *testing.T, source, replica *testNode, rows ...string) gtid.Set {
	t.Helper()
	replica.Exec(t, replica.spec.stopApplierSQL)
	for _, v := range rows {
		source.Exec(t, "INSERT INTO app.t VALUES ("+v+")")
	}
	want := source.executedGTIDs()
	replica.waitForObservation("the replica has received the transactions",
		func(o db.Observation) bool { return o.Server.Replica.Received.Contains(want) })
	return want
}

// switchToFilePosition cancels ResendAck while the replica is connected by file and offset, as an
// election at that moment would.
func switchToFilePosition(t *testing.T, replica *testNode) {
	t.Helper()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	ended := startAckResend(ctx, t, replica)
	cancel()
	if err := <-ended; err == nil {
		t.Error("ResendAck succeeded although it was canceled")
	}
	replica.waitForObservation("the receiver is running", func(o db.Observation) bool { return o.Server.Replica.Receiver })
}

// startAckResend runs ResendAck, and returns when the replica is connected by file and offset.
func startAckResend(ctx context.Context, t *testing.T, replica *testNode) <-chan error {
	t.Helper()
	ended := make(chan error, 1)
	s := replica.openSession()
	go func() { ended <- s.ResendAck(ctx) }()
	WaitUntil(t, func() bool {
		r := replica.queryRows(replica.spec.showReplicaSQL)[0]
		return r[replica.spec.filePositionColumn[0]] == replica.spec.filePositionColumn[1] && replica.observe().Server.Replica.Receiver
	}, func() string { return "the replica is not receiving by file and offset" })
	return ended
}

func assertUnappliedError(t *testing.T, what string, err error, missing gtid.Set) {
	t.Helper()
	var unapplied *db.UnappliedTransactionsError
	if !errors.As(err, &unapplied) || errors.Is(err, db.ErrSessionBroken) {
		t.Fatalf("%s: got %v, want an UnappliedTransactionsError", what, err)
	}
	if !unapplied.Missing.Contains(missing) {
		t.Errorf("%s: the error reports %v as missing, want %s", what, unapplied.Missing, missing)
	}
}

// testRelayLogPreserved checks that no operation discards received transactions while the replica's
// source is down.
func testRelayLogPreserved(t *testing.T, d Driver) {
	t.Run("lagging replica", func(t *testing.T) { testLaggingReplica(t, d) })

	n := startNodes(t, d, 2)
	db1, db2 := n[0], n[1]
	db1.promote()
	db2.replicateFrom(db1, true)

	t.Run("stopped applier is started before the receiver stops", func(t *testing.T) {
		want := writeWithoutApplying(t, db1, db2, "1", "2")
		s := db2.openSession()
		if held, err := s.StopReceiver(testContext(t)); err != nil || !held.Received.Contains(want) {
			t.Fatalf("StopReceiver returned %+v, %v; want %s to be received", held, err, want)
		}
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.waitForRow(2)
		db2.replicateFrom(db1, true)
	})

	t.Run("delayed replica applies its relay log after the receiver has stopped", func(t *testing.T) {
		db2.Exec(t, db2.spec.delayApplierSQL...)
		db1.Exec(t, "INSERT INTO app.t VALUES (21)", "FLUSH LOCAL BINARY LOGS", "DELETE FROM app.t WHERE v = 21")
		want := db1.executedGTIDs()
		db2.waitForObservation("the replica has received the transactions", func(o db.Observation) bool { return o.Server.Replica.Received.Contains(want) })
		s := db2.openSession()
		if held, err := s.StopReceiver(testContext(t)); err != nil || held.Executed.Contains(want) {
			t.Fatalf("StopReceiver returned %+v, %v; want %s to be unapplied", held, err, want)
		}
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.replicateFrom(db1, true)
	})

	t.Run("transactions received during ResendAck are kept", func(t *testing.T) {
		switchToFilePosition(t, db2)
		sessions := db2.openAsRoot()
		defer sessions.Close()
		lock, err := sessions.Conn(testContext(t))
		if err == nil {
			_, err = lock.ExecContext(testContext(t), "FLUSH TABLES app.t WITH READ LOCK")
		}
		if err != nil {
			t.Fatal(err)
		}

		// Each commit returns when the replica has acknowledged it. The lock prevents the replica
		// from applying them.
		db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, true, 1) })
		db1.Exec(t, "INSERT INTO app.t VALUES (11)", "DELETE FROM app.t WHERE v = 11")
		want := db1.executedGTIDs()
		db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
		s := db2.openSession()
		held, err := s.StopReceiver(testContext(t))
		if err != nil || !held.Received.Contains(want) || held.Executed.Contains(want) {
			t.Errorf("StopReceiver returned %+v, %v; want %s to be received but not applied", held, err, want)
		}

		if _, err := lock.ExecContext(testContext(t), "UNLOCK TABLES"); err != nil {
			t.Fatal(err)
		}
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.replicateFrom(db1, true)
	})

	t.Run("applier that is stopped during ResendAck stays stopped", func(t *testing.T) {
		db1.Exec(t, "INSERT INTO app.t VALUES (12)", "DELETE FROM app.t WHERE v = 12")
		want := db1.executedGTIDs()
		db2.waitForObservation("the replica has caught up", func(o db.Observation) bool { return o.Server.Executed.Contains(want) })
		ended := startAckResend(testContext(t), t, db2)
		db2.Exec(t, db2.spec.stopApplierSQL)
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if r := db2.observe().Server.Replica; r.Applier || !r.Receiver {
			t.Errorf("the replica is %+v, want only the receiver to run", r)
		}
		db2.replicateFrom(db1, true)
	})

	t.Run("both threads stopped and source down", func(t *testing.T) {
		want := writeWithoutApplying(t, db1, db2, "3", "4")
		missing := want.Subtract(db2.executedGTIDs())
		db2.Exec(t, db2.spec.stopReplicaSQL)
		db1.Freeze(t)
		defer db1.Unfreeze(t)
		s := db2.openSession()
		assertUnappliedError(t, "changing the source", s.ReplicateFrom(testContext(t),
			db.Source{Node: "db3", Host: "127.0.0.1", Port: 1, Account: replicationAccount}), missing)
		assertUnappliedError(t, "detaching from the source", s.DetachFromSource(testContext(t)), missing)
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.waitForRow(4)
		if err := s.DetachFromSource(testContext(t)); err != nil {
			t.Errorf("Detach failed after all transactions were applied: %v", err)
		}
	})
	db2.replicateFrom(db1, true)

	t.Run("replica crashed and source down", func(t *testing.T) {
		// Create a relay log that spans several files and is longer than one read batch.
		db2.Exec(t, "SET GLOBAL max_relay_log_size = 65536")
		rows := []string{"5", "6"}
		for v := range 600 {
			rows = append(rows, strconv.Itoa(1000+v))
		}
		want := writeWithoutApplying(t, db1, db2, rows...)
		missing := want.Subtract(db2.executedGTIDs())
		db2.Kill(t)
		db2.StartProcess(t)
		db1.Freeze(t)
		defer db1.Unfreeze(t)
		if o := db2.waitForObservation("the driver has read the whole relay log",
			func(o db.Observation) bool { return o.IncompleteReason == "" }); !o.Server.Replica.Received.Contains(want) {
			t.Errorf("the relay log contains %s, but the replica reports %s as received", want, o.Server.Replica.Received)
		}
		s := db2.openSession()
		if held, err := s.StopReceiver(testContext(t)); err != nil || !held.Received.Contains(want) {
			t.Fatalf("StopReceiver returned %+v, %v; want %s to be received", held, err, want)
		}
		assertUnappliedError(t, "detaching from the source", s.DetachFromSource(testContext(t)), missing)
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.waitForRow(1599)
	})
	db2.replicateFrom(db1, true)
	db1.Exec(t, "INSERT INTO app.t VALUES (7)")
	db2.waitForRow(7)

	t.Run("stale relay log position is harmless", func(t *testing.T) {
		if !db2.spec.canHaveStaleRelayPosition {
			t.Skip("this flavor stores the relay log position transactionally")
		}
		want := writeWithoutApplying(t, db1, db2, "8", "9")
		db2.Exec(t, "STOP SLAVE")
		makeRelayPositionStale(t, db2)
		db2.waitForRow(8)
		s := db2.openSession()
		if err := s.WaitApplied(testContext(t), want, nil); err != nil {
			t.Fatal(err)
		}
		db2.waitForRow(9)
		if err := s.ReplicateFrom(testContext(t), db1.asSource(true)); err != nil {
			t.Fatal(err)
		}
	})
	db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, true, 1) })
	db1.Exec(t, "INSERT INTO app.t VALUES (10)")
	db2.waitForRow(10)
	t.Run("partial transaction is not counted and does not block promotion", func(t *testing.T) {
		db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
		db1.Exec(t, "CREATE TABLE app.big (v LONGBLOB) ENGINE=InnoDB")
		before := db1.executedGTIDs()
		db2.waitForObservation("the replica has created the table", func(o db.Observation) bool { return o.Server.Executed.Contains(before) })
		receivePartialTransaction(t, db1, db2)
		s := db2.openSession()
		held, err := s.StopReceiver(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		if !before.Contains(held.Received) {
			t.Errorf("the replica reports %s as received, but has only part of it", held.Received.Subtract(before))
		}
		if err := cancelDetach(t, db2, s); err != nil {
			s = db2.openSession()
		}
		if err := s.DetachFromSource(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if n := db2.QueryValue(t, "SELECT COUNT(*) FROM app.big"); n != "0" {
			t.Errorf("%s rows of the partial transaction were applied", n)
		}
	})
	t.Run("replicates again after a crash with out-of-order workers", func(t *testing.T) {
		if d.Flavor != flavor.MySQL {
			t.Skip("only MySQL is affected")
		}
		db2.replicateFrom(db1, false)
		db1.Exec(t, "INSERT INTO app.t VALUES (21), (22)")
		db2.waitForRow(22)
		applyOutOfOrder(t, db1, db2)
		db2.Kill(t)
		db2.StartProcess(t)
		db2.waitForObservation("the driver has read the whole relay log", func(o db.Observation) bool { return o.IncompleteReason == "" })
		if err := db2.openSession().ReplicateFrom(testContext(t), db1.asSource(false)); err != nil {
			t.Fatal(err)
		}
		db2.WaitForValue(t, "0", "SELECT COUNT(*) FROM app.t WHERE v IN (21, 22)")
	})
	db2.replicateFrom(db1, true)
	// The server's response depends on whether its replication channel was recently recreated.
	for _, next := range []struct {
		what string
		step func(db.Session) error
	}{
		{"it can replicate again", func(s db.Session) error { return s.ReplicateFrom(testContext(t), db1.asSource(false)) }},
		{"it can be promoted", func(s db.Session) error { return s.DetachFromSource(testContext(t)) }},
		{"a recreated channel can replicate again", func(s db.Session) error { return s.ReplicateFrom(testContext(t), db1.asSource(false)) }},
	} {
		t.Run("after a power loss destroys the relay log, "+next.what, func(t *testing.T) {
			db2.Kill(t)
			simulateRelayLogLoss(t, db2)
			db2.StartProcess(t)
			s := db2.openSession()
			if held, err := s.StopReceiver(testContext(t)); err != nil || !held.Received.Equal(held.Executed) {
				t.Fatalf("StopReceiver returned %+v, %v; want no unapplied transactions", held, err)
			}
			if err := next.step(s); err != nil {
				t.Fatal(err)
			}
			db2.replicateFrom(db1, true)
			db1.Exec(t, "DELETE FROM app.t WHERE v = 10")
			db2.WaitForValue(t, "0", "SELECT COUNT(*) FROM app.t WHERE v = 10")
			db1.Exec(t, "INSERT INTO app.t VALUES (10)")
			db2.waitForRow(10)
		})
	}
}

// simulateRelayLogLoss damages the relay log of a stopped server as a power loss can. Only the name
// of the first file remains in the index.
func simulateRelayLogLoss(t *testing.T, n *testNode) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(n.dataDir(), "*relay-bin.*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no relay log: %v", err)
	}
	for _, f := range files {
		if filepath.Ext(f) != ".index" {
			err = os.Remove(f)
		} else {
			err = os.WriteFile(f, []byte("./"+strings.TrimSuffix(filepath.Base(f), "index")+"000001\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// applyOutOfOrder makes a replica apply a later transaction before an earlier one that is waiting
// for a row lock, without a checkpoint for either. The replica uses file positions, as it does
// during ResendAck.
func applyOutOfOrder(t *testing.T, source, replica *testNode) {
	t.Helper()
	s := flavor.AddCurrentNameAliases(replica.queryRows(replica.spec.showReplicaSQL)[0])
	for _, statement := range []string{"STOP REPLICA", "SET GLOBAL super_read_only = OFF", "SET GLOBAL replica_parallel_workers = 4",
		"SET GLOBAL replica_preserve_commit_order = OFF", "SET GLOBAL replica_checkpoint_period = 3600000",
		"CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = '" + s["Relay_Source_Log_File"] +
			"', SOURCE_LOG_POS = " + s["Exec_Source_Log_Pos"],
		"START REPLICA"} {
		replica.Exec(t, replica.Translate(statement))
	}

	sessions := replica.openAsRoot()
	t.Cleanup(func() { sessions.Close() })
	tx, err := sessions.BeginTx(testContext(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.ExecContext(testContext(t), "SELECT v FROM app.t WHERE v = 21 FOR UPDATE"); err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(source.QueryValue(t, "SELECT VERSION()"), "8.0.") {
		// Later versions do this by default: transactions on different rows can be applied in
		// parallel.
		source.Exec(t, "SET GLOBAL binlog_transaction_dependency_tracking = WRITESET")
	}
	if !flavor.IsVersionAtLeast(source.QueryValue(t, "SELECT VERSION()"), "8.0.27") { // by default, its workers apply different schemas in parallel
		source.Exec(t, "DELETE FROM app.t WHERE v = 21", "CREATE DATABASE other", "DELETE FROM app.t WHERE v = 22")
		replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = 'other'")
	} else {
		source.Exec(t, "DELETE FROM app.t WHERE v = 21", "DELETE FROM app.t WHERE v = 22")
		replica.WaitForValue(t, "21", "SELECT GROUP_CONCAT(v) FROM app.t WHERE v IN (21, 22)")
	}
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	replica.WaitForValue(t, "0", "SELECT COUNT(*) FROM app.t WHERE v IN (21, 22)")
}

// cancelDetach starts Detach and cancels it as soon as the server begins to stop its applier. The
// canceled operation must not keep the server busy.
func cancelDetach(t *testing.T, n *testNode, s db.Session) error {
	t.Helper()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.DetachFromSource(ctx) }()
	WaitUntil(t, func() bool {
		return len(ended) > 0 || n.QueryValue(t, "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE '"+
			n.spec.stopApplierSQL+"%'") != "0"
	}, func() string { return "the server did not begin to stop its applier" })
	cancel()
	return <-ended
}

// makeRelayPositionStale applies the first pending transaction and then moves the relay log
// position back before it. A crash can leave relay-log.info in this state.
func makeRelayPositionStale(t *testing.T, n *testNode) {
	t.Helper()
	status := n.queryRows("SHOW SLAVE STATUS")[0]
	file, pos := status["Relay_Log_File"], status["Relay_Log_Pos"]
	var begins []string
	for _, e := range n.queryRows("SHOW RELAYLOG EVENTS IN '" + file + "' FROM " + pos) {
		if e["Event_type"] == "Gtid" {
			begins = append(begins, e["Pos"])
		}
	}

	if len(begins) != 2 {
		t.Fatalf("want two pending transactions; got %v", begins)
	}
	back := "CHANGE MASTER TO MASTER_USE_GTID = no, RELAY_LOG_FILE = '" + file + "', RELAY_LOG_POS = " + pos
	n.Exec(t, back, "START SLAVE SQL_THREAD UNTIL RELAY_LOG_FILE = '"+file+"', RELAY_LOG_POS = "+begins[1])
	WaitUntil(t, func() bool { return n.queryRows("SHOW SLAVE STATUS")[0]["Slave_SQL_Running"] == "No" },
		func() string { return "the applier is still running" })
	n.Exec(t, "STOP SLAVE", back)
}

func relayLogSize(t *testing.T, n *testNode) (size int64) {
	files, err := filepath.Glob(filepath.Join(n.dataDir(), "*relay-bin.0*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if at, err := os.Stat(f); err == nil {
			size += at.Size()
		}
	}
	return size
}

// receivePartialTransaction leaves db2 with the start of a transaction that inserts 40 rows into app.big.
func receivePartialTransaction(t *testing.T, db1, db2 *testNode) {
	proxy := newByteLimitProxy(t, db1)
	db2.runStep(func(ctx context.Context, s db.Session) error {
		source := db1.asSource(true)
		source.Port = proxy.port
		return s.ReplicateFrom(ctx, source)
	})

	db2.waitForObservation("the replica is receiving through the proxy", func(o db.Observation) bool { return o.Server.Replica.Receiver })
	proxy.allowBytes(1_000_000) // a quarter of the next transaction
	db1.Exec(t, "INSERT INTO app.big SELECT REPEAT('x', 100000) FROM information_schema.collations LIMIT 40")
	WaitUntil(t, func() bool { return relayLogSize(t, db2) > 500_000 },
		func() string { return "the transaction did not start to arrive" })
}

package dbtest

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

// testAuditor checks the db.TransactionInspector methods and binary log rotation.
func testAuditor(t *testing.T, n *testNode) {
	n.promote()
	before, err := n.db.BinaryLogs(testContext(t))
	if err != nil || len(before) == 0 {
		t.Fatalf("BinaryLogs returned %v, %v; want at least one file", before, err)
	}
	n.Exec(t, "FLUSH BINARY LOGS")
	logs, err := n.db.BinaryLogs(testContext(t))
	if err != nil || len(logs) != len(before)+1 || !slices.Equal(logs[:len(before)], before) {
		t.Errorf("want one new binary log at the end of the list: before %v, after %v, %v", before, logs, err)
	}
	for _, path := range logs {
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
	}

	n.runStep(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
	if short, err := n.db.BinaryLogs(testContext(t)); err != nil || len(short) != len(logs) {
		t.Errorf("a small binary log was rotated: %v, %v", short, err)
	}
	n.Exec(t, "CREATE TABLE app.long (v LONGTEXT)", "INSERT INTO app.long VALUES (REPEAT('x', 5000000))")
	executed := n.executedGTIDs()
	if n.options.Flavor == flavor.MariaDB { // safe crash recovery after rotation needs a synced redo log
		n.runStep(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
		if kept, err := n.db.BinaryLogs(testContext(t)); err != nil || len(kept) != len(logs) {
			t.Errorf("the binary log was rotated although the redo log is not synced: %v, %v", kept, err)
		}
		n.Exec(t, "SET GLOBAL innodb_flush_log_at_trx_commit = 3")
	}
	for range 2 { // the second rotation finds a small binary log and does nothing
		n.runStep(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
	}
	if long, err := n.db.BinaryLogs(testContext(t)); err != nil || len(long) != len(logs)+1 {
		t.Errorf("want exactly one rotation of a large binary log; got %v, %v", long, err)
	}
	if now := n.executedGTIDs(); !now.Equal(executed) {
		t.Errorf("the rotation changed the executed GTID set: got %s, want %s", now, executed)
	}

	defaultValue := "(1 + 1)" // MySQL describes a default expression as generated
	if flavor.IsMySQL57(n.observe().Server.Version) {
		defaultValue = "2"
	}
	n.Exec(t, "CREATE TABLE app.`a``b` (id BIGINT UNSIGNED, v VARCHAR(10) CHARACTER SET latin1, w INT AS (id + 1) STORED, x INT AS (id + 2) VIRTUAL, d INT DEFAULT "+defaultValue+", k INT, e ENUM('a') CHARACTER SET ascii, PRIMARY KEY (k, id)) ENGINE=InnoDB",
		"INSERT INTO app.`a``b` (id, v, k) VALUES (1, 'x', 2)")
	got, err := n.db.DescribeTable(testContext(t), "app", "a`b")
	want := []db.Column{
		{Name: "id", Type: "bigint", Unsigned: true, InPrimaryKey: true}, {Name: "v", Type: "varchar", Charset: "latin1"},
		{Name: "w", Type: "int", Generated: true},
		{Name: "x", Type: "int", Generated: true}, {Name: "d", Type: "int"}, {Name: "k", Type: "int", InPrimaryKey: true},
		{Name: "e", Type: "enum", Charset: "ascii", Members: "enum('a')"},
	}
	if err != nil || got.Engine != "InnoDB" || !slices.Equal(got.Columns, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	if got, err := n.db.DescribeTable(testContext(t), "app", "none"); err != nil || len(got.Columns) > 0 {
		t.Errorf("DescribeTable of a missing table returned %+v, %v; want no columns", got, err)
	}

	err = n.db.WithSnapshot(testContext(t), func(query db.QueryFunc) error {
		rows, err := query("SELECT v, d FROM app.`a``b`")
		if err != nil || len(rows) != 1 || rows[0]["v"] != "x" || rows[0]["d"] != "2" {
			t.Errorf("%v, %v", rows, err)
		}
		if _, err := query("UPDATE app.`a``b` SET v = 'y'"); err == nil {
			t.Error("a write succeeded in the read-only snapshot")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if _, can := n.openSession().(db.Rewinder); !can {
		t.Error("the session does not implement db.Rewinder")
	}
}

// testCrashAfterBinlogRotation kills a server just after a binary log rotation. The server must
// recover all transactions in the new file, whether or not the binary log is synced.
func testCrashAfterBinlogRotation(t *testing.T, n *testNode) {
	n.options.Args = n.spec.writableStartArgs
	if n.options.Flavor == flavor.MariaDB {
		n.options.Args = append(n.options.Args, "--innodb-flush-log-at-trx-commit=3")
	}
	n.Exec(t, "SET GLOBAL read_only = 0", "CREATE TABLE app.another (v LONGTEXT)")
	for range 3 {
		n.Exec(t, "INSERT INTO app.another VALUES (REPEAT('x', 5000000))")
		n.runStep(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
		for range 20 {
			n.Exec(t, "INSERT INTO app.another VALUES ('y')")
		}
		executed := n.executedGTIDs()

		n.Kill(t)
		n.StartProcess(t)
		if now := n.executedGTIDs(); !now.Equal(executed) {
			t.Fatalf("executed GTID set after the restart is %s, want %s", now, executed)
		}
		n.Exec(t, "SET GLOBAL read_only = 0")
	}
}

package dbtest

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/db"
)

// auditing: what has to be known to say what transactions did.
func auditing(t *testing.T, n *node) {
	n.promote()
	before, err := n.db.BinaryLogs(within(t))
	if err != nil || len(before) == 0 {
		t.Fatalf("binary logs %v, %v", before, err)
	}
	n.Exec(t, "FLUSH BINARY LOGS")
	logs, err := n.db.BinaryLogs(within(t))
	if err != nil || len(logs) != len(before)+1 || !slices.Equal(logs[:len(before)], before) {
		t.Errorf("another log comes last: %v, then %v, %v", before, logs, err)
	}
	for _, path := range logs {
		if _, err := os.Stat(path); err != nil {
			t.Error(err)
		}
	}

	n.do(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
	if short, err := n.db.BinaryLogs(within(t)); err != nil || len(short) != len(logs) {
		t.Errorf("a short log was followed by another: %v, %v", short, err)
	}
	n.Exec(t, "CREATE TABLE app.long (v LONGTEXT)", "INSERT INTO app.long VALUES (REPEAT('x', 5000000))")
	executed := n.executed()
	if n.options.Flavor == MariaDB { // what it recovers needs an engine's log that is synced
		n.do(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
		if kept, err := n.db.BinaryLogs(within(t)); err != nil || len(kept) != len(logs) {
			t.Errorf("although the engine's log is not synced, another was begun: %v, %v", kept, err)
		}
		n.Exec(t, "SET GLOBAL innodb_flush_log_at_trx_commit = 3")
	}
	for range 2 { // the second time it is short
		n.do(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
	}
	if long, err := n.db.BinaryLogs(within(t)); err != nil || len(long) != len(logs)+1 {
		t.Errorf("after a long log there are %v, %v", long, err)
	}
	if now := n.executed(); !now.Equal(executed) {
		t.Errorf("that is in the log itself: %s, before it %s", now, executed)
	}

	n.Exec(t, "CREATE TABLE app.`a``b` (id BIGINT UNSIGNED, v VARCHAR(10) CHARACTER SET latin1, w INT AS (id + 1) STORED, x INT AS (id + 2) VIRTUAL, d INT DEFAULT (1 + 1), k INT, PRIMARY KEY (k, id)) ENGINE=InnoDB",
		"INSERT INTO app.`a``b` (id, v, k) VALUES (1, 'x', 2)")
	got, err := n.db.DescribeTable(within(t), "app", "a`b")
	want := []db.Column{
		{Name: "id", Type: "bigint", Unsigned: true, InPrimaryKey: true}, {Name: "v", Type: "varchar", Charset: "latin1"},
		{Name: "w", Type: "int", Generated: true},
		{Name: "x", Type: "int", Generated: true}, {Name: "d", Type: "int"}, {Name: "k", Type: "int", InPrimaryKey: true},
	}
	if err != nil || got.Engine != "InnoDB" || !slices.Equal(got.Columns, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	if got, err := n.db.DescribeTable(within(t), "app", "none"); err != nil || len(got.Columns) > 0 {
		t.Errorf("a table that is not there: %+v, %v", got, err)
	}

	err = n.db.WithSnapshot(within(t), func(ask db.QueryFunc) error {
		rows, err := ask("SELECT v, d FROM app.`a``b`")
		if err != nil || len(rows) != 1 || rows[0]["v"] != "x" || rows[0]["d"] != "2" {
			t.Errorf("%v, %v", rows, err)
		}
		if _, err := ask("UPDATE app.`a``b` SET v = 'y'"); err == nil {
			t.Error("who asks for rows may write")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if _, can := n.session().(db.Rewinder); can != (n.options.Flavor == MariaDB) {
		t.Errorf("it says that transactions can be undone: %t", can)
	}
}

// newLogs: a server that is killed right after it began another binary log comes back
// with all that is in it, whether that log is synced or not.
func newLogs(t *testing.T, n *node) {
	n.options.Args = n.kind.restart
	if n.options.Flavor == MariaDB {
		n.options.Args = append(n.options.Args, "--innodb-flush-log-at-trx-commit=3")
	}
	n.Exec(t, "SET GLOBAL read_only = 0", "CREATE TABLE app.another (v LONGTEXT)")
	for range 3 {
		n.Exec(t, "INSERT INTO app.another VALUES (REPEAT('x', 5000000))")
		n.do(func(ctx context.Context, s db.Session) error { return s.RotateLargeBinlog(ctx) })
		for range 20 {
			n.Exec(t, "INSERT INTO app.another VALUES ('y')")
		}
		executed := n.executed()

		n.Kill(t)
		n.Up(t)
		if now := n.executed(); !now.Equal(executed) {
			t.Fatalf("it came back with %s, and had executed %s", now, executed)
		}
		n.Exec(t, "SET GLOBAL read_only = 0")
	}
}

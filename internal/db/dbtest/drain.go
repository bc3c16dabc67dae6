package dbtest

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/drain"
	"github.com/baton-db/baton/internal/db"
)

// testWritingTransactionCount checks which client session states count as an open write
// transaction. db2 replicates from db1 during the whole test.
func testWritingTransactionCount(t *testing.T, db1 *testNode) {
	ctx := testContext(t)
	clients := db1.Client(t, "app", "app")
	clients.SetMaxIdleConns(0) // close each session at the end of its test case
	if _, err := clients.ExecContext(ctx, "INSERT INTO app.t VALUES (50), (51)"); err != nil {
		t.Fatal(err)
	}
	s := db1.openSession()
	poll := time.NewTicker(db.TransactionPollInterval)
	defer poll.Stop()
	writers := func() (n int) { // count no more often than InnoDB refreshes its transaction list
		select {
		case <-poll.C:
		case <-ctx.Done():
			t.Fatal(ctx.Err())
		}

		open, err := s.OpenTransactions(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range open {
			if o.HasWrites {
				n++
			}
		}
		return n
	}

	for name, tt := range map[string]struct {
		session []string // the statements that the session has run
		want    int
	}{
		"session without statements": {nil, 0},
		"idle session after a committed write": {
			[]string{"UPDATE app.t SET v = 52 WHERE v = 51", "UPDATE app.t SET v = 51 WHERE v = 52"}, 0},
		"empty transaction": {[]string{"BEGIN"}, 0},
		"read-only transaction": {
			[]string{"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SELECT * FROM app.t"}, 0},
		"idle transaction with a write": {[]string{"BEGIN", "DELETE FROM app.t WHERE v = 50"}, 1},
		"idle transaction with locked rows": {
			[]string{"BEGIN", "SELECT * FROM app.t WHERE v = 50 FOR UPDATE"}, 1},
		"write that was rolled back": {
			[]string{"BEGIN", "DELETE FROM app.t WHERE v = 50", "ROLLBACK"}, 0},
		"write with autocommit off": {
			[]string{"SET autocommit = 0", "DELETE FROM app.t WHERE v = 50"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := clients.Conn(ctx)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			for _, q := range tt.session {
				if _, err := c.ExecContext(ctx, q); err != nil {
					t.Fatalf("%s: %v", q, err)
				}
			}
			WaitUntil(t, func() bool { return writers() == tt.want }, func() string { return "the number of write transactions is not the expected one" })
			if _, err := c.ExecContext(ctx, "ROLLBACK"); err != nil {
				t.Fatal(err)
			}
		})
	}

	t.Run("running write statement", func(t *testing.T) {
		running := db1.execInBackground("DELETE FROM app.t WHERE v = 50 AND SLEEP(5) = 0")
		WaitUntil(t, func() bool { return writers() == 1 }, func() string { return "the running statement is not listed as a write transaction" })
		if err := running(); err != nil {
			t.Error(err)
		}
	})

	t.Run("Baton's write probe is not counted", func(t *testing.T) {
		if a := db1.runProbe(db1.db.WriteProbe); a.Verdict != db.VerdictOK {
			t.Fatalf("%+v", a)
		}
		WaitUntil(t, func() bool { return writers() == 0 }, func() string { return "a write transaction is still listed" })
	})
}

// testKillQuery checks that a running statement is listed and can be interrupted without killing
// its session.
func testKillQuery(t *testing.T, db1 *testNode, statement string) {
	s := db1.openSession()
	defer s.Close()
	running := func() []db.Statement {
		all, err := s.RunningStatements(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}

	WaitUntil(t, func() bool { return len(running()) == 0 }, func() string { return "a statement is still running" })
	ended := db1.execInBackground(statement)
	var seen []db.Statement

	// The server lists a session before it has read the statement text.
	WaitUntil(t, func() bool {
		seen = running()
		return len(seen) == 1 && seen[0].User == "app" && seen[0].Query == statement
	}, func() string { return fmt.Sprintf("want only the SLEEP statement to be listed; got %+v", seen) })
	for range 2 { // the second KillQuery finds no running statement
		if err := s.KillQuery(testContext(t), seen[0].Thread); err != nil {
			t.Fatal(err)
		}
	}

	t.Logf("the client received: %v", ended()) // MySQL returns no error for an interrupted SLEEP
	WaitUntil(t, func() bool { return len(running()) == 0 }, func() string { return "the interrupted statement is still running" })
}

// testCountPendingLogins checks that a client that has connected but not authenticated is counted.
func testCountPendingLogins(t *testing.T, db1 *testNode) {
	s := db1.openSession()
	defer s.Close()
	want := func(want int) {
		WaitUntil(t, func() bool {
			n, err := s.CountPendingLogins(testContext(t))
			if err != nil {
				t.Fatal(err)
			}
			return n == want
		}, func() string { return fmt.Sprintf("the number of pending logins is not %d", want) })
	}

	want(0)
	c, err := net.Dial("tcp", db1.address())
	if err != nil {
		t.Fatal(err)
	}
	want(1)
	sessions, err := s.SessionStates(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	var report drain.Report
	report.Add([]drain.Conn{{Client: c.LocalAddr().(*net.TCPAddr).AddrPort()}}, sessions)
	found := slices.ContainsFunc(sessions, func(one drain.Session) bool { return one.IsLoggingIn })
	if total := report.Total(); !found || total.Unknown != 1 {
		t.Errorf("a pending login is reported as %q, from the sessions %+v", report, sessions)
	}
	c.Close()
	want(0)
}

package dbtest

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// drainWaitsFor holds what counts as an open transaction that writes against a
// sentence about a client's session. db2 replicates from db1 all the time.
func drainWaitsFor(t *testing.T, db1 *node) {
	ctx := within(t)
	clients := db1.Client(t, "app", "app")
	clients.SetMaxIdleConns(0) // a session ends with its case
	if _, err := clients.ExecContext(ctx, "INSERT INTO app.t VALUES (50), (51)"); err != nil {
		t.Fatal(err)
	}
	s := db1.session()
	apart := time.NewTicker(db.TransactionPollInterval)
	defer apart.Stop()
	writers := func() (n int) { // no more often than the list is made anew
		select {
		case <-apart.C:
		case <-ctx.Done():
			t.Fatal(ctx.Err())
		}

		open, err := s.OpenTransactions(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range open {
			if o.Writes {
				n++
			}
		}
		return n
	}

	for name, tt := range map[string]struct {
		session []string // what the session has said
		want    int
	}{
		"a session that has done nothing": {nil, 0},
		"an idle session that wrote and committed": {
			[]string{"UPDATE app.t SET v = 52 WHERE v = 51", "UPDATE app.t SET v = 51 WHERE v = 52"}, 0},
		"a transaction in which nothing has been done": {[]string{"BEGIN"}, 0},
		"a transaction that has only read": {
			[]string{"START TRANSACTION WITH CONSISTENT SNAPSHOT", "SELECT * FROM app.t"}, 0},
		"an idle transaction that has written": {[]string{"BEGIN", "DELETE FROM app.t WHERE v = 50"}, 1},
		"an idle transaction that has locked rows to write": {
			[]string{"BEGIN", "SELECT * FROM app.t WHERE v = 50 FOR UPDATE"}, 1},
		"a transaction that has written and was rolled back": {
			[]string{"BEGIN", "DELETE FROM app.t WHERE v = 50", "ROLLBACK"}, 0},
		"a session without autocommit that has written": {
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
			Until(t, func() bool { return writers() == tt.want }, func() string { return "as many as should be" })
			if _, err := c.ExecContext(ctx, "ROLLBACK"); err != nil {
				t.Fatal(err)
			}
		})
	}

	t.Run("a statement that is writing", func(t *testing.T) {
		running := db1.inBackground("DELETE FROM app.t WHERE v = 50 AND SLEEP(2) = 0")
		Until(t, func() bool { return writers() == 1 }, func() string { return "the statement is seen" })
		if err := running(); err != nil {
			t.Error(err)
		}
	})

	t.Run("Baton's own probe", func(t *testing.T) {
		if a := db1.probe(db1.db.WriteProbe); a.Verdict != db.VerdictOK {
			t.Fatalf("%+v", a)
		}
		Until(t, func() bool { return writers() == 0 }, func() string { return "nobody writes" })
	})
}

// statementsEnd has a statement listed, and ended without its session.
func statementsEnd(t *testing.T, db1 *node) {
	s := db1.session()
	defer s.Close()
	running := func() []db.Statement {
		all, err := s.RunningStatements(within(t))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}

	Until(t, func() bool { return len(running()) == 0 }, func() string { return "nothing is under way" })
	ended := db1.inBackground("DO SLEEP(1000)")
	var seen []db.Statement

	// The server lists a session before it has read what it is to do.
	Until(t, func() bool {
		seen = running()
		return len(seen) == 1 && seen[0].User == "app" && seen[0].Query == "DO SLEEP(1000)"
	}, func() string { return fmt.Sprintf("the statement is seen, not %+v", seen) })
	for range 2 { // the second time there is none
		if err := s.KillQuery(within(t), seen[0].Thread); err != nil {
			t.Fatal(err)
		}
	}

	t.Logf("its client is told: %v", ended()) // MySQL calls it no error
	Until(t, func() bool { return len(running()) == 0 }, func() string { return "it is under way no more" })
}

// loginsAreCounted has somebody connect who does not log in yet.
func loginsAreCounted(t *testing.T, db1 *node) {
	s := db1.session()
	defer s.Close()
	want := func(want int) {
		Until(t, func() bool {
			n, err := s.CountPendingLogins(within(t))
			if err != nil {
				t.Fatal(err)
			}
			return n == want
		}, func() string { return fmt.Sprintf("%d are about to log in", want) })
	}

	want(0)
	c, err := net.Dial("tcp", db1.address())
	if err != nil {
		t.Fatal(err)
	}
	want(1)
	c.Close()
	want(0)
}

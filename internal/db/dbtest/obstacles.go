package dbtest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// obstacles holds a driver to naming who keeps a replica's applier from getting on, and
// nobody else.
func obstacles(t *testing.T, d Driver) {
	n := nodes(t, d, 2)
	db1, db2 := n[0], n[1]
	db1.promote()
	db1.Exec(t, "CREATE TABLE app.held (id INT PRIMARY KEY, v INT)")
	db1.Exec(t, "INSERT INTO app.held VALUES (1, 1)")
	db2.follow(db1, false)
	db2.Await(t, "1", "SELECT COUNT(*) FROM app.held")

	reader := db2.Client(t, "app", "app")
	bystander, err := reader.Conn(within(t))
	if err != nil {
		t.Fatal(err)
	}
	defer bystander.Close()
	look := func(all bool) db.Blockers {
		t.Helper()
		found, err := db2.db.ListBlockers(within(t), all)
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if found := look(true); found.WaitingFor != "" || len(found.Clients) != 0 {
		t.Errorf("nobody is in the way, and it says %+v", found)
	}
	apart := time.NewTicker(db.TransactionPollInterval)
	defer apart.Stop()
	for _, lock := range []struct {
		name   string
		hold   []string
		change string
		onAll  bool
	}{
		{"a backup's lock", []string{"FLUSH TABLES WITH READ LOCK"}, "UPDATE app.held SET v = v + 1", true},
		{"a row that somebody has locked", []string{"SET SESSION innodb_lock_wait_timeout = 50", "BEGIN",
			"SELECT * FROM app.held LOCK IN SHARE MODE"}, "UPDATE app.held SET v = v + 1", false},
		{"a report in a transaction, before the table is altered", []string{"BEGIN", "SELECT * FROM app.held"},
			"ALTER TABLE app.held ADD COLUMN w INT", false},
	} {
		holder, err := db2.root.Conn(within(t))
		if err != nil {
			t.Fatal(err)
		}
		for _, q := range lock.hold {
			if _, err := holder.ExecContext(within(t), q); err != nil {
				t.Fatal(err)
			}
		}

		var id uint64
		if err := holder.QueryRowContext(within(t), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
			t.Fatal(err)
		}
		db1.Exec(t, lock.change)
		apart.Reset(db.TransactionPollInterval) // a tick that is over already would show the list of before
		var found db.Blockers
		Until(t, func() bool { <-apart.C; found = look(false); return found.WaitingFor != "" },
			func() string { return lock.name + " does not show" })

		// A lock on the whole server may be anybody's who is allowed to take one.
		others := slices.DeleteFunc(slices.Clone(found.Clients),
			func(c db.Client) bool { return c.Thread == id || c.User == "root" && lock.onAll })
		if len(others) > 0 || !slices.ContainsFunc(found.Clients, func(c db.Client) bool { return c.Thread == id }) {
			t.Errorf("%s is held by connection %d of root, and it says %+v", lock.name, id, found)
		}
		if err := db2.db.KillSession(within(t), id); err != nil {
			t.Error(err)
		}
		want := db1.executed()
		db2.do(func(ctx context.Context, s db.Session) error { return s.WaitApplied(ctx, want, nil) })
		holder.Close()
	}
	if err := bystander.PingContext(within(t)); err != nil {
		t.Errorf("a client that was in nobody's way was ended: %v", err)
	}
}

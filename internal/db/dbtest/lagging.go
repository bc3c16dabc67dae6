package dbtest

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// lagging: a replica whose applier is blocked changes its source and acknowledges there.
func lagging(t *testing.T, d Driver) {
	n := nodes(t, d, 3)
	old, next, laggard := n[0], n[1], n[2]
	old.promote()
	next.follow(old, false)
	laggard.follow(old, true)

	sessions := laggard.open()
	defer sessions.Close()
	lock, err := sessions.Conn(within(t))
	if err == nil {
		_, err = lock.ExecContext(within(t), "FLUSH TABLES WITH READ LOCK")
	}
	if err != nil {
		t.Fatal(err)
	}
	old.Exec(t, "INSERT INTO app.t VALUES (1)", "INSERT INTO app.t VALUES (2)")
	backlog := old.executed()
	laggard.until("it has received the backlog", func(o db.Observation) bool { return o.Server.Replica.Received.Contains(backlog) })
	next.has(2)

	// acknowledges repoints the laggard, and commits a row that only it can acknowledge.
	acknowledges := func(source *node, has gtid.Set, row string) {
		laggard.do(func(ctx context.Context, s db.Session) error {
			to := source.source(true)
			to.Lagging, to.KnownGTIDs = true, has
			return s.ReplicateFrom(ctx, to)
		})
		source.do(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, true, 1) })
		source.Exec(t, "INSERT INTO app.t VALUES ("+row+")")
		source.do(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
		if o := laggard.observe().Server; !o.Replica.Received.Contains(source.executed()) || o.Executed.Contains(backlog) {
			t.Errorf("after the commit of row %s it has received %s and applied %s", row, o.Replica.Received, o.Executed)
		}
	}
	acknowledges(old, gtid.Set{}, "3")
	next.has(3)
	next.promote()
	acknowledges(next, next.executed(), "4")

	if _, err := lock.ExecContext(within(t), "UNLOCK TABLES"); err != nil {
		t.Fatal(err)
	}
	laggard.Await(t, "1,2,3,4", "SELECT GROUP_CONCAT(v ORDER BY v) FROM app.t")
}

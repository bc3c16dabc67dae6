package dbtest

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// testLaggingReplica checks that a replica with a blocked applier can change its source and
// acknowledge transactions from the new source.
func testLaggingReplica(t *testing.T, d Driver) {
	n := startNodes(t, d, 3)
	old, next, lagging := n[0], n[1], n[2]
	old.promote()
	next.replicateFrom(old, false)
	lagging.replicateFrom(old, true)

	unblock := lagging.blockApplier()
	old.Exec(t, "INSERT INTO app.t VALUES (1)", "INSERT INTO app.t VALUES (2)")
	backlog := old.executedGTIDs()
	lagging.waitForObservation("the replica has received the backlog", func(o db.Observation) bool { return o.Server.Replica.Received.Contains(backlog) })
	next.waitForRow(2)

	// checkAcknowledges points the lagging replica to source and commits a row that only this
	// replica can acknowledge.
	checkAcknowledges := func(source *testNode, has gtid.Set, row string) {
		lagging.runStep(func(ctx context.Context, s db.Session) error {
			to := source.asSource(true)
			to.Lagging, to.KnownGTIDs = true, has
			return s.ReplicateFrom(ctx, to)
		})
		source.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, true, 1) })
		source.Exec(t, "INSERT INTO app.t VALUES ("+row+")")
		source.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
		if o := lagging.observe().Server; !o.Replica.Received.Contains(source.executedGTIDs()) || o.Executed.Contains(backlog) {
			t.Errorf("after the commit of row %s, the replica has received %s and applied %s", row, o.Replica.Received, o.Executed)
		}
	}
	checkAcknowledges(old, gtid.Set{}, "3")
	next.waitForRow(3)
	next.promote()
	lagging.beginApplierStop()
	checkAcknowledges(next, next.executedGTIDs(), "4")

	unblock()
	lagging.WaitForValue(t, "1,2,3,4", "SELECT GROUP_CONCAT(v ORDER BY v) FROM app.t")
}

// testStoppingApplier checks that a backlog survives if the applier is still stopping when the
// replica must resume from its old source. That happens if a promotion fails.
func testStoppingApplier(t *testing.T, d Driver) {
	n := startNodes(t, d, 2)
	source, replica := n[0], n[1]
	source.promote()
	replica.replicateFrom(source, false)
	unblock := replica.blockApplier()
	source.Exec(t, "INSERT INTO app.t VALUES (1)", "INSERT INTO app.t VALUES (2)", "INSERT INTO app.t VALUES (3)")
	backlog, to := source.executedGTIDs(), source.asSource(false)
	to.Lagging = true
	replica.waitForObservation("the replica has received the backlog", func(o db.Observation) bool { return o.Server.Replica.Received.Contains(backlog) })
	source.Kill(t) // the relay log is now the only copy
	replica.beginApplierStop()

	session, ended := replica.openSession(), make(chan error, 1)
	go func() { ended <- session.ReplicateFrom(testContext(t), to) }()
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE info RLIKE '^(SELECT MASTER_GTID_WAIT|START SLAVE)'")
	unblock()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if applied := replica.executedGTIDs(); !applied.Contains(backlog) {
		t.Errorf("the replica has applied %s, want %s", applied, backlog)
	}
}

// blockApplier holds a backup lock until unblock is called.
func (n *testNode) blockApplier() (unblock func()) {
	n.t.Helper()
	sessions := n.openAsRoot()
	n.t.Cleanup(func() { sessions.Close() })
	lock, err := sessions.Conn(testContext(n.t))
	if err != nil {
		n.t.Fatal(err)
	}
	exec := func(statement string) {
		if _, err := lock.ExecContext(testContext(n.t), statement); err != nil {
			n.t.Fatal(err)
		}
	}
	exec("FLUSH TABLES WITH READ LOCK")
	return func() { exec("UNLOCK TABLES") }
}

// beginApplierStop stops the receiver as an election does. If the driver supports it, it then
// begins to stop the applier.
func (n *testNode) beginApplierStop() {
	n.t.Helper()
	n.runStep(func(ctx context.Context, s db.Session) error {
		_, err := s.StopReceiver(ctx)
		if stopper, ok := s.(db.ApplierStopper); ok && err == nil {
			return stopper.BeginApplierStop(ctx)
		}
		return err
	})
}

package dbtest

import (
	"context"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

// testInterruptedApplier lets a change of source fail after the driver has killed the applier's workers.
// The agent starts no broken applier, so the error from that kill must not count. An operator's kill does.
func testInterruptedApplier(t *testing.T, d Driver) {
	if d.Flavor != flavor.MySQL {
		t.Skip("only MySQL is affected")
	}
	nodes := startNodes(t, d, 2)
	db1, db2 := nodes[0], nodes[1]
	db2.Exec(t, db2.Translate("SET GLOBAL replica_parallel_workers = 4"))
	db1.promote()
	db1.runStep(func(ctx context.Context, s db.Session) error { return s.SetSourceSemiSync(ctx, false, 0) })
	db2.replicateFrom(db1, false)
	db1.Exec(t, "CREATE TABLE app.big (v LONGBLOB) ENGINE=InnoDB")
	created := db1.executedGTIDs()
	db2.waitForObservation("the replica has created the table", func(o db.Observation) bool { return o.Server.Executed.Contains(created) })
	receivePartialTransaction(t, db1, db2)
	db2.WaitForValue(t, "1", "SELECT @@global.gtid_owned <> ''")

	refused := db1.asSource(false)
	refused.Account.Password = strings.Repeat("x", 300)
	if err := db2.openSession().ReplicateFrom(testContext(t), refused); err == nil {
		t.Fatal("the server accepted a replication password that is too long")
	}
	code := db2.queryRows(db2.Translate("SHOW REPLICA STATUS"))[0]["Last_SQL_Errno"]
	if code == "0" {
		t.Fatal("test is inconclusive: the applier has stopped without an error")
	}
	if r := db2.observe().Server.Replica; r.Applier || r.Broken || r.Error != "" {
		t.Errorf("after error %s from the driver's own kill, want a stopped applier without an error; got %+v", code, r)
	}

	db2.replicateFrom(db1, false)
	db2.WaitForValue(t, "40", "SELECT COUNT(*) FROM app.big")
	db2.Exec(t, "KILL "+db2.QueryValue(t, "SELECT MIN(processlist_id) FROM performance_schema.threads WHERE name IN ('thread/sql/replica_worker', 'thread/sql/slave_worker')"))
	db2.waitForObservation("the operator's kill counts as an error", func(o db.Observation) bool { return o.Server.Replica.Broken })
}

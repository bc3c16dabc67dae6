//go:build lab

package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab"
)

func TestErrantTransactions_CostNoReplicaOnMySQL(t *testing.T) {
	if server := os.Getenv(mysqldVar); server != "" {
		t.Setenv(serverbin.MySQLEnvVar, server)
	}
	runSubtestsInOneLab(t, lab.Options{Flavor: flavor.MySQL},
		labSubtest{"FLUSH on every server", testFlushStopsNoReplica},
		labSubtest{"crash with an unacknowledged commit", testCrashedPrimaryIsRewound},
		labSubtest{"FLUSH just before a failover", testFlushBlocksNoElection},
		labSubtest{"write that stops the applier", testConflictingWriteIsRewound},
		labSubtest{"cascading deletes after a restart", testDeletesCascadeAfterRestart},
		labSubtest{"crash with a commit that cannot be undone", testCrashedPrimaryIsRecloned},
		labSubtest{"rewind that is refused after its start", testRefusedRewindIsReplacedByReclone})
}

// flushPrivileges makes a server log a transaction, and returns a query that is true on the servers
// that have it.
func flushPrivileges(t *testing.T, l *lab.Lab, node string) (hasGTID string) {
	execOn(t, l, node, "FLUSH PRIVILEGES")
	executed, err := l.Servers.QueryValue(testContext(t), node, "SELECT @@global.gtid_executed")
	noError(t, err)
	return fmt.Sprintf("SELECT GTID_SUBSET('%s', @@global.gtid_executed)", executed)
}

func testFlushStopsNoReplica(t *testing.T, l *lab.Lab) {
	const receiverSQL = "SELECT thread_id FROM performance_schema.replication_connection_status"
	primary := currentPrimary(t, l)
	for _, n := range replicaNames(l, primary) {
		receiver, err := l.Servers.QueryValue(testContext(t), n, receiverSQL)
		noError(t, err)
		flushPrivileges(t, l, primary)
		awaitValue(t, l, primary, flushPrivileges(t, l, n), "1")
		waitSteady(t, l)
		awaitValue(t, l, n, receiverSQL, receiver)
	}
}

// testCrashedPrimaryIsRewound also makes the rewound server the primary again, and checks that an
// outside replica which has the rewound transaction skips no new one.
func testCrashedPrimaryIsRewound(t *testing.T, l *lab.Lab) {
	old := currentPrimary(t, l)
	execOn(t, l, old, "CREATE TABLE app.orders (id INT PRIMARY KEY, v TEXT)")
	mustRunBaton(t, l, old, "config", "set", "durability.alone=wait")
	uuid, err := l.Servers.QueryValue(testContext(t), old, "SELECT @@server_uuid")
	noError(t, err)
	outside := startOutsideReplica(t, l, l.WriterVIPs()[0].String())
	outside.awaitRecordedBy(t, l, old)
	c := startWaitingCommit(t, l, 1)
	outside.awaitValue(t, c.countSQL(), "1")
	outside.exec(t, "STOP REPLICA")
	var received string
	noError(t, outside.db.QueryRow("SELECT @@global.gtid_executed").Scan(&received))
	c.failOver("power")
	c.requireUnacknowledged()
	outside.requireNamedInReport(t, l, old)
	awaitValue(t, l, c.primary, fmt.Sprintf("SELECT GTID_SUBSET('%s', @@global.gtid_executed)", received), "1")
	outside.exec(t, "DELETE FROM app.orders")           // the operator removes the rewound row
	awaitValue(t, l, old, "SELECT @@server_uuid", uuid) // a reclone would change it
	waitForBatonOutput(t, l, old, []string{"status"}, "old-data-kept", "/binlog (")

	retryBatonUntilSuccess(t, l, old, "switchover", "--to", old)
	execOn(t, l, old, "INSERT INTO app.orders VALUES (1, 'kept')")
	mustRunBaton(t, l, old, "config", "set", "durability.alone=continue")
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.orders", "1 kept")
	outside.exec(t, "START REPLICA")
	outside.awaitValue(t, "SELECT v FROM app.orders", "kept")
	const markers = "SELECT COUNT(*) FROM baton.epochs" // the marker is a new primary's first transaction
	want, err := l.Servers.QueryValue(c.ctx, old, markers)
	noError(t, err)
	outside.awaitValue(t, markers, want)
}

// testFlushBlocksNoElection pauses the cluster, so that the primary does not adopt the GTIDs.
func testFlushBlocksNoElection(t *testing.T, l *lab.Lab) {
	c := &waitingCommit{t: t, ctx: testContext(t), lab: l, old: currentPrimary(t, l)}
	mustRunBaton(t, l, c.old, "pause")
	execOn(t, l, c.old, "INSERT INTO app.orders VALUES (2, 'acknowledged')")
	var queries []string
	for _, n := range replicaNames(l, c.old) {
		queries = append(queries, flushPrivileges(t, l, n))
	}
	c.failOver("power")
	for _, q := range queries {
		awaitValue(t, l, c.old, q, "1")
	}
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.orders", "1 kept,2 acknowledged")
}

// testConflictingWriteIsRewound rewinds a replica whose relay log has an unapplied transaction.
func testConflictingWriteIsRewound(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	noError(t, execOnReadOnlyServer(t, l, node, "INSERT INTO app.orders VALUES (3, 'errant')"))
	execOn(t, l, primary, "INSERT INTO app.orders VALUES (3, 'right')")
	if lost := waitForLostReport(t, l, node, 1); lost.Acknowledged != "possibly" {
		t.Errorf("the report is %+v", lost)
	}
	mustRunBaton(t, l, primary, "rejoin", node, "--rewind", "--yes")
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.orders", "1 kept,2 acknowledged,3 right")
}

// testCrashedPrimaryIsRecloned leaves an unacknowledged row in a table without a primary key.
func testCrashedPrimaryIsRecloned(t *testing.T, l *lab.Lab) {
	old := currentPrimary(t, l)
	execOn(t, l, old, "DROP TABLE app.orders", "CREATE TABLE app.orders (id INT, v TEXT)", "INSERT INTO app.orders VALUES (4, 'kept')")
	mustRunBaton(t, l, old, "config", "set", "durability.alone=wait")
	c := startWaitingCommit(t, l, 5)

	// While one of the other servers is larger than the limit, the old primary waits.
	large := replicaNames(l, old)[1]
	dir, err := l.Servers.QueryValue(c.ctx, large, "SELECT @@datadir")
	noError(t, err)
	sparse := filepath.Join(dir, "app", "large")
	noError(t, errors.Join(os.WriteFile(sparse, nil, 0o644), os.Truncate(sparse, 11<<30)))
	c.failOver("power")
	waitForBatonOutput(t, l, c.primary, []string{"status"}, "baton rejoin "+old+" --reclone",
		"no automatic reclone: the data of "+large+" and the old data of earlier reclones exceed rejoin.reclone_limit")
	noError(t, os.Remove(sparse))
	retryBatonUntilSuccess(t, l, old, "restart") // the agent would measure again only after 30 s

	waitForQueryResult(t, l, old, c.countSQL(), "0")
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.orders", "4 kept")
	waitForBatonOutput(t, l, old, []string{"history"}, "automatic rewind of ", "automatic reclone of "+old, "the old data is kept in")
	if kept, err := l.DataDirs.LeftoverDirs(old); err != nil || len(kept) != 1 {
		t.Errorf("the old data of %s is in %v (%v), want one directory", old, kept, err)
	}
}

// testRefusedRewindIsReplacedByReclone changes the errant row outside the binary log, which the report
// cannot show.
func testRefusedRewindIsReplacedByReclone(t *testing.T, l *lab.Lab) {
	old := currentPrimary(t, l)
	execOn(t, l, old, "DROP TABLE IF EXISTS app.orders", "CREATE TABLE app.orders (id INT PRIMARY KEY, v TEXT)", "INSERT INTO app.orders VALUES (4, 'kept')")
	mustRunBaton(t, l, old, "config", "set", "durability.alone=wait")
	uuid, err := l.Servers.QueryValue(testContext(t), old, "SELECT @@server_uuid")
	noError(t, err)
	c := startWaitingCommit(t, l, 6)
	mustInjectFault(t, l, "power", old)
	retryBatonUntilSuccess(t, l, replicaNames(l, old)[0], "resume")
	primary := waitForNewPrimary(t, l, old)
	retryBatonUntilSuccess(t, l, primary, "pause")
	_, err = l.Faults.Heal(c.ctx)
	noError(t, err)
	c.requireReport("no", "waited for a replica")
	noError(t, execOnReadOnlyServer(t, l, old, "SET sql_log_bin = 0", "UPDATE app.orders SET v = 'unlogged' WHERE id = 6"))
	mustRunBaton(t, l, primary, "resume")

	waitForQueryResult(t, l, old, "SELECT @@server_uuid = '"+uuid+"'", "0") // so the copy reuses no GTID
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.orders", "4 kept")
}

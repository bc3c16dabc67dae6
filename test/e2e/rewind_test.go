//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestRewind_RejectedAfterCascadingDelete deletes a customer on a partitioned primary. A foreign
// key deletes the customer's orders too, which the binary log does not record. Baton must not
// rewind the server, although automatic rewind is configured. After a reclone the server must have
// all rows.
func TestRewind_RejectedAfterCascadingDelete(t *testing.T) {
	t.Parallel()
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	l := startLab(t, lab.Options{Async: true})
	err := l.Servers.Exec(testContext(t), currentPrimary(t, l), "CREATE TABLE app.customers (id INT PRIMARY KEY, v VARCHAR(10)) ENGINE=InnoDB",
		"CREATE TABLE app.orders (id INT PRIMARY KEY, v INT NOT NULL, FOREIGN KEY (v) REFERENCES app.customers (id) ON DELETE CASCADE) ENGINE=InnoDB",
		"INSERT INTO app.customers VALUES (1, 'a'), (2, 'b')", "INSERT INTO app.orders VALUES (10, 1), (11, 1), (12, 2)")
	if err != nil {
		t.Fatal(err)
	}
	old, primary := createDivergedPrimary(t, l, func(old, _ string) error {
		return l.Servers.Exec(testContext(t), old, "DELETE FROM app.customers WHERE id = 1")
	})
	const why = "the cascading change to app.orders (ON DELETE CASCADE) is not in the binary log"
	if lost := waitForLostReport(t, l, old, 1); !strings.Contains(lost.RewindBlocker, why) {
		t.Errorf("unexpected reason why a rewind is impossible: %q", lost.RewindBlocker)
	}
	assertCommandRejected(t, l, primary, why, "rejoin", old, "--rewind", "--yes")
	mustRunBaton(t, l, primary, "rejoin", old, "--reclone", "--yes")
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
	assertRowsOnAllServers(t, l, "app.customers", "1 a,2 b")
	assertRowsOnAllServers(t, l, "app.orders", "10 1,11 1,12 2")
}

// TestErrantTransactions_OnReplicasAreResolved writes directly on replicas. These transactions use the GTID
// sequence numbers of the primary's next transactions, so replication stops. A rewind removes them,
// automatically if they changed no data. Two such replicas must not leave the cluster without a
// primary permanently.
func TestErrantTransactions_OnReplicasAreResolved(t *testing.T) {
	t.Parallel()
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	l := startLab(t, lab.Options{})
	primary := currentPrimary(t, l)
	a, b := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	write := func(node string, statements ...string) {
		t.Helper()
		if err := l.Servers.Exec(testContext(t), node, statements...); err != nil {
			t.Fatal(err)
		}
	}
	steady := func() {
		t.Helper()
		if err := l.WaitSteady(testContext(t)); err != nil {
			t.Fatal(err)
		}
	}
	write(primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(100)) ENGINE=InnoDB",
		"INSERT INTO app.kept VALUES (1, 'one'), (2, 'two')",
		"CREATE TABLE app.sessions (id INT PRIMARY KEY) ENGINE=MEMORY", "INSERT INTO app.sessions VALUES (1)")
	steady()

	t.Run("a row is deleted", func(t *testing.T) {
		write(a, "DELETE FROM app.kept WHERE id = 1")
		write(primary, "INSERT INTO app.kept VALUES (3, 'three')")
		waitForLostReport(t, l, a, 1)
		mustRunBaton(t, l, primary, "rejoin", a, "--rewind", "--yes")
		steady()
		assertRowsOnAllServers(t, l, "app.kept", "1 one,2 two,3 three")
	})
	t.Run("a MEMORY table is emptied by a restart, and system tables are upgraded", func(t *testing.T) {
		if err := l.Servers.Stop(testContext(t), a); err != nil {
			t.Fatal(err)
		}
		if err := l.Servers.Start(testContext(t), a); err != nil {
			t.Fatal(err)
		}
		steady()
		startVerify(t, l, primary, a, "--quick").require(t, 8, "MEMORY")
		waitForQueryResult(t, l, a, "SELECT @@gtid_binlog_pos LIKE CONCAT('%-', @@server_id, '-%')", "0") // the comparison has logged nothing
		if _, err := l.Servers.QueryValue(testContext(t), a, "SELECT COUNT(*) FROM app.sessions"); err != nil {
			t.Fatal(err)
		}
		write(b, "ALTER TABLE mysql.general_log COMMENT = 'General log'")
		write(primary, "INSERT INTO app.kept VALUES (4, 'four')")
		for _, n := range []string{a, b} {
			waitForAutomaticRewind(t, l, n)
		}
		steady()

		mustInjectFault(t, l, "crash", primary)
		waitForNewPrimary(t, l, primary)
		if _, err := l.Faults.Heal(testContext(t)); err != nil {
			t.Fatal(err)
		}
		steady()
		assertRowsOnAllServers(t, l, "app.kept", "1 one,2 two,3 three,4 four")
		old := primary // a former primary needs operator review, so a must be the other replica
		primary = currentPrimary(t, l)
		a, b = replicaNames(l, primary)[0], replicaNames(l, primary)[1]
		if a == old {
			a, b = b, a
		}
	})
	t.Run("both replicas are errant and one is rewound automatically", func(t *testing.T) {
		for i, n := range []string{a, b} {
			write(n, "DELETE FROM app.kept WHERE id = 1")
			write(primary, fmt.Sprintf("INSERT INTO app.kept VALUES (%d, 'later')", 20+i))
			waitForLostReport(t, l, n, 1)
		}

		err := waitStatus(testContext(t), l, a+" is in the ack set again", []string{primary}, func(st api.Status) error {
			if !slices.Contains(st.Acks.Members, cluster.NodeName(a)) {
				return fmt.Errorf("the ack set is %v", st.Acks.Members)
			}
			isErrant := slices.ContainsFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == a && r.Errant != "" })
			if isErrant || st.Rejoin != nil { // it may not have left the ack set yet
				return fmt.Errorf("its rewind has not ended: %+v", st.Rejoin)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		mustRunBaton(t, l, primary, "rejoin", b, "--rewind", "--yes")
		steady()
		assertRowsOnAllServers(t, l, "app.kept", "1 one,2 two,3 three,4 four,20 later,21 later")
	})
	t.Run("the operator holds both replicas and the primary fails", func(t *testing.T) {
		for _, n := range []string{a, b} {
			mustRunBaton(t, l, primary, "rejoin", n, "--hold", "--yes")
		}
		for _, n := range []string{a, b} {
			write(n, "DELETE FROM app.kept WHERE id = 2")
			write(primary, fmt.Sprintf("INSERT INTO app.kept VALUES (%d, 'more')", 5+slices.Index([]string{a, b}, n)))
			waitForLostReport(t, l, n, 1)
		}

		mustInjectFault(t, l, "power", primary)
		err := waitStatus(testContext(t), l, "the election is blocked", []string{a, b}, func(st api.Status) error {
			if st.Phase != cluster.PhaseElecting {
				return errors.New(st.Headline())
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		retryBatonUntilSuccess(t, l, a, "failover", "--force", "--yes")
		now := waitForNewPrimary(t, l, primary)
		other := a
		if now == a {
			other = b
		}
		mustRunBaton(t, l, now, "rejoin", primary, "--hold", "--yes") // during an automatic rewind, a reclone would be refused
		if _, err := l.Faults.Heal(testContext(t)); err != nil {
			t.Fatal(err)
		}

		// Both nodes need a reclone. The new primary's binary logs start at the position of its
		// errant transactions, and the old primary has transactions that no replica received.
		for _, n := range []string{other, primary} {
			waitUntilRecloneIsPossible(t, l, now, n)
			mustRunBaton(t, l, now, "rejoin", n, "--reclone", "--yes")
		}
		steady()
		rows, err := l.Servers.QueryValue(testContext(t), now, "SELECT GROUP_CONCAT(id, ' ', v ORDER BY id) FROM app.kept")
		if err != nil || !strings.HasPrefix(rows, "1 one,2 two,3 three,4 four") {
			t.Errorf("unexpected rows on %s: %s (error: %v)", now, rows, err)
		}
		assertRowsOnAllServers(t, l, "app.kept", rows)
	})
	t.Run("the last replica has errant transactions that cannot be rewound", func(t *testing.T) {
		primary := currentPrimary(t, l)
		left, late := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
		setMaintenance(t, l, late, late, "on") // its own agent must know, or it restarts the server
		if err := l.Servers.Stop(testContext(t), late); err != nil {
			t.Fatal(err)
		}
		write(left, "CREATE TABLE app.stray (id INT PRIMARY KEY, v INT) ENGINE=InnoDB")
		write(primary, "INSERT INTO app.kept VALUES (9, 'last')")
		waitForNodeReport(t, l, left, left, "CREATE TABLE app.stray")
		mustInjectFault(t, l, "power", primary)
		retryBatonUntilSuccess(t, l, left, "failover", "--force", "--yes")
		if now := waitForNewPrimary(t, l, primary); now != left {
			t.Fatalf("the wrong node %s became primary", now)
		}
		write(left, "INSERT INTO app.stray VALUES (1, 1)")
		setMaintenance(t, l, left, late, "off")
		waitForNodeReport(t, l, left, late, "was elected with the errant transactions")
		mustRunBaton(t, l, left, "rejoin", primary, "--hold", "--yes")
		if _, err := l.Faults.Heal(testContext(t)); err != nil {
			t.Fatal(err)
		}
		mustRunBaton(t, l, left, "rejoin", late, "--yes")
		waitUntilRecloneIsPossible(t, l, left, primary)
		mustRunBaton(t, l, left, "rejoin", primary, "--reclone", "--yes")
		steady()
		assertRowsOnAllServers(t, l, "app.stray", "1 1")
	})
}

// waitUntilRecloneIsPossible waits until the agent at queriedNode would accept a reclone of node.
// After a power loss, an agent can need several seconds to reach the store.
func waitUntilRecloneIsPossible(t *testing.T, l *lab.Lab, queriedNode, node string) {
	t.Helper()
	retryBatonUntilSuccess(t, l, queriedNode, "rejoin", node, "--reclone", "--dry-run")
}

func TestRejoin_ContinuesAfterClusterPowerLoss(t *testing.T) {
	t.Parallel()
	runSubtestsInOneLab(t, lab.Options{}, labSubtest{"rewind", testRewindAfterPowerLoss}, labSubtest{"reclone", testRecloneAfterPowerLoss})
}

// testRewindAfterPowerLoss cuts the power of all hosts while a recorded rewind waits
// for a lock and has not undone anything yet. The rewind must resume without a new request.
func testRewindAfterPowerLoss(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	if err := l.Servers.Exec(testContext(t), primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(100)) ENGINE=InnoDB",
		"INSERT INTO app.kept VALUES (1, 'one'), (2, 'two')"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Exec(testContext(t), node, "UPDATE app.kept SET v = 'zwei' WHERE id = 2"); err != nil {
		t.Fatal(err)
	}
	waitForLostReport(t, l, node, 1)
	release, err := holdSessionLock(testContext(t), l, node, "LOCK TABLES app.kept READ")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	mustRunBaton(t, l, primary, "rejoin", node, "--rewind", "--yes", "--wait=false")
	err = waitStatus(testContext(t), l, "the rewind waits for the lock", []string{primary}, func(api.Status) error {
		waits, err := l.Servers.QueryValue(testContext(t), node, "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table%'")
		if err != nil || waits == "0" {
			return fmt.Errorf("%s sessions are waiting for the lock: %w", waits, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	powerCycleAllDataNodes(t, l)
	assertRowsOnAllServers(t, l, "app.kept", "1 one,2 two")
}

// testRecloneAfterPowerLoss cuts the power of all hosts when part of the data has
// been copied. The reclone must start again and complete.
func testRecloneAfterPowerLoss(t *testing.T, l *lab.Lab) {
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	primary := currentPrimary(t, l)
	donor, node := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	createErrantTransactions(t, l, node)
	defer startBlockedReclone(t, l, primary, donor, node)()
	powerCycleAllDataNodes(t, l)
	if n, err := l.Servers.QueryValue(testContext(t), node, "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = 'stray'"); err != nil || n != "0" {
		t.Errorf("the errant table still exists on %s: count %s (error: %v)", node, n, err)
	}
	removeOldData(t, l, node)
}

// powerCycleAllDataNodes cuts and restores the power of all data nodes, and waits until the cluster
// is steady with all replicas.
func powerCycleAllDataNodes(t *testing.T, l *lab.Lab) {
	t.Helper()
	for _, n := range l.DataNodes() {
		mustInjectFault(t, l, "power", n)
	}
	if _, err := l.Faults.Heal(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

// waitForNodeReport waits until text appears in a node's conditions or in its report of lost
// transactions.
func waitForNodeReport(t *testing.T, l *lab.Lab, at, node, text string) {
	t.Helper()
	err := waitStatus(testContext(t), l, fmt.Sprintf("%s reports %q", node, text), []string{at}, func(st api.Status) error {
		for _, r := range st.Nodes {
			reported := fmt.Sprint(r.Conditions)
			if r.Errant != "" {
				reported += mustRunBaton(t, l, node, "lost", "-o", "json")
			}
			if string(r.Name) == node && !strings.Contains(reported, text) {
				return fmt.Errorf("the node reports %s", reported)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// waitForAutomaticRewind waits until a node has saved a report of its errant transactions and no
// longer has them.
func waitForAutomaticRewind(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	err := waitStatus(testContext(t), l, node+" has been rewound automatically", l.DataNodes(), func(st api.Status) error {
		if !strings.Contains(mustRunBaton(t, l, node, "lost"), "1 statement") {
			return errors.New("there is no report of lost transactions yet")
		}
		for _, r := range st.Nodes {
			if string(r.Name) == node && r.Errant != "" {
				return fmt.Errorf("the node still has the errant transactions %s: %s", r.Errant, r.Lost)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestRejoin_ReclonesWhenBinlogsArePurged stops a replica until the other servers have purged the
// binary logs that it needs. A plain `baton rejoin` must then reclone it.
func TestRejoin_ReclonesWhenBinlogsArePurged(t *testing.T) {
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	late, other := replicaNames(l, primary)[1], replicaNames(l, primary)[0]
	setMaintenance(t, l, late, late, "on") // its own agent must know, or it restarts the server
	if err := l.Servers.Stop(ctx, late); err != nil {
		t.Fatal(err)
	}
	for i, statement := range []string{"CREATE OR REPLACE TABLE app.meanwhile (id INT PRIMARY KEY) ENGINE=InnoDB",
		"INSERT INTO app.meanwhile VALUES (1)"} {
		if err := l.Servers.Exec(ctx, primary, statement); err != nil {
			t.Fatal(err)
		}
		err := waitStatus(ctx, l, other+" has applied the statement", []string{primary}, func(api.Status) error {
			if rows, err := l.Servers.QueryValue(ctx, other, "SELECT COUNT(*) FROM app.meanwhile"); err != nil || rows != fmt.Sprint(i) {
				return fmt.Errorf("got %s rows, want %d: %w", rows, i, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	purgeBinaryLogs(t, l, primary)
	purgeBinaryLogs(t, l, other)
	setMaintenance(t, l, primary, late, "off")
	consecutivePolls := 0
	err := waitStatus(ctx, l, late+" consistently reports that it needs a rejoin", []string{primary}, func(st api.Status) error {
		for _, r := range st.Nodes {
			if string(r.Name) != late {
				continue
			}
			if !slices.ContainsFunc(r.Conditions, func(c cluster.Condition) bool {
				return strings.Contains(c.Detail, "baton rejoin "+late)
			}) {
				consecutivePolls = 0
				return fmt.Errorf("the node's conditions are %+v", r.Conditions)
			}
		}
		if consecutivePolls++; consecutivePolls < 20 {
			return fmt.Errorf("the condition was present in only %d consecutive polls", consecutivePolls)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	mustRunBaton(t, l, primary, "rejoin", late, "--yes")
	assertReplicaMatchesPrimary(t, l, primary, late)
	removeOldData(t, l, late)
}

// purgeBinaryLogs purges all current binary logs of a server. It retries because the server keeps a
// log while a replica reads it or the storage engine may need it.
func purgeBinaryLogs(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	ctx := testContext(t)
	name, err := l.Servers.QueryValue(ctx, node, "SELECT @@log_bin_basename")
	if err != nil {
		t.Fatal(err)
	}
	logs, err := filepath.Glob(name + ".*[0-9]")
	if err != nil || len(logs) == 0 {
		t.Fatalf("%s has no binary logs at %s: %v", node, name, err)
	}
	err = lab.WaitUntil(ctx, node+" has purged its binary logs", func(context.Context) error {
		if err := l.Servers.Exec(ctx, node, "FLUSH BINARY LOGS", "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY"); err != nil {
			return err
		}
		if _, err := os.Stat(logs[len(logs)-1]); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s still exists (%w)", logs[len(logs)-1], err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

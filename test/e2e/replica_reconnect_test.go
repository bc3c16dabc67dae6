//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestUnmanagedSemiSyncReplica_ReconnectingNodeIsNotCounted reconnects the only replica of an idle
// MySQL primary, which then counts the old connection for up to a second.
func TestUnmanagedSemiSyncReplica_ReconnectingNodeIsNotCounted(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true, Witness: true})
	for range 3 {
		waitSteady(t, l)
		primary := currentPrimary(t, l)
		noError(t, l.Servers.Exec(testContext(t), replicaNames(l, primary)[0], "STOP REPLICA IO_THREAD", "START REPLICA IO_THREAD"))
		noError(t, waitForAgentPolls(testContext(t), l, 2))
		waitSteady(t, l)
		mustRunBaton(t, l, primary, "switchover")
	}
	waitSteady(t, l)
	for _, report := range []string{"outside the cluster", "replicas acknowledge, but"} {
		if n := countLogOccurrences(t, l, report, l.DataNodes()...); n > 0 {
			t.Errorf("the agents reported %q %d times", report, n)
		}
	}
}

// TestUnmanagedSemiSyncReplica_NodeWithoutAgentHasRemedy elects the primary again while the replica's
// agent is stopped. The replica's server then acknowledges outside the ack set.
func TestUnmanagedSemiSyncReplica_NodeWithoutAgentHasRemedy(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, Defaults: true, Witness: true})
	ctx, primary := testContext(t), currentPrimary(t, l)
	replica := replicaNames(l, primary)[0]
	noError(t, l.Agents.Stop(ctx, "w1"))
	noError(t, l.Agents.Stop(ctx, replica))
	waitForQueryResult(t, l, primary, "SELECT @@read_only", "1")
	// An earlier election would keep the replica in the ack set.
	noError(t, waitStatus(ctx, l, "the replica's agent counts as unreachable", []string{primary}, func(st api.Status) error {
		for _, n := range st.Nodes {
			if string(n.Name) == replica && n.RuntimeRole == api.RoleUnreachable {
				return nil
			}
		}
		return fmt.Errorf("the state is %s", st.Headline())
	}))
	noError(t, l.Agents.Start(ctx, "w1"))
	requireCondition(t, l, primary, cluster.SemiSyncUnexpectedReplica, "If the agent of a node is stopped, start it")

	noError(t, l.Agents.Start(ctx, replica))
	requireNoCondition(t, l, primary, cluster.SemiSyncUnexpectedReplica)
	waitSteady(t, l)
}

// TestErrantTransactions_AreFoundAfterPrimaryWasRepaired lets a diverged MariaDB server return to a
// primary whose binary log Baton has reset: first before the divergence, and then after it.
func TestErrantTransactions_AreFoundAfterPrimaryWasRepaired(t *testing.T) {
	t.Parallel()
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	for _, repair := range []string{"rewind", "reclone"} {
		t.Run(repair, func(t *testing.T) {
			t.Parallel()
			l := startLab(t, lab.Options{})
			waitSteady(t, l)
			old := currentPrimary(t, l)
			repaired, other := replicaNames(l, old)[0], replicaNames(l, old)[1]
			execOn(t, l, old, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(10))")
			waitSteady(t, l)
			if repair == "rewind" {
				execOn(t, l, repaired, "INSERT INTO app.kept VALUES (8, 'errant')")
				waitForLostReport(t, l, repaired, 1)
				mustRunBaton(t, l, old, "rejoin", repaired, "--rewind", "--yes")
				waitSteady(t, l)
			}
			mustRunBaton(t, l, old, "switchover", "--to", other)
			waitSteady(t, l)

			noError(t, l.Agents.Stop(testContext(t), old))
			noError(t, l.Servers.Exec(testContext(t), old, "STOP SLAVE", "INSERT INTO app.kept VALUES (9, 'errant')"))
			waitUntilOutOfAckSet(t, l, other, old)
			execOn(t, l, other, "INSERT INTO app.kept VALUES (1, 'one')")
			execOn(t, l, other, "INSERT INTO app.kept VALUES (2, 'two')")
			if repair == "reclone" {
				mustRunBaton(t, l, other, "rejoin", repaired, "--reclone", "--force", "--yes")
			}
			noError(t, waitForSwitchoverCandidate(testContext(t), l, other, repaired))
			mustRunBaton(t, l, other, "switchover", "--to", repaired)

			noError(t, l.Agents.Start(testContext(t), old))
			if lost := waitForLostReport(t, l, old, 1); lost.Rows != 1 {
				t.Errorf("the report has %d rows, want 1: %s", lost.Rows, lost.GTIDs)
			}
			mustRunBaton(t, l, repaired, "rejoin", old, "--"+repair, "--yes")
			waitSteady(t, l)
			assertRowsOnAllServers(t, l, "app.kept", "1 one,2 two")
		})
	}
}

// TestReplication_Error1236IsOneLastingCondition damages the part of the primary's binary log that a
// replica still needs.
func TestReplication_Error1236IsOneLastingCondition(t *testing.T) {
	t.Parallel()
	skipUnlessRecloneAvailable(t, flavor.MySQL)
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true})
	waitSteady(t, l)
	primary := currentPrimary(t, l)
	donor, node := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	noError(t, l.Agents.Stop(testContext(t), node))
	execOn(t, l, node, "STOP REPLICA")
	execOn(t, l, primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(10))")
	logs, err := filepath.Glob(filepath.Join(dataDirOf(l, primary), "mysql-bin.0*"))
	noError(t, err)
	damaged := logs[len(logs)-1]
	info, err := os.Stat(damaged)
	noError(t, err)
	noError(t, l.Servers.Exec(testContext(t), primary, "FLUSH BINARY LOGS", "INSERT INTO app.kept VALUES (1, 'one')"))
	awaitValue(t, l, donor, "SELECT v FROM app.kept", "one")
	noError(t, os.Truncate(damaged, info.Size()-10))
	noError(t, l.Agents.Start(testContext(t), node))

	requireCondition(t, l, node, cluster.ReplicaBroken, "error 1236", "baton rejoin "+node+" --reclone")
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, "baton rejoin proposes a reclone", func(context.Context) error {
		out, err := runBaton(t, l, primary, "rejoin", node, "--dry-run", "-o", "json")
		if !strings.Contains(out, "error 1236") {
			return errors.Join(err, fmt.Errorf("the plan is %s", out))
		}
		return nil
	}))
	if n := countLogOccurrences(t, l, string(cluster.ReplicaBroken), node); n != 1 {
		t.Errorf("the condition was raised or cleared %d times, want once", n)
	}
	mustRunBaton(t, l, primary, "rejoin", node, "--yes")
	requireNoCondition(t, l, node, cluster.ReplicaBroken)
	assertReplicaMatchesPrimary(t, l, primary, node)
}

// TestReplication_ApplierErrorIsOneLastingCondition lets the agent retry a transaction that fails on a
// duplicate key. Each attempt clears the server's error.
func TestReplication_ApplierErrorIsOneLastingCondition(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	node := replicaNames(l, primary)[0]
	noError(t, l.WaitForAutomaticVerification(ctx)) // it would report the unlogged row
	execOn(t, l, primary, "CREATE TABLE app.conflict (id INT PRIMARY KEY)")
	waitForQueryResult(t, l, node, "SELECT COUNT(*) FROM app.conflict", "0")
	noError(t, l.Servers.Exec(ctx, node, "SET STATEMENT sql_log_bin = 0 FOR INSERT INTO app.conflict VALUES (30000)"))
	start := len(readAgentLog(t, l, node))
	execOn(t, l, primary, "INSERT INTO app.conflict SELECT seq FROM app.seq_1_to_30000")
	waitForBatonOutput(t, l, primary, []string{"status"}, "1062", "baton rejoin "+node+" --reclone")
	noError(t, lab.WaitUntil(ctx, "the agent has tried eight times", func(context.Context) error {
		execOn(t, l, node, "STOP SLAVE IO_THREAD") // the agent retries only to restart the receiver
		log := readAgentLog(t, l, node)[start:]
		if _, after, _ := strings.Cut(log, "1062"); strings.Contains(after, "what=replication-broken\n") {
			t.Fatalf("the condition was cleared:\n%s", log)
		}
		if strings.Count(log, `msg="step started"`) < 8 {
			return errors.New(log)
		}
		return nil
	}))
	noError(t, l.Servers.Exec(ctx, node, "SET STATEMENT sql_log_bin = 0 FOR DELETE FROM app.conflict WHERE id = 30000", "START SLAVE"))
	waitSteady(t, l)
	execOn(t, l, primary, "DROP TABLE app.conflict")
	waitSteady(t, l)
	noError(t, l.WaitForAutomaticVerification(ctx)) // until then, the next test would find that the node may lack changes
}

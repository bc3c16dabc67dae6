//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/test/lab"
)

func TestCluster_HandlesReplicationChannelFromExternalSource(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			testExternalSourceChannel(t, startLab(t, lab.Options{Flavor: flavorName}))
		})
	}
}

// testExternalSourceChannel makes the primary replicate from a server outside the cluster, first
// over a named channel and then over the default channel.
func testExternalSourceChannel(t *testing.T, l *lab.Lab) {
	ctx := testContext(t)
	noError(t, l.WaitSteady(ctx))
	source := startExternalServer(t, l)
	source.exec(t, createReplicationAccountSQL...)
	source.exec(t, "CREATE DATABASE legacy", "CREATE TABLE legacy.t (id INT PRIMARY KEY)")
	rows := 0
	feed := func(nodes ...string) {
		t.Helper()
		rows++
		source.exec(t, fmt.Sprintf("INSERT INTO legacy.t VALUES (%d)", rows))
		for _, n := range nodes {
			waitForQueryResult(t, l, n, "SELECT COUNT(*) FROM legacy.t", fmt.Sprint(rows))
		}
	}
	// failover ends the primary's epoch without restarting its server, because a restart would stop
	// the channel.
	failover := func(old string) string {
		t.Helper()
		noError(t, l.Agents.Stop(ctx, old))
		primary := waitForNewPrimary(t, l, old)
		noError(t, l.Agents.Start(ctx, old))
		return primary
	}
	named, unnamed := cluster.Channel{Name: "legacy"}, cluster.Channel{}

	first := currentPrimary(t, l)
	noError(t, l.Servers.Exec(ctx, first, changeSourceStatements(l.Flavor, named.Name, source.host)...))
	feed(l.DataNodes()...)

	// Baton still maintains the ack set while the channel is running.
	replica := replicaNames(l, first)[0]
	mustInjectFault(t, l, "agent-kill", replica)
	waitUntilOutOfAckSet(t, l, first, replica)
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	noError(t, l.WaitSteady(ctx))

	for _, args := range [][]string{{"switchover", "--dry-run"}, {"switchover", "--to", replica}} {
		assertCommandRejected(t, l, first, named.StopStatement(l.Flavor), args...)
	}

	// A stopped copy of the channel on a replica must survive the replica's promotion or change of
	// source.
	for _, n := range replicaNames(l, first) {
		noError(t, l.Servers.Exec(ctx, n, changeSourceStatements(l.Flavor, named.Name, source.host)[0]))
	}
	second := failover(first)
	requireCondition(t, l, second, cluster.ChannelNotOnPrimary, `"legacy"`, source.host, "is on "+first)
	requireCondition(t, l, first, cluster.ChannelOnReplica, named.StopStatement(l.Flavor))
	noError(t, l.Servers.Exec(ctx, first, named.StopStatement(l.Flavor)))
	noError(t, l.WaitSteady(ctx))
	for _, n := range l.DataNodes() {
		if got := listReplicationChannels(t, l, n)[named.Name]; got != source.host+" No" {
			t.Errorf("the channel on %s is %q, want it stopped and otherwise unchanged", n, got)
		}
	}
	noError(t, l.Servers.Exec(ctx, second, changeSourceStatements(l.Flavor, named.Name, source.host)[1]))
	feed(l.DataNodes()...)
	requireNoCondition(t, l, second, cluster.ChannelNotOnPrimary)

	for _, n := range l.DataNodes() {
		noError(t, l.Servers.Exec(ctx, n, named.StopStatement(l.Flavor), named.ResetStatement(l.Flavor)))
	}
	noError(t, l.Servers.Exec(ctx, second, changeSourceStatements(l.Flavor, "", source.host)...))
	feed(l.DataNodes()...)
	noError(t, waitForAgentPolls(ctx, l, 2))
	assertCommandRejected(t, l, second, "the default replication channel from "+source.host, "switchover", "--dry-run")
	third := failover(second)
	requireCondition(t, l, third, cluster.ChannelNotOnPrimary, "default replication channel", source.host)
	requireCondition(t, l, second, cluster.ChannelOnReplica, unnamed.ResetStatement(l.Flavor))
	if got := listReplicationChannels(t, l, second)[""]; got != source.host+" Yes" {
		t.Errorf("the default channel of the old primary is %q, want it unchanged", got)
	}
	noError(t, l.Servers.Exec(ctx, second, strings.Split(unnamed.StatementsToAllowReplicaRole(l.Flavor), "; ")...))
	noError(t, l.WaitSteady(ctx))
	requireNoCondition(t, l, third, cluster.ChannelNotOnPrimary)
}

// listReplicationChannels returns the source host and the receiver state of each replication
// channel, keyed by channel name.
func listReplicationChannels(t *testing.T, l *lab.Lab, node string) map[string]string {
	t.Helper()
	channels := map[string]string{}
	for _, r := range showReplicaStatus(t, l, node) {
		channels[r["Connection_name"]+r["Channel_Name"]] = r["Master_Host"] + r["Source_Host"] + " " + r["Slave_IO_Running"] + r["Replica_IO_Running"]
	}
	return channels
}

func showReplicaStatus(t *testing.T, l *lab.Lab, node string) []map[string]string {
	t.Helper()
	db := l.Servers.OpenWithTimeout(node, shortStatementTimeout)
	defer db.Close()
	query := "SHOW ALL SLAVES STATUS"
	if l.Flavor == flavor.MySQL {
		query = flavor.TranslatorForVersion(l.Version).Translate("SHOW REPLICA STATUS")
	}
	result, err := db.QueryContext(testContext(t), query)
	noError(t, err)
	defer result.Close()
	rows, err := sqlbase.ScanRows(result)
	noError(t, err)
	return rows
}

// testReplicaReturnsToGTIDs creates the state that an interrupted ack resend leaves on MariaDB.
func testReplicaReturnsToGTIDs(t *testing.T, l *lab.Lab) {
	if l.Flavor != flavor.MariaDB {
		t.Skip("MySQL reports the received GTIDs with file positions too")
	}
	node := replicaNames(l, currentPrimary(t, l))[0]
	pauseForManualChanges(t, l)
	execOn(t, l, node, "STOP SLAVE", "CHANGE MASTER TO MASTER_USE_GTID = no", "START SLAVE")
	retryBatonUntilSuccess(t, l, node, "resume")
	noError(t, lab.WaitUntil(oneMinuteContext(t), node+" uses GTIDs", func(context.Context) error {
		if mode := waitForReplicationThreads(t, l, node)["Using_Gtid"]; mode != "Slave_Pos" {
			return fmt.Errorf("the mode is %s", mode)
		}
		return nil
	}))
	waitSteady(t, l)
}

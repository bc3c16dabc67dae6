package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/test/lab"
)

func TestOutsideChannel(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			outsideChannel(t, up(t, lab.Options{Flavor: flavor}))
		})
	}
}

// outsideChannel feeds the primary from a server outside the cluster: over a named channel, then
// over the default one.
func outsideChannel(t *testing.T, l *lab.Lab) {
	ctx := inTime(t)
	noError(t, l.WaitSteady(ctx))
	source := startOutsideServer(t, l)
	source.exec(t, replicationAccount...)
	source.exec(t, "CREATE DATABASE legacy", "CREATE TABLE legacy.t (id INT PRIMARY KEY)")
	rows := 0
	feed := func(nodes ...string) {
		t.Helper()
		rows++
		source.exec(t, fmt.Sprintf("INSERT INTO legacy.t VALUES (%d)", rows))
		for _, n := range nodes {
			waitValue(t, l, n, "SELECT COUNT(*) FROM legacy.t", fmt.Sprint(rows))
		}
	}
	// failover ends the primary's epoch without a restart of its server, which would stop the channel.
	failover := func(old string) string {
		t.Helper()
		noError(t, l.Agents.Stop(ctx, old))
		primary := anotherServes(t, l, old)
		noError(t, l.Agents.Start(ctx, old))
		return primary
	}
	named, unnamed := cluster.Channel{Name: "legacy"}, cluster.Channel{}

	first := primaryOf(t, l)
	noError(t, l.Servers.Do(ctx, first, changeSource(l.Flavor, named.Name, source.host)...))
	feed(l.DataNodes()...)

	// The ack set is maintained.
	replica := replicas(l, first)[0]
	inject(t, l, "agent-kill", replica)
	leavesAckSet(t, l, first, replica)
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	noError(t, l.WaitSteady(ctx))

	for _, args := range [][]string{{"switchover", "--dry-run"}, {"switchover", "--to", replica}} {
		refused(t, l, first, named.StopStatement(l.Flavor), args...)
	}

	// A stopped copy of the channel on the replicas survives their promotion or change of source.
	for _, n := range replicas(l, first) {
		noError(t, l.Servers.Do(ctx, n, changeSource(l.Flavor, named.Name, source.host)[0]))
	}
	second := failover(first)
	requireCondition(t, l, second, cluster.ChannelLeftBehind, `"legacy"`, source.host, "is on "+first)
	requireCondition(t, l, first, cluster.ChannelOnReplica, named.StopStatement(l.Flavor))
	noError(t, l.Servers.Do(ctx, first, named.StopStatement(l.Flavor)))
	noError(t, l.WaitSteady(ctx))
	for _, n := range l.DataNodes() {
		if got := channelsOf(t, l, n)[named.Name]; got != source.host+" No" {
			t.Errorf("the channel on %s is %q, want it stopped and otherwise unchanged", n, got)
		}
	}
	noError(t, l.Servers.Do(ctx, second, changeSource(l.Flavor, named.Name, source.host)[1]))
	feed(l.DataNodes()...)
	requireNoCondition(t, l, second, cluster.ChannelLeftBehind)

	for _, n := range l.DataNodes() {
		noError(t, l.Servers.Do(ctx, n, named.StopStatement(l.Flavor), named.ResetStatement(l.Flavor)))
	}
	noError(t, l.Servers.Do(ctx, second, changeSource(l.Flavor, "", source.host)...))
	feed(l.DataNodes()...)
	noError(t, letAgentsLook(ctx, l, 2))
	refused(t, l, second, "the default replication channel from "+source.host, "switchover", "--dry-run")
	third := failover(second)
	requireCondition(t, l, third, cluster.ChannelLeftBehind, "default replication channel", source.host)
	requireCondition(t, l, second, cluster.ChannelOnReplica, unnamed.ResetStatement(l.Flavor))
	if got := channelsOf(t, l, second)[""]; got != source.host+" Yes" {
		t.Errorf("the default channel of the old primary is %q, want it unchanged", got)
	}
	noError(t, l.Servers.Do(ctx, second, strings.Split(unnamed.UnblockStatements(l.Flavor), "; ")...))
	noError(t, l.WaitSteady(ctx))
	requireNoCondition(t, l, third, cluster.ChannelLeftBehind)
}

// channelsOf returns the source host and the receiver's state of each channel, by name.
func channelsOf(t *testing.T, l *lab.Lab, node string) map[string]string {
	t.Helper()
	db := l.Servers.Login(node, soonDone)
	defer db.Close()
	query := "SHOW ALL SLAVES STATUS"
	if l.Flavor == config.MySQL {
		query = "SHOW REPLICA STATUS"
	}
	result, err := db.QueryContext(inTime(t), query)
	noError(t, err)
	defer result.Close()
	rows, err := sqlbase.ScanRows(result)
	noError(t, err)
	channels := map[string]string{}
	for _, r := range rows {
		channels[r["Connection_name"]+r["Channel_Name"]] = r["Master_Host"] + r["Source_Host"] + " " + r["Slave_IO_Running"] + r["Replica_IO_Running"]
	}
	return channels
}

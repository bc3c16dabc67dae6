//go:build lab

package e2e_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// Baton's own sessions override transaction_read_only, so only a new client connection shows it.
func TestFailover_ClearsTransactionReadOnlyOnMySQL(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Witness: true, Defaults: true})
	requireNewSessionCanWrite := func(database string) {
		waitForCondition(t, "a new session can write", func(ctx context.Context) error {
			return l.Servers.Exec(ctx, "db2", "CREATE DATABASE IF NOT EXISTS "+database)
		})
	}
	execOn(t, l, "db2", "SET GLOBAL transaction_read_only = ON")
	mustInjectFault(t, l, "crash", "db1")
	waitUntilPrimary(t, l, "db2")
	requireNewSessionCanWrite("after_failover")
	execOn(t, l, "db2", "SET GLOBAL transaction_read_only = ON")
	requireNewSessionCanWrite("after_change")
}

func TestUnreachableWinner_SwitchesBackOnMySQL(t *testing.T) {
	t.Parallel()
	l := startLabWithUnfitReplica(t)
	clients := startClients(t, l, load.Options{})
	defer clients.Stop()

	mustInjectFault(t, l, "crash", "db1")
	waitUntilPrimary(t, l, "db2")
	waitUntilPrimary(t, l, "db1")
	requireClientsCanWrite(t, clients)
}

// In the partition, db1 logs commits that no replica acknowledges. It needs a rewind before it can
// take over again.
func TestUnreachableWinner_SwitchesBackAfterRewindOnMySQL(t *testing.T) {
	t.Parallel()
	l := startLabWithUnfitReplica(t)
	clients := startClients(t, l, load.Options{})
	defer clients.Stop()
	requireClientsCanWrite(t, clients)

	mustInjectFault(t, l, "partition-nodes", "db1")
	waitForBatonOutput(t, l, "w1", []string{"status"}, "no automatic switchover")
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
	waitForBatonOutput(t, l, "db1", []string{"lost"}, "in 1 table")
	waitUntilPrimary(t, l, "db1")
	requireClientsCanWrite(t, clients)
}

// startLabWithUnfitReplica starts a MySQL pair whose replica db2 does not listen on the VIPs.
func startLabWithUnfitReplica(t *testing.T) *lab.Lab {
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Witness: true, Defaults: true})
	file := filepath.Join(l.HostDir("db2"), "my.cnf")
	text, err := os.ReadFile(file)
	noError(t, err)
	noError(t, os.WriteFile(file, append(text, "bind_address="+l.HostAddress("db2")+"\n"...), 0o640))
	noError(t, l.Servers.Stop(testContext(t), "db2"))
	noError(t, l.Servers.Start(testContext(t), "db2"))
	waitForConditionDetail(t, l, "db2", cluster.UnfitAsPrimary, "listens only on")
	waitForBatonOutput(t, l, "w1", []string{"status"}, "acknowledged by 1 of db2")
	waitForBatonOutput(t, l, "w1", []string{"status"}, "through the VIP")
	return l
}

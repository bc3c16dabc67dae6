//go:build lab

package e2e_test

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// startMySQLLab starts a lab with a version of MySQL that scripts/setup.sh has unpacked.
func startMySQLLab(t *testing.T, series string, o lab.Options) *lab.Lab {
	t.Helper()
	t.Setenv(serverbin.MySQLEnvVar, unpackedServer(t, "mysql-"+series+"/bin/mysqld"))
	o.Flavor = flavor.MySQL
	return startLab(t, o)
}

// TestMySQL57_AdoptedClusterFailsOver adopts a running cluster and kills its primary. The extended
// run adds the other main faults and a switchover.
func TestMySQL57_AdoptedClusterFailsOver(t *testing.T) {
	l := startMySQLLab(t, "5.7", lab.Options{Adopt: true})
	getLab := func(*testing.T) *lab.Lab { return l }
	replica := replicaNames(l, currentPrimary(t, l))[0]
	assertCommandRejected(t, l, replica, "MySQL 5.7 cannot be cloned: restore", "rejoin", replica, "--reclone", "--yes")
	testPrimaryFaults(t, []string{"crash"}, getLab)
	if isExtendedRun() {
		testPrimaryFaults(t, []string{"power", "freeze", "agent-kill", "partition"}, getLab)
		testSwitchoverUnderLoad(t, getLab)
	}
}

// TestMySQL57_RestoredPrimaryRecoversOwnTransactions restores a former primary from a backup that
// is older than its own writes, and promotes it again.
func TestMySQL57_RestoredPrimaryRecoversOwnTransactions(t *testing.T) {
	l := startMySQLLab(t, "5.7", lab.Options{})
	ctx, old := testContext(t), currentPrimary(t, l)
	id := mustQueryValue(t, l, old, "SELECT @@server_id")
	v, err := l.Load.RunAndEvaluate(ctx, load.Options{}, time.Second, time.Second)
	noError(t, err)
	assertSafetyGuarantees(t, v)
	primary := replicaNames(l, old)[0]
	switchTo := func(node string) {
		mustRunBaton(t, l, node, "switchover", "--to", node)
		waitSteady(t, l)
	}
	switchTo(primary)

	noError(t, l.DataDirs.RestoreInitialData(ctx, old))
	assertReplicaMatchesPrimary(t, l, primary, old)
	switchTo(old)
	if got := mustQueryValue(t, l, old, "SELECT @@server_id"); got != id {
		t.Errorf("the promoted server has server_id %s, want the configured %s", got, id)
	}
}

// TestMySQL57_UpgradesUnderLoad upgrades a cluster to MySQL 8.0 in place.
func TestMySQL57_UpgradesUnderLoad(t *testing.T) {
	newer := unpackedServer(t, "mysql-8.0/bin/mysqld")
	l := startMySQLLab(t, "5.7", lab.Options{})
	testServerUpgrade(t, l, newer, "5.7", "8.0")
}

// TestOldSemiSyncPlugins_MixedClusterFailsOver moves the primary role between servers with the old
// and the new plugins.
func TestOldSemiSyncPlugins_MixedClusterFailsOver(t *testing.T) {
	l := startMySQLLab(t, "8.0", lab.Options{Adopt: true, OldPlugins: []string{"db1", "db3"}})
	getLab := func(*testing.T) *lab.Lab { return l }
	if on := mustQueryValue(t, l, "db1", "SELECT @@rpl_semi_sync_master_enabled"); on != "1" {
		t.Fatalf("rpl_semi_sync_master_enabled is %s on the primary", on)
	}
	testPrimaryFaults(t, []string{"crash", "partition"}, getLab)
	testSwitchoverUnderLoad(t, getLab)
}

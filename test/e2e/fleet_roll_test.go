//go:build lab

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/internal/fleet/operation"
	"github.com/baton-db/baton/test/lab"
)

// unpackedServer returns a server that scripts/setup.sh has unpacked, or skips the test.
func unpackedServer(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", ".cache", path))
	noError(t, err)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("NOT TESTED: %v (scripts/setup.sh test-system unpacks it)", err)
	}
	return path
}

// TestFleetRoll_UpgradesMySQLUnderLoad upgrades a cluster from MySQL 8.0 to 8.4 in place. The new
// server upgrades the data directory when it starts.
func TestFleetRoll_UpgradesMySQLUnderLoad(t *testing.T) {
	newer := unpackedServer(t, "mysql-8.4/bin/mysqld")
	t.Setenv(serverbin.MySQLEnvVar, unpackedServer(t, "mysql-8.0/bin/mysqld"))
	testServerUpgrade(t, startLab(t, lab.Options{Flavor: flavor.MySQL}), newer, "8.0", "8.4")
}

func testServerUpgrade(t *testing.T, l *lab.Lab, newer, from, to string) {
	f, primary := newLabFleet(t, l), currentPrimary(t, l)
	assertVersions := func(want string) {
		for _, n := range l.DataNodes() {
			if version := mustQueryValue(t, l, n, "SELECT @@version"); !strings.HasPrefix(version, want+".") {
				t.Fatalf("%s has version %s, want %s", n, version, want)
			}
		}
	}
	assertVersions(from)
	command := fmt.Sprintf("echo {node} >> log && %s && echo %s > %s && %s",
		f.serverCommand("stop"), newer, l.Servers.ProgramFile("{node}"), f.serverCommand("start"))
	args := f.waitForPlan(t, "roll", "--until-version", to, "--run", command)
	f.underLoad(t, func() { assertOneSwitchover(t, f.mustRun(t, 0, args...)[l.ClusterName()], primary) })
	assertVersions(to)
	noError(t, l.WaitSteady(testContext(t)))

	f.mustRun(t, 0, args...) // a second run has nothing to do
	if got, want := f.commandLog(t), append(replicaNames(l, primary), primary); !slices.Equal(got, want) {
		t.Errorf("the command ran for %q, want %q", got, want)
	}
}

// TestFleetOperations_WorkOnServiceCluster rolls and evacuates a pair of proxies.
func TestFleetOperations_WorkOnServiceCluster(t *testing.T) {
	t.Parallel()
	l := startServiceLab(t, lab.Options{Service: &lab.ServiceOptions{Program: lab.HAProxy}})
	f, active := newLabFleet(t, l), currentPrimary(t, l)
	assertOneSwitchover(t, f.mustRun(t, 0, f.waitForPlan(t, "roll", "--run", "echo {node} >> log")...)[l.ClusterName()], active)
	if got, want := f.commandLog(t), append(replicaNames(l, active), active); !slices.Equal(got, want) {
		t.Errorf("the command ran for %q, want %q", got, want)
	}

	active = currentPrimary(t, l)
	assertOneSwitchover(t, f.mustRun(t, 0, f.waitForPlan(t, "evacuate", "--host", l.HostAddress(active))...)[l.ClusterName()], active)
	f.waitForMaintenance(t, active)
	if r := f.mustRun(t, 0, f.waitForPlan(t, "return", "--host", l.HostAddress(active))...)[l.ClusterName()]; r.State != operation.StateDone || len(r.Maintenance) > 0 {
		t.Errorf("the node has not returned: %+v", r)
	}
}

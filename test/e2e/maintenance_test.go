//go:build lab

package e2e_test

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestFailover_SkipsNodeInMaintenance crashes the primary while the first candidate is in
// maintenance mode. The other replica must take over without lost writes.
func TestFailover_SkipsNodeInMaintenance(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	rest := replicaNames(l, primary)
	inMaintenance, other := rest[0], rest[1] // among equal replicas the first is promoted
	setMaintenance(t, l, primary, inMaintenance, "on")
	if err := waitForSwitchoverCandidate(ctx, l, primary, other); err != nil {
		t.Fatal(err)
	}

	v := runFaultUnderLoad(t, l, "crash", "")
	if v.Servers[inMaintenance] > 0 || v.Servers[other] == 0 {
		t.Errorf("%s was in maintenance and must not be promoted; writes per server: %v", inMaintenance, v.Servers)
	}
	setMaintenance(t, l, primary, inMaintenance, "off")
	err := waitStatus(ctx, l, inMaintenance+" may be promoted again", []string{other}, func(st api.Status) error {
		if st.Preview == nil {
			return errors.New("the status has no switchover preview yet")
		}
		for _, p := range st.Preview.Switchover.Rejected {
			if p.Node == cluster.NodeName(inMaintenance) && p.Reason == cluster.RejectedMaintenance {
				return fmt.Errorf("%s is still rejected as a candidate: %s", inMaintenance, p.Detail)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

func TestMaintenance_OnlyReplicaAcknowledgesAgainOnMySQL(t *testing.T) {
	t.Parallel()
	testReplicaInMaintenanceAcknowledgesAgain(startIncidentInPair(t, flavor.MySQL))
}

func TestMaintenance_OnlyReplicaAcknowledgesAgainOnMariaDB(t *testing.T) {
	t.Parallel()
	testReplicaInMaintenanceAcknowledgesAgain(startIncidentInPair(t, flavor.MariaDB))
}

func testReplicaInMaintenanceAcknowledgesAgain(c *incident) {
	t, l, agents := c.t, c.lab, startupCase{t: c.t, l: c.lab}
	setMaintenance(t, l, c.primary, c.replica, "on")
	c.waitForTrueStatus(`in-maintenance`)

	t.Log("the operator stops and starts replication")
	execOn(t, l, c.replica, "STOP REPLICA")
	waitUntilOutOfAckSet(t, l, c.primary, c.replica)
	execOn(t, l, c.replica, "START REPLICA")
	awaitFullAckSet(t, l, c.primary)

	t.Log("the primary's agent is down until the lease has expired")
	agents.kill(c.primary)
	c.waitForTrueStatus(`electing`)
	agents.start(c.primary)
	waitUntilPrimary(t, l, c.primary)
	c.waitForTrueStatus(`clients can write to PRIMARY`)
	awaitFullAckSet(t, l, c.primary)
}

func TestMaintenance_PrintedCommandEndsOutageOnMySQL(t *testing.T) {
	t.Parallel()
	testPrimaryIsLostDuringMaintenance(startIncidentInPair(t, flavor.MySQL))
}

func TestMaintenance_PrintedCommandEndsOutageOnMariaDB(t *testing.T) {
	t.Parallel()
	testPrimaryIsLostDuringMaintenance(startIncidentInPair(t, flavor.MariaDB))
}

// The only replica has every write, but its maintenance prevents the failover.
func testPrimaryIsLostDuringMaintenance(c *incident) {
	t, l := c.t, c.lab
	setMaintenance(t, l, c.primary, c.replica, "on")
	c.waitForTrueStatus(`in-maintenance`, `clients can write to PRIMARY`)
	const countWrites = "SELECT COUNT(*) FROM app.writes WHERE run = -1"
	acknowledged := mustQueryValue(t, l, c.primary, countWrites)

	mustInjectFault(t, l, "power", c.primary)
	status := c.waitForTrueStatus(`nobody-to-promote`, `repair +baton maintenance REPLICA off .*if no other node can take over`)
	if strings.Contains(status, "failover --force") {
		t.Errorf("the status offers a forced failover, which promotes no node in maintenance:\n%s", status)
	}
	waitForBatonOutput(t, l, c.asked, []string{"explain", "nobody-to-promote"}, "baton maintenance NODE off")

	setMaintenance(t, l, c.replica, c.replica, "off")
	waitUntilPrimary(t, l, c.replica)
	awaitValue(t, l, c.replica, countWrites, acknowledged)
	c.waitForTrueStatus(`clients can write to REPLICA`)
}

func setMaintenance(t *testing.T, l *lab.Lab, at, node, onOff string) {
	t.Helper()
	args := []string{"maintenance", node, onOff, "--socket", l.ControlSocket(at)}
	if out, err := exec.CommandContext(testContext(t), testEnv.binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("baton %v: %v: %s", args, err, out)
	}
}

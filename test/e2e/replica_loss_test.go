//go:build lab

package e2e_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
)

// TestReplicaLoss_KeepsPrimaryOfPair runs statements with locks while no replica can acknowledge them.
func TestReplicaLoss_KeepsPrimaryOfPair(t *testing.T) {
	t.Parallel()
	runSubtestsInOneLab(t, lab.Options{Flavor: flavor.MySQL, Defaults: true, Servers: 2, Witness: true, Disks: disk.CheckRequirements() == nil},
		labSubtest{"account statement", func(t *testing.T, l *lab.Lab) { testStatementSurvivesReplicaLoss(t, l, "CREATE USER early") }},
		labSubtest{"lock on Baton's schema", func(t *testing.T, l *lab.Lab) {
			testStatementSurvivesReplicaLoss(t, l, "CREATE DATABASE IF NOT EXISTS baton")
		}},
		labSubtest{"all disks stall", testSharedStorageStallKillsNoServer},
		labSubtest{"commits must wait", testReturningReplicaEndsBlockedLogins},
		labSubtest{"receiver stops in a switchover", testSwitchoverSurvivesStoppedReceiver})
}

// requireSamePrimary returns a function that checks that there has been no election and no kill.
func requireSamePrimary(t *testing.T, l *lab.Lab, primary string) (check func()) {
	before, err := l.Agents.Status(testContext(t), primary)
	noError(t, err)
	return func() {
		t.Helper()
		after, err := l.Agents.Status(testContext(t), primary)
		noError(t, err)
		if kills := countLogOccurrences(t, l, logKilled, primary); after.Epoch != before.Epoch || kills != 0 {
			t.Fatalf("got epoch %d and %d kills, want epoch %d and none", after.Epoch, kills, before.Epoch)
		}
	}
}

func healFaults(t *testing.T, l *lab.Lab) {
	t.Helper()
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
}

func testStatementSurvivesReplicaLoss(t *testing.T, l *lab.Lab, statement string) {
	primary := currentPrimary(t, l)
	defer requireSamePrimary(t, l, primary)()
	mustInjectFault(t, l, "partition", replicaNames(l, primary)[0])
	defer healFaults(t, l)
	client := l.Servers.OpenWithTimeout(primary, waitLimit)
	defer client.Close()
	_, err := client.ExecContext(testContext(t), statement)
	noError(t, err)
}

// With durability.alone: wait, the statement must not succeed, and only a failover lets the replica log in.
func testReturningReplicaEndsBlockedLogins(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	replica := replicaNames(l, primary)[0]
	mustRunBaton(t, l, primary, "config", "set", "durability.alone=wait")
	waitSteady(t, l)
	checkSamePrimary := requireSamePrimary(t, l, primary)
	mustInjectFault(t, l, "power", replica)
	result := runInBackground(t, l, primary, "CREATE USER late")
	waitForCondition(t, "the agent reports the blocked logins", func(ctx context.Context) error {
		facts, err := l.Agents.Facts(ctx, primary)
		if server := facts[cluster.NodeName(primary)].Server; err == nil && !server.LoginsBlocked {
			err = fmt.Errorf("the server's state is %+v", server)
		}
		return err
	})
	_, err := waitCondition(testContext(t), l, primary, cluster.CommitsBlocked, true)
	noError(t, err)
	checkSamePrimary()

	healFaults(t, l)
	waitForCondition(t, "the statement has ended", func(context.Context) error {
		if len(result) == 0 {
			return errors.New("the statement still waits")
		}
		return nil
	})
	if <-result == nil {
		t.Error("the statement succeeded without an acknowledgement")
	}
	waitSteady(t, l)
}

func testSharedStorageStallKillsNoServer(t *testing.T, l *lab.Lab) {
	if !l.Disks {
		t.Skipf("NOT TESTED: this machine cannot stall a disk: %v", disk.CheckRequirements())
	}
	primary := currentPrimary(t, l)
	defer requireSamePrimary(t, l, primary)()
	defer waitSteady(t, l)
	defer healFaults(t, l)
	mustInjectFault(t, l, "disk-stall", primary)
	mustInjectFault(t, l, "disk-stall", replicaNames(l, primary)[0])
	noError(t, waitStatus(testContext(t), l, "the status names both disks", []string{primary}, func(st api.Status) error {
		if st.Verdict == nil || !strings.Contains(st.Verdict.Detail, "is stalled too") {
			return fmt.Errorf("the verdict is %+v", st.Verdict)
		}
		return nil
	}))
}

// Commits that wait for an acknowledgement keep their threads, so the agent's statements queue behind those of the clients.
func TestReplicaLoss_KeepsPrimaryWithThreadPool(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Defaults: true, Servers: 2, Witness: true, Settings: []string{"thread_handling=pool-of-threads", "thread_pool_size=2"}})
	waitSteady(t, l)
	primary := currentPrimary(t, l)
	execOn(t, l, primary, "CREATE TABLE app.pooled (id SERIAL)")
	defer requireSamePrimary(t, l, primary)()
	clients := make([]*sql.DB, 100)
	for i := range clients {
		clients[i] = l.Servers.OpenWithTimeout(primary, waitLimit)
		defer clients[i].Close()
		clients[i].SetMaxIdleConns(1)
		noError(t, clients[i].PingContext(testContext(t)))
	}
	mustInjectFault(t, l, "partition", replicaNames(l, primary)[0])
	var commits errgroup.Group
	for _, client := range clients {
		commits.Go(func() error {
			_, err := client.ExecContext(testContext(t), "INSERT INTO app.pooled VALUES ()")
			return err
		})
	}
	noError(t, commits.Wait())
}

func TestSwitchover_SurvivesStoppedReceiver(t *testing.T) {
	testSwitchoverSurvivesStoppedReceiver(t, useSharedLab(t, flavor.MariaDB))
}

// testSwitchoverSurvivesStoppedReceiver stops the candidate's receiver while a switchover waits for an open
// transaction. The switchover can then complete only if the agent starts the receiver again.
func testSwitchoverSurvivesStoppedReceiver(t *testing.T, l *lab.Lab) {
	waitSteady(t, l)
	ctx, primary := testContext(t), currentPrimary(t, l)
	candidate := replicaNames(l, primary)[0]
	execOn(t, l, primary, "CREATE TABLE app.drained (id INT PRIMARY KEY)")
	retryBatonUntilSuccess(t, l, primary, "switchover", "--to", candidate, "--dry-run")
	pool := l.Servers.OpenWithTimeout(primary, waitLimit)
	defer pool.Close()
	tx, err := pool.BeginTx(ctx, nil)
	noError(t, err)
	_, err = tx.ExecContext(ctx, "INSERT INTO app.drained VALUES (1)")
	noError(t, err)

	mustRunBaton(t, l, primary, "switchover", "--to", candidate, "--wait=false")
	noError(t, waitStatus(ctx, l, "the switchover has begun", []string{candidate}, func(st api.Status) error {
		if st.Phase != cluster.PhaseHandoff {
			return fmt.Errorf("the phase is %s", st.Phase)
		}
		return nil
	}))
	noError(t, l.Servers.Exec(ctx, candidate, "STOP REPLICA IO_THREAD"))
	noError(t, tx.Commit())
	waitUntilPrimary(t, l, candidate)
	waitSteady(t, l)
	awaitValue(t, l, candidate, "SELECT COUNT(*) FROM app.drained", "1")
}

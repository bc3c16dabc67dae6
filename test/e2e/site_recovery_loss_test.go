//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/test/lab"
)

// interruptRecovery recovers without site a, and kills the survivor's agent at a failpoint.
func interruptRecovery(t *testing.T, l *lab.Lab, survivor, point string) {
	t.Helper()
	noError(t, os.WriteFile(l.FailpointFile(survivor), []byte(point), 0o600))
	if out, err := runBaton(t, l, survivor, "recover", "--lost-site", "a", "--confirm", "a", "--timeout", "1s"); err == nil {
		t.Fatalf("the recovery was not interrupted:\n%s", out)
	}
	waitForAgentCrash(t, l, survivor)
}

// requireRecoverySuspends starts the survivor's agent, and checks that it waits for the operator.
func requireRecoverySuspends(t *testing.T, l *lab.Lab, survivor string) {
	t.Helper()
	noError(t, l.Agents.Start(testContext(t), survivor))
	var p api.Recovery
	waitForCondition(t, "the resumed recovery has stopped running", func(context.Context) error {
		if p = waitForRecoveryPlan(t, l, survivor, "--lost-site", "a"); p.State == api.RecoveryRunning {
			return fmt.Errorf("it waits for: %s", p.WaitingFor)
		}
		return nil
	})
	if p.State != api.RecoverySuspended {
		t.Fatalf("although the lost nodes respond, the recovery is %+v", p)
	}
	requireBatonFails(t, l, survivor, 3, "baton recover --cancel", "recover", "--lost-site", "a", "--confirm", "a")
	if _, err := runBaton(t, l, survivor, "status"); err == nil || !strings.Contains(err.Error(), "--continue") {
		t.Errorf("baton status does not name the choices: %v", err)
	}
}

// TestRecover_FilteredAndOutdatedSurvivorReplacesNoData plans a recovery onto a filtered replica,
// and interrupts it after the election. The lost site serves again before the survivor returns.
func TestRecover_FilteredAndOutdatedSurvivorReplacesNoData(t *testing.T) {
	t.Parallel()
	o := lab.TwoSites()
	o.Flavor = flavor.MySQL
	l, ctx := startRecoveryLab(t, o), testContext(t)
	execOn(t, l, "db1", "CREATE DATABASE extra", "CREATE TABLE extra.orders (id INT PRIMARY KEY)", "CREATE TABLE extra.filtered (id INT PRIMARY KEY)")
	waitForQueryResult(t, l, "db2", "SELECT COUNT(*) FROM extra.filtered", "0")
	waitForQueryResult(t, l, "db3", "SELECT COUNT(*) FROM extra.filtered", "0")
	execOn(t, l, "db3", "STOP REPLICA SQL_THREAD", "CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (extra.filtered)", "START REPLICA SQL_THREAD")
	waitForBatonOutput(t, l, "db3", []string{"status"}, "extra.filtered")
	waitForOnlyAckMember(t, l, "db3")
	execOn(t, l, "db1", "INSERT INTO extra.filtered VALUES (1)")
	mustInjectFault(t, l, "site", "a")
	data := waitForRecoveryPlan(t, l, "db3", "--lost-site", "a").Data
	if data.HasAcknowledgedWrites || !strings.Contains(strings.Join(data.Findings, "\n"), "filter") {
		t.Errorf("db3 lacks an acknowledged row because of its filter, but the plan says %+v", data)
	}

	interruptRecovery(t, l, "db3", "before "+string(reconcile.StepGateLease))
	healSiteFault(t, l, "site", "a")
	waitForNoFailoverReason(t, l, []string{"db1", "db2"}, cluster.AwaitingOtherSite)
	for _, n := range []string{"db1", "db2"} {
		waitForQueryResult(t, l, n, "SELECT COUNT(*) FROM extra.orders", "0")
	}
	mustRunBaton(t, l, "db1", "failover", "--force", "--yes")
	st, err := l.Agents.Status(ctx, "db1")
	noError(t, err)
	primary := string(st.Primary)
	execOn(t, l, primary, "INSERT INTO extra.orders VALUES (1)")

	requireRecoverySuspends(t, l, "db3")
	if writable := l.Servers.WritableNodes(ctx); !slices.Equal(writable, []string{primary}) {
		t.Fatalf("%v are writable, want only %s", writable, primary)
	}
	crashRecoveryAt(t, l, "db3", "store restored")
	mustRunBaton(t, l, "db3", "recover", "--cancel")
	waitForAgentCrash(t, l, "db3")
	noError(t, l.Agents.Start(ctx, "db3"))
	waitForQueryResult(t, l, "db3", "SELECT COUNT(*) FROM extra.orders", "1")
	waitForBatonOutput(t, l, "db3", []string{"actions"}, "cancel the recovery without db1, db2")
	requireBatonFails(t, l, "db3", 3, "no unfinished recovery", "recover", "--cancel")
}

// TestRecover_SuspendedRecoveryContinuesOnAllSurvivors interrupts a recovery before the second
// survivor has heard of it.
func TestRecover_SuspendedRecoveryContinuesOnAllSurvivors(t *testing.T) {
	t.Parallel()
	l := startRecoveryLab(t, lab.Options{Witnesses: 2, Sites: []string{"a", "b", "a", "b"}, Service: &lab.ServiceOptions{Program: lab.HAProxy}})
	mustInjectFault(t, l, "site", "a")
	waitForRecoveryPlan(t, l, "lb2", "--lost-site", "a")
	interruptRecovery(t, l, "lb2", "recovery settings saved")
	healSiteFault(t, l, "site", "a")
	requireRecoverySuspends(t, l, "lb2")

	requireBatonFails(t, l, "lb2", 2, "add --confirm a", "recover", "--lost-site", "a", "--continue")
	var done api.Recovery
	noError(t, json.Unmarshal([]byte(mustRunBaton(t, l, "lb2", "recover", "--lost-site", "a", "--continue", "--confirm", "a", "--timeout", "1m", "-o", "json")), &done))
	if done.State != api.RecoveryDone || done.Primary != "lb2" {
		t.Errorf("the recovery ended with %+v", done)
	}
	waitUntilSuperseded(t, l, "lb1", "w1")
	requireBatonFails(t, l, "lb2", 3, "no unfinished recovery", "recover", "--cancel")
}

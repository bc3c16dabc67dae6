//go:build lab

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

func TestVerify_ComparesDataThroughAgents(t *testing.T) {
	t.Parallel()
	for _, name := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(name, func(t *testing.T) {
			skipUnlessRecloneAvailable(t, name)
			checks := []labSubtest{
				{"equal under load", testVerifyIsEqualUnderLoad},
				{"missing privilege", testVerifyNamesMissingPrivilege},
				{"removed filter", testRemovedFilterStartsComparison},
				{"resume", testVerifyResumesAfterInterruptAndRestart},
				{"difference and failover", testDifferenceOutlastsRestartAndFailover}}
			if name == flavor.MariaDB { // these do not depend on the flavor, or need a rewind
				checks = append(checks, labSubtest{"rewind, reclone and schedule", testVerifyRunsAutomatically})
			}
			runSubtestsInOneLab(t, lab.Options{Flavor: name, Defaults: true}, checks...)
		})
	}
}

// verifyCommand is a running `baton verify`.
type verifyCommand struct {
	*exec.Cmd
	stdout, stderr bytes.Buffer
}

func startVerify(t *testing.T, l *lab.Lab, node string, args ...string) *verifyCommand {
	t.Helper()
	c := &verifyCommand{Cmd: exec.CommandContext(testContext(t), testEnv.binary, append([]string{"verify", "--socket", l.ControlSocket(node)}, args...)...)}
	c.Stdout, c.Stderr = &c.stdout, &c.stderr
	noError(t, c.Start())
	return c
}

// require waits for the command, and checks its exit code and parts of its output.
func (c *verifyCommand) require(t *testing.T, code int, parts ...string) {
	t.Helper()
	_ = c.Wait() // the exit code is checked below
	out := c.stdout.String() + c.stderr.String()
	t.Logf("%v:\n%s", c.Args[4:], out)
	if c.ProcessState.ExitCode() != code || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(out, p) }) {
		t.Fatalf("got the exit code %d, want %d and %q", c.ProcessState.ExitCode(), code, parts)
	}
}

// waitForVerification waits until a node's latest comparison with the trigger is as expected.
func waitForVerification(t *testing.T, l *lab.Lab, node string, trigger api.VerificationTrigger, isExpected func(api.NodeVerification) bool) {
	t.Helper()
	c := api.NewClient(l.ControlSocket(node))
	defer c.Close()
	waitForCondition(t, fmt.Sprintf("%s has the expected comparison (%s)", node, trigger), func(ctx context.Context) error {
		v, err := c.Verification(ctx, []cluster.NodeName{cluster.NodeName(node)}, trigger)
		if err == nil && !isExpected(v.Nodes[0]) {
			err = fmt.Errorf("got %+v", v.Nodes[0])
		}
		return err
	})
}

func foundNoDifference(v api.NodeVerification) bool {
	return v.Outcome == cluster.DataEqual || v.Outcome == cluster.DataSampleEqual
}

// foundDifferenceOnlyIn accepts a finished comparison after which exactly one table is known to differ.
func foundDifferenceOnlyIn(table string) func(api.NodeVerification) bool {
	return func(v api.NodeVerification) bool {
		return v.EndedAt != "" && v.Reason == "" && len(v.Unresolved) == 1 && v.Unresolved[0].Table.Name == table
	}
}

// waitForDifferingNodes waits until all agents report the condition data-differs for exactly these nodes.
func waitForDifferingNodes(t *testing.T, l *lab.Lab, want ...string) {
	t.Helper()
	noError(t, waitStatus(testContext(t), l, fmt.Sprintf("the data of %v differs", want), l.Nodes(), func(st api.Status) error {
		for _, n := range st.Nodes {
			if differs := (cluster.Fact{Conditions: n.Conditions}).DescribeDataDifference() != ""; differs != slices.Contains(want, string(n.Name)) {
				return fmt.Errorf("%s has the conditions %v", n.Name, n.Conditions)
			}
		}
		return nil
	}))
}

// startBlockedVerify starts a comparison of a replica, and keeps it at the table app.promised until
// unblock is called.
func startBlockedVerify(t *testing.T, l *lab.Lab, replica string) (c *verifyCommand, unblock func()) {
	t.Helper()
	pool := l.Servers.OpenWithTimeout(currentPrimary(t, l), waitLimit)
	conn, err := pool.Conn(testContext(t))
	noError(t, err)
	unblock = func() { _, _ = conn.Close(), pool.Close() }
	t.Cleanup(unblock)
	_, err = conn.ExecContext(testContext(t), "LOCK TABLES app.promised WRITE")
	noError(t, err)
	c = startVerify(t, l, replica, replica)
	waitForVerification(t, l, replica, api.TriggerOperator, func(v api.NodeVerification) bool { return v.Progress.Table == "app.promised" })
	return c, unblock
}

func testVerifyIsEqualUnderLoad(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	for _, n := range replicaNames(l, primary) {
		waitForVerification(t, l, n, api.TriggerAdoption, foundNoDifference)
	}
	createFilledTable(t, l, "app.orders", "amount INT", "id", 3000)
	clients, err := l.Load.Start(testContext(t), load.Options{})
	noError(t, err)
	defer clients.Stop()
	var v api.Verification
	noError(t, json.Unmarshal([]byte(mustRunBaton(t, l, primary, "verify", "-o", "json")), &v))
	if v.Outcome != cluster.DataEqual || len(v.Nodes) != 2 || v.Nodes[0].Rows < 3000 || v.Nodes[1].Rows < 3000 {
		t.Errorf("got %+v, want two equal replicas", v)
	}
	node := v.Nodes[0].Node
	waitForCondition(t, "the status, the web UI and the metrics show the comparison", func(ctx context.Context) error {
		if out := mustRunBaton(t, l, primary, "status"); !regexp.MustCompile(`verified +` + string(node) + ` .*equal`).MatchString(out) {
			return fmt.Errorf("the status is:\n%s", out)
		}
		return checkHTTPTexts(ctx, l, primary, map[string][]string{
			"/node?name=" + string(node): {`data-verification="equal"`},
			"/metrics":                   {fmt.Sprintf(`baton_node_verified_timestamp_seconds{cluster="shop",node=%q,scope="full"} 1`, node)}, // the first digit of the Unix time
		})
	})
	startVerify(t, l, primary, "--table", "app.typo").require(t, 8, "app.typo")
}

func testVerifyNamesMissingPrivilege(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	noError(t, execOnReadOnlyServer(t, l, node, "SET sql_log_bin = 0", "REVOKE SELECT ON *.* FROM baton@localhost"))
	startVerify(t, l, primary).require(t, 8, node+": not compared", "GRANT SELECT ON *.* TO")
	waitForDifferingNodes(t, l)
	noError(t, execOnReadOnlyServer(t, l, node, "SET sql_log_bin = 0", "GRANT SELECT ON *.* TO baton@localhost"))
	startVerify(t, l, primary, node).require(t, 0, node+": equal to "+primary)
}

func testRemovedFilterStartsComparison(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	setFilter := func(tables string) {
		statement := "SET GLOBAL replicate_ignore_table = '" + tables + "'"
		if l.Flavor == flavor.MySQL {
			statement = "CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (" + tables + ")"
		}
		mustRunBaton(t, l, node, "pause")
		execOn(t, l, node, "STOP REPLICA SQL_THREAD", statement, "START REPLICA SQL_THREAD")
		mustRunBaton(t, l, node, "resume")
	}
	setFilter("app.orders")
	noError(t, waitStatus(testContext(t), l, "the verdict names the filter", []string{primary}, func(st api.Status) error {
		if !slices.ContainsFunc(st.Readiness.Reasons, func(r cluster.ReadinessReason) bool { return r.Reason == cluster.ReplicationFilter }) {
			return fmt.Errorf("the readiness is %+v", st.Readiness)
		}
		return nil
	}))
	const insert = "INSERT INTO app.orders VALUES (8000, 1)"
	execOn(t, l, primary, insert, "INSERT INTO app.promised VALUES (8000)")
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.promised WHERE id = 8000", "1")
	setFilter("")
	waitForVerification(t, l, node, api.TriggerRepair, foundDifferenceOnlyIn("orders"))
	waitForDifferingNodes(t, l, node)

	noError(t, execOnReadOnlyServer(t, l, node, "SET sql_log_bin = 0", insert))
	startVerify(t, l, primary, node).require(t, 0)
	waitForDifferingNodes(t, l)
}

func testVerifyResumesAfterInterruptAndRestart(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	c, unblock := startBlockedVerify(t, l, node)
	startVerify(t, l, primary, node, "--quick").require(t, 8, "another comparison is running")
	noError(t, c.Process.Signal(os.Interrupt))
	c.require(t, 130, "--resume")
	unblock()
	restartAgentWhenIdle(t, l, node)
	waitSteady(t, l)
	startVerify(t, l, primary, node, "--resume").require(t, 0, node+": equal", "resumed")
}

func testDifferenceOutlastsRestartAndFailover(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	wrong, intact := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	noError(t, execOnReadOnlyServer(t, l, wrong, "SET sql_log_bin = 0", "UPDATE app.orders SET amount = -1 WHERE id = 7",
		"DELETE FROM app.orders WHERE id BETWEEN 1500 AND 1502", "INSERT INTO app.orders VALUES (9000, 0)"))
	startVerify(t, l, intact).require(t, 7, wrong+": DIFFERS", intact+": equal", "1 changed row, id = 7", "3 missing rows, id = 1500 to 1502", "1 extra row, id = 9000")

	restartAgentWhenIdle(t, l, wrong)
	waitSteady(t, l)
	waitForDifferingNodes(t, l, wrong)
	noError(t, waitStatus(testContext(t), l, "a failover is at risk", []string{primary}, func(st api.Status) error {
		if st.Readiness.State != cluster.FailoverAtRisk {
			return fmt.Errorf("the readiness is %+v", st.Readiness)
		}
		return nil
	}))
	t.Log(mustRunBaton(t, l, primary, "status"))
	requireBatonFails(t, l, primary, 3, "--force", "switchover", "--to", wrong)
	requireBatonFails(t, l, primary, 3, "data-differs", "switchover", "--to", wrong, "--dry-run")
	mustRunBaton(t, l, primary, "switchover", "--to", wrong, "--force", "--dry-run")

	c, _ := startBlockedVerify(t, l, intact)
	mustInjectFault(t, l, "crash", primary)
	waitUntilPrimary(t, l, intact)
	c.require(t, 8, intact+": not compared")
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
	noError(t, l.RestoreSteadyState(testContext(t)))
	noError(t, l.WaitForAutomaticVerification(testContext(t)))
	waitForDifferingNodes(t, l, wrong)

	// The node keeps the condition as the primary, until its rows are repaired and compared.
	mustRunBaton(t, l, intact, "switchover", "--to", wrong, "--force")
	waitSteady(t, l)
	startVerify(t, l, intact, "--last").require(t, 7, wrong+": DIFFERS from "+primary)
	execOn(t, l, wrong, "SET sql_log_bin = 0", "DELETE FROM app.orders WHERE id = 9000",
		"REPLACE INTO app.orders VALUES (7, 7), (1500, 1500), (1501, 1501), (1502, 1502)")
	startVerify(t, l, intact).require(t, 0)
	waitForDifferingNodes(t, l)
}

func testVerifyRunsAutomatically(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[1]
	execOn(t, l, node, "INSERT INTO app.promised VALUES (1)", "SET sql_log_bin = 0", "DELETE FROM app.orders WHERE id = 2999")
	waitForLostReport(t, l, node, 0)
	mustRunBaton(t, l, primary, "rejoin", node, "--rewind", "--yes")
	waitForVerification(t, l, node, "rewind", foundDifferenceOnlyIn("orders"))

	mustRunBaton(t, l, primary, "rejoin", node, "--reclone", "--drop-old", "--yes")
	waitForVerification(t, l, node, "reclone", foundNoDifference)
	waitForDifferingNodes(t, l)

	execOn(t, l, node, "SET sql_log_bin = 0", "DELETE FROM app.orders WHERE id = 1")
	mustRunBaton(t, l, primary, "config", "set", "verify.every=10s")
	waitForVerification(t, l, node, api.TriggerSchedule, foundDifferenceOnlyIn("orders"))
}

//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/test/lab"
)

// TestElectionAndFencing_MeetDocumentedGuarantees checks the documented guarantees about elections and fencing.
func TestElectionAndFencing_MeetDocumentedGuarantees(t *testing.T) {
	t.Parallel()
	runSubtestsInOneLab(t, lab.Options{},
		labSubtest{"a replica returns from file positions to GTIDs", testReplicaReturnsToGTIDs},
		labSubtest{"a table lock does not cause a server kill", testTableLockCausesNoServerKill},
		labSubtest{"no failover while configurations differ", testNoFailoverWhileConfigsDiffer},
		labSubtest{"a newer server version is promoted last", testNewerVersionIsPromotedLast},
		labSubtest{"no promotion without the acknowledging replica", testNoPromotionWithoutAckReplica})
}

// TestDurabilityAndRecovery_MeetDocumentedGuarantees checks the documented guarantees about durability and
// recovery.
func TestDurabilityAndRecovery_MeetDocumentedGuarantees(t *testing.T) {
	t.Parallel()
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	runSubtestsInOneLab(t, lab.Options{},
		labSubtest{"old data is restored if the recloned server does not start", testFailedRecloneRestoresOldData},
		labSubtest{"durability.alone=wait blocks commits and rejects a reclone", testWaitPolicyBlocksCommits},
		labSubtest{"dropped transactions are reported and can be replayed", testDroppedTransactionsCanBeReplayed})
}

// labSubtest is one subtest in a shared lab. It starts with a steady lab and must leave the lab
// able to become steady again.
type labSubtest struct {
	name string
	run  func(*testing.T, *lab.Lab)
}

// runSubtestsInOneLab starts a lab and runs the subtests in it in order. It stops at the first
// failure.
func runSubtestsInOneLab(t *testing.T, o lab.Options, checks ...labSubtest) {
	t.Helper()
	l := startLab(t, o)
	noError(t, l.WaitSteady(testContext(t)))
	execOn(t, l, currentPrimary(t, l), "CREATE TABLE app.promised (id INT PRIMARY KEY) ENGINE=InnoDB")
	for _, c := range checks {
		noError(t, l.WaitSteady(testContext(t)))
		if !t.Run(c.name, func(t *testing.T) { c.run(t, l) }) {
			return
		}
	}
}

// testTableLockCausesNoServerKill fences a server on which a table lock blocks read_only. Fencing
// must kill the session and keep the server running.
func testTableLockCausesNoServerKill(t *testing.T, l *lab.Lab) {
	ctx, primary := testContext(t), currentPrimary(t, l)
	release, err := holdSessionLock(ctx, l, primary, "LOCK TABLES app.promised WRITE")
	noError(t, err)
	defer release()

	mustRunBaton(t, l, primary, "failover", "--to", replicaNames(l, primary)[0], "--yes")
	awaitValue(t, l, primary, "SELECT @@read_only IN ('1', 'ON')", "1")
	noError(t, l.RestoreSteadyState(ctx))
	if log, err := os.ReadFile(filepath.Join(l.Dir, primary, "agent.log")); err != nil || strings.Contains(string(log), "killing the server") {
		t.Errorf("the server of %s was killed, or the log is unreadable: %v", primary, err)
	}
}

func testNoFailoverWhileConfigsDiffer(t *testing.T, l *lab.Lab) {
	ctx, primary := testContext(t), currentPrimary(t, l)
	differing, other := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	restartAgent := func() {
		noError(t, l.Agents.Stop(ctx, differing))
		noError(t, l.Agents.Start(ctx, differing))
	}
	restore := appendToFile(t, l.ConfigFile(differing), "timing:\n    lease: 3s\n")
	restartAgent()
	noError(t, waitStatus(ctx, l, differing+" is reported with a different configuration", []string{other}, func(st api.Status) error {
		for _, n := range st.Nodes {
			if string(n.Name) == differing && n.ConfigDiffers {
				return nil
			}
		}
		return errors.New("the node is not reported with a different configuration")
	}))

	mustInjectFault(t, l, "agent-kill", primary)
	waitForNoFailoverReason(t, l, []string{differing, other}, cluster.ConfigDiffers)
	noError(t, checkNodesReadOnly(ctx, l, differing, other))

	restore()
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	restartAgent()
	noError(t, l.RestoreSteadyState(ctx))
}

// testNewerVersionIsPromotedLast checks that the first of two equal replicas is not promoted if its
// server belongs to a newer release series.
func testNewerVersionIsPromotedLast(t *testing.T, l *lab.Lab) {
	ctx, primary := testContext(t), currentPrimary(t, l)
	newer, older := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	restartServer := func() {
		noError(t, l.Servers.Stop(ctx, newer))
		noError(t, l.Servers.Start(ctx, newer))
		noError(t, l.WaitSteady(ctx))
	}
	restore := appendToFile(t, optionFilePath(l, newer), "version=12.3.2-MariaDB\n")
	restartServer()
	noError(t, waitForSwitchoverCandidate(ctx, l, primary, older))

	mustInjectFault(t, l, "power", primary)
	if got := waitForNewPrimary(t, l, primary); got != older {
		t.Errorf("%s was promoted, want %s", got, older)
	}
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	noError(t, l.RestoreSteadyState(ctx))
	restore()
	restartServer()
}

// testNoPromotionWithoutAckReplica stops the only two servers that have the last write. The third
// server must not be promoted.
func testNoPromotionWithoutAckReplica(t *testing.T, l *lab.Lab) {
	ctx, primary := testContext(t), currentPrimary(t, l)
	acknowledging, stale := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	startStale := crashAndKeepDown(t, l, stale)
	waitUntilOutOfAckSet(t, l, primary, stale)
	execOn(t, l, primary, "INSERT INTO app.promised VALUES (9)")

	startPrimary := appendToFile(t, optionFilePath(l, primary), invalidServerOption)
	startAcknowledging := crashAndKeepDown(t, l, acknowledging)
	noError(t, killServer(l, primary))
	startStale()
	awaitValue(t, l, stale, "SELECT COUNT(*) FROM app.promised WHERE id = 9", "0")
	noError(t, waitForAgentPolls(ctx, l, 10))
	waitForNoFailoverReason(t, l, l.Nodes(), cluster.AwaitingPromises)
	noError(t, checkNodesReadOnly(ctx, l, stale))

	startPrimary()
	startAcknowledging()
	noError(t, l.RestoreSteadyState(ctx))
	awaitValue(t, l, stale, "SELECT COUNT(*) FROM app.promised WHERE id = 9", "1")
}

func testFailedRecloneRestoresOldData(t *testing.T, l *lab.Lab) {
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[1]
	execOn(t, l, node, "SET SESSION sql_log_bin = 0", "CREATE TABLE app.only_in_old_data (id INT PRIMARY KEY)")
	// The marker file exists only in a copy that is not yet in use.
	const start = "    start:\n"
	guard := start + "        - sh\n        - -c\n        - test ! -e \"$0\" && exec \"$@\"\n        - " +
		filepath.Join(l.Dir, node, "data", "baton-copy") + "\n"
	noError(t, l.Agents.Reconfigure(func(text string) string { return strings.Replace(text, start, guard, 1) }))
	noError(t, waitForAgentPolls(testContext(t), l, 2))

	if out, err := runBaton(t, l, primary, "rejoin", node, "--reclone", "--yes"); err == nil || !strings.Contains(err.Error(), "the old data was restored") {
		t.Fatalf("the reclone must fail and name the old data: %s, %v", out, err)
	}
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.only_in_old_data", "0")
	noError(t, l.Agents.Reconfigure(func(text string) string { return strings.Replace(text, guard, start, 1) }))
	execOn(t, l, primary, "INSERT INTO app.promised VALUES (15)")
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.promised WHERE id = 15", "1")

	waitForDifferingNodes(t, l, node) // the comparison after the rejoin finds the extra table
	execOn(t, l, node, "SET SESSION sql_log_bin = 0", "DROP TABLE app.only_in_old_data")
	mustRunBaton(t, l, primary, "verify", node)
	waitForDifferingNodes(t, l)
}

// countWaitingCommitsSQL counts the test's sessions that wait for a semi-sync acknowledgement.
// If the agent's write probe waits first, the next commit is logged and waits in the state Commit.
const countWaitingCommitsSQL = `SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'root'
	AND (state LIKE 'Waiting for semi-sync ACK%' OR state = 'Commit' AND time >= 2
		AND EXISTS (SELECT 1 FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'))`

// testWaitPolicyBlocksCommits checks that with durability.alone=wait, commits block until a replica
// returns. It leaves that setting in place for the next subtest.
func testWaitPolicyBlocksCommits(t *testing.T, l *lab.Lab) {
	ctx := testContext(t)
	mustRunBaton(t, l, currentPrimary(t, l), "config", "set", "durability.alone=wait")
	noError(t, l.WaitSteady(ctx))
	primary := currentPrimary(t, l)
	last, first := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	startFirst := crashAndKeepDown(t, l, first)
	waitUntilOutOfAckSet(t, l, primary, first)
	assertCommandRejected(t, l, primary, "durability.alone: wait", "rejoin", last, "--reclone", "--force", "--yes")

	startLast := crashAndKeepDown(t, l, last)
	committed := insertInBackground(t, l, primary, 8)
	// With durability.alone=continue, the commit would return within the lease duration of 2 s.
	awaitValue(t, l, primary, countWaitingCommitsSQL+" AND time >= 5", "1")
	startLast()
	if err := <-committed; err != nil {
		t.Errorf("the commit failed although a replica returned: %v", err)
	}
	startFirst()
}

// testDroppedTransactionsCanBeReplayed crashes the primary while a commit waits for its
// acknowledgement. MariaDB's crash recovery removes that transaction, and Baton's report must allow
// replaying it. The commit keeps waiting because the previous subtest set durability.alone=wait.
func testDroppedTransactionsCanBeReplayed(t *testing.T, l *lab.Lab) {
	ctx, old := testContext(t), currentPrimary(t, l)
	var restarts []func()
	for _, n := range replicaNames(l, old) {
		restarts = append(restarts, crashAndKeepDown(t, l, n))
	}
	committed := insertInBackground(t, l, old, 13)
	awaitValue(t, l, old, countWaitingCommitsSQL, "1")
	noError(t, killServer(l, old))
	if err := <-committed; err == nil {
		t.Fatal("a commit without an acknowledgement returned OK")
	}
	for _, restart := range restarts {
		restart()
	}
	noError(t, l.WaitSteady(ctx))
	_, err := waitCondition(ctx, l, old, cluster.UnacknowledgedDropped, true)
	noError(t, err)

	var reports []api.LostReport
	noError(t, json.Unmarshal([]byte(mustRunBaton(t, l, old, "lost", "-o", "json")), &reports))
	if len(reports) != 1 {
		t.Fatalf("got %d reports, want 1", len(reports))
	}
	primary, count := currentPrimary(t, l), "SELECT COUNT(*) FROM app.promised WHERE id = 13"
	awaitValue(t, l, primary, count, "0")
	script, err := os.Open(filepath.Join(reports[0].Directory, txreport.ReplayFile))
	noError(t, err)
	defer script.Close()
	replay := exec.CommandContext(ctx, "mariadb", "--no-defaults", "--user=root", "--socket="+filepath.Join(l.Dir, primary, "mysqld.sock"))
	replay.Stdin = script
	if out, err := replay.CombinedOutput(); err != nil {
		t.Fatalf("run %s: %v: %s", txreport.ReplayFile, err, out)
	}
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, count, "1")
	}
}

// insertInBackground inserts a row in a goroutine, and sends the result to the channel when the
// commit returns.
func insertInBackground(t *testing.T, l *lab.Lab, node string, id int) <-chan error {
	done, ctx := make(chan error, 1), testContext(t)
	go func() {
		db := l.Servers.OpenWithTimeout(node, waitLimit)
		defer db.Close()
		_, err := db.ExecContext(ctx, "INSERT INTO app.promised VALUES (?)", id)
		done <- err
	}()
	return done
}

// invalidServerOption is a line for the option file that prevents a server from starting.
const invalidServerOption = "innodb_buffer_pool_size=invalid\n"

// crashAndKeepDown kills a server so that its agent cannot start it until allowStart is called.
func crashAndKeepDown(t *testing.T, l *lab.Lab, node string) (allowStart func()) {
	t.Helper()
	allowStart = appendToFile(t, optionFilePath(l, node), invalidServerOption)
	noError(t, killServer(l, node))
	return allowStart
}

func optionFilePath(l *lab.Lab, node string) string { return filepath.Join(l.Dir, node, "my.cnf") }

// appendToFile appends text to a file. The returned function restores the original content.
func appendToFile(t *testing.T, path, text string) (restore func()) {
	t.Helper()
	before, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.WriteFile(path, append(before[:len(before):len(before)], text...), 0o640))
	return func() { noError(t, os.WriteFile(path, before, 0o640)) }
}

// waitForNoFailoverReason waits until the nodes report want as their reason for not failing over.
func waitForNoFailoverReason(t *testing.T, l *lab.Lab, nodes []string, want cluster.Reason) {
	t.Helper()
	noError(t, waitStatus(testContext(t), l, "the reason for not failing over is "+string(want), nodes, func(st api.Status) error {
		if st.Verdict == nil || st.Verdict.Reason != want {
			return fmt.Errorf("the verdict is %+v (%s)", st.Verdict, st.Headline())
		}
		return nil
	}))
}

func checkNodesReadOnly(ctx context.Context, l *lab.Lab, nodes ...string) error {
	for _, n := range nodes {
		if got, err := l.Servers.QueryValue(ctx, n, "SELECT @@read_only IN ('1', 'ON')"); err != nil || got != "1" {
			return errors.Join(fmt.Errorf("%s is not read-only", n), err)
		}
	}
	return nil
}

// awaitValue waits until a query on a node's server returns the wanted value.
func awaitValue(t *testing.T, l *lab.Lab, node, query, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s on %s returns %s", query, node, want), func(ctx context.Context) error {
		got, err := l.Servers.QueryValue(ctx, node, query)
		if err == nil && got != want {
			err = fmt.Errorf("the query returned %s", got)
		}
		return err
	}))
}

func execOn(t *testing.T, l *lab.Lab, node string, statements ...string) {
	t.Helper()
	noError(t, l.Servers.Exec(testContext(t), node, statements...))
}

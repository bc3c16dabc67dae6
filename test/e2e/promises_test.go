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
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/test/lab"
)

// TestFailoverPromises checks what the manual promises about elections and fencing.
func TestFailoverPromises(t *testing.T) {
	t.Parallel()
	inOneLab(t, lab.Options{},
		labCheck{"a lock does not get a server killed", lockDoesNotGetServerKilled},
		labCheck{"no failover while configurations differ", noFailoverWhileConfigsDiffer},
		labCheck{"a newer server is promoted last", newerServerIsPromotedLast},
		labCheck{"no promotion without the acknowledging replica", noPromotionWithoutAckReplica})
}

// TestDataPromises checks what the manual promises about durability and recovery.
func TestDataPromises(t *testing.T) {
	t.Parallel()
	needCopies(t, config.MariaDB)
	inOneLab(t, lab.Options{},
		labCheck{"a copy that does not start is replaced by the old data", failedCopyRestoresOldData},
		labCheck{"alone wait blocks commits and refuses a reclone", aloneWaitBlocksCommits},
		labCheck{"dropped transactions are reported and can be replayed", droppedTransactionsCanBeReplayed})
}

// labCheck is one subtest. It starts on a steady lab and must leave one that becomes steady.
type labCheck struct {
	name string
	run  func(*testing.T, *lab.Lab)
}

// inOneLab runs the checks in order on one new lab, up to the first failure.
func inOneLab(t *testing.T, o lab.Options, checks ...labCheck) {
	t.Helper()
	l := up(t, o)
	noError(t, l.WaitSteady(inTime(t)))
	execOn(t, l, primaryOf(t, l), "CREATE TABLE app.promised (id INT PRIMARY KEY) ENGINE=InnoDB")
	for _, c := range checks {
		noError(t, l.WaitSteady(inTime(t)))
		if !t.Run(c.name, func(t *testing.T) { c.run(t, l) }) {
			return
		}
	}
}

// A table lock blocks read_only. The fence ends the session, and the server keeps running.
func lockDoesNotGetServerKilled(t *testing.T, l *lab.Lab) {
	ctx, primary := inTime(t), primaryOf(t, l)
	release, err := keep(ctx, l, primary, "LOCK TABLES app.promised WRITE")
	noError(t, err)
	defer release()

	baton(t, l, primary, "failover", "--to", replicas(l, primary)[0], "--yes")
	awaitValue(t, l, primary, "SELECT @@read_only IN ('1', 'ON')", "1")
	noError(t, l.Settle(ctx))
	if log, err := os.ReadFile(filepath.Join(l.Dir, primary, "agent.log")); err != nil || strings.Contains(string(log), "the server is killed") {
		t.Errorf("the server of %s was killed, or the log is unreadable: %v", primary, err)
	}
}

func noFailoverWhileConfigsDiffer(t *testing.T, l *lab.Lab) {
	ctx, primary := inTime(t), primaryOf(t, l)
	odd, other := replicas(l, primary)[0], replicas(l, primary)[1]
	restartAgent := func() {
		noError(t, l.Agents.Stop(ctx, odd))
		noError(t, l.Agents.Start(ctx, odd))
	}
	restore := appendToFile(t, l.ConfigFile(odd), "timing:\n    lease: 3s\n")
	restartAgent()
	noError(t, waitStatus(ctx, l, odd+" differs", []string{other}, func(st api.Status) error {
		for _, n := range st.Nodes {
			if string(n.Name) == odd && n.ConfigDiffers {
				return nil
			}
		}
		return errors.New("no node differs")
	}))

	inject(t, l, "agent-kill", primary)
	awaitVerdict(t, l, []string{odd, other}, cluster.ConfigDiffers)
	noError(t, noReplicaWritable(ctx, l, odd, other))

	restore()
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	restartAgent()
	noError(t, l.Settle(ctx))
}

// Of equal replicas the first one is promoted, unless its server is of a newer series.
func newerServerIsPromotedLast(t *testing.T, l *lab.Lab) {
	ctx, primary := inTime(t), primaryOf(t, l)
	newer, older := replicas(l, primary)[0], replicas(l, primary)[1]
	restartServer := func() {
		noError(t, l.Servers.Stop(ctx, newer))
		noError(t, l.Servers.Start(ctx, newer))
		noError(t, l.WaitSteady(ctx))
	}
	restore := appendToFile(t, optionFileOf(l, newer), "version=12.3.2-MariaDB\n")
	restartServer()
	noError(t, waitChoice(ctx, l, primary, older))

	inject(t, l, "power", primary)
	if got := anotherServes(t, l, primary); got != older {
		t.Errorf("%s was promoted, want %s", got, older)
	}
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	noError(t, l.Settle(ctx))
	restore()
	restartServer()
}

// The only servers with the last write are down, so the third one must not be promoted.
func noPromotionWithoutAckReplica(t *testing.T, l *lab.Lab) {
	ctx, primary := inTime(t), primaryOf(t, l)
	acknowledging, stale := replicas(l, primary)[0], replicas(l, primary)[1]
	startStale := crashAndKeepDown(t, l, stale)
	leavesAckSet(t, l, primary, stale)
	execOn(t, l, primary, "INSERT INTO app.promised VALUES (9)")

	startPrimary := appendToFile(t, optionFileOf(l, primary), brokenOption)
	startAcknowledging := crashAndKeepDown(t, l, acknowledging)
	noError(t, killServer(l, primary))
	startStale()
	awaitValue(t, l, stale, "SELECT COUNT(*) FROM app.promised WHERE id = 9", "0")
	noError(t, letAgentsLook(ctx, l, 10))
	awaitVerdict(t, l, l.Nodes(), cluster.AwaitingPromises)
	noError(t, noReplicaWritable(ctx, l, stale))

	startPrimary()
	startAcknowledging()
	noError(t, l.Settle(ctx))
	awaitValue(t, l, stale, "SELECT COUNT(*) FROM app.promised WHERE id = 9", "1")
}

func failedCopyRestoresOldData(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	node := replicas(l, primary)[1]
	execOn(t, l, node, "SET SESSION sql_log_bin = 0", "CREATE TABLE app.only_in_old_data (id INT PRIMARY KEY)")
	// The marker file exists only in a copy that is not yet in use.
	const start = "    start:\n"
	guard := start + "        - sh\n        - -c\n        - test ! -e \"$0\" && exec \"$@\"\n        - " +
		filepath.Join(l.Dir, node, "data", "baton-copy") + "\n"
	noError(t, l.Agents.Reconfigure(func(text string) string { return strings.Replace(text, start, guard, 1) }))
	noError(t, letAgentsLook(inTime(t), l, 2))

	if out, err := say(t, l, primary, "rejoin", node, "--reclone", "--yes"); err == nil || !strings.Contains(err.Error(), "the old data was restored") {
		t.Fatalf("the reclone must fail and name the old data: %s, %v", out, err)
	}
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.only_in_old_data", "0")
	noError(t, l.Agents.Reconfigure(func(text string) string { return strings.Replace(text, guard, start, 1) }))
	execOn(t, l, primary, "INSERT INTO app.promised VALUES (15)")
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.promised WHERE id = 15", "1")
}

// commitsWaiting counts the sessions of the test that wait for an acknowledgement.
const commitsWaiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'root' AND state LIKE 'Waiting for semi-sync ACK%'"

// It leaves durability.alone at wait.
func aloneWaitBlocksCommits(t *testing.T, l *lab.Lab) {
	ctx := inTime(t)
	baton(t, l, primaryOf(t, l), "config", "set", "durability.alone=wait")
	noError(t, l.WaitSteady(ctx))
	primary := primaryOf(t, l)
	last, first := replicas(l, primary)[0], replicas(l, primary)[1]
	startFirst := crashAndKeepDown(t, l, first)
	leavesAckSet(t, l, primary, first)
	refused(t, l, primary, "durability.alone: wait", "rejoin", last, "--reclone", "--force", "--yes")

	startLast := crashAndKeepDown(t, l, last)
	committed := insertInBackground(t, l, primary, 8)
	// With alone: continue, the commit returns within a lease of 2 s.
	awaitValue(t, l, primary, commitsWaiting+" AND time >= 5", "1")
	startLast()
	if err := <-committed; err != nil {
		t.Errorf("the commit failed although a replica returned: %v", err)
	}
	startFirst()
}

// MariaDB's crash recovery removes a commit that waited for its acknowledgement. The commit
// keeps waiting because durability.alone is wait.
func droppedTransactionsCanBeReplayed(t *testing.T, l *lab.Lab) {
	ctx, old := inTime(t), primaryOf(t, l)
	var restarts []func()
	for _, n := range replicas(l, old) {
		restarts = append(restarts, crashAndKeepDown(t, l, n))
	}
	committed := insertInBackground(t, l, old, 13)
	awaitValue(t, l, old, commitsWaiting, "1")
	noError(t, killServer(l, old))
	if err := <-committed; err == nil {
		t.Fatal("a commit without an acknowledgement returned OK")
	}
	for _, restart := range restarts {
		restart()
	}
	noError(t, l.WaitSteady(ctx))
	_, err := waitCondition(ctx, l, old, cluster.RecoveryDropped, true)
	noError(t, err)

	var reports []api.LostReport
	noError(t, json.Unmarshal([]byte(baton(t, l, old, "lost", "-o", "json")), &reports))
	if len(reports) != 1 {
		t.Fatalf("got %d reports, want 1", len(reports))
	}
	primary, count := primaryOf(t, l), "SELECT COUNT(*) FROM app.promised WHERE id = 13"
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

// insertInBackground inserts a row, and delivers the result when the commit returns.
func insertInBackground(t *testing.T, l *lab.Lab, node string, id int) <-chan error {
	done, ctx := make(chan error, 1), inTime(t)
	go func() {
		db := l.Servers.Login(node, waitLimit)
		defer db.Close()
		_, err := db.ExecContext(ctx, "INSERT INTO app.promised VALUES (?)", id)
		done <- err
	}()
	return done
}

// brokenOption is a line that keeps a server from starting.
const brokenOption = "innodb_buffer_pool_size=invalid\n"

// crashAndKeepDown kills a server so that its agent cannot start it until allowStart is called.
func crashAndKeepDown(t *testing.T, l *lab.Lab, node string) (allowStart func()) {
	t.Helper()
	allowStart = appendToFile(t, optionFileOf(l, node), brokenOption)
	noError(t, killServer(l, node))
	return allowStart
}

func optionFileOf(l *lab.Lab, node string) string { return filepath.Join(l.Dir, node, "my.cnf") }

// appendToFile appends text to a file until restore is called.
func appendToFile(t *testing.T, path, text string) (restore func()) {
	t.Helper()
	before, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.WriteFile(path, append(before[:len(before):len(before)], text...), 0o640))
	return func() { noError(t, os.WriteFile(path, before, 0o640)) }
}

// awaitVerdict waits until the nodes give this reason for not acting.
func awaitVerdict(t *testing.T, l *lab.Lab, nodes []string, want cluster.Reason) {
	t.Helper()
	noError(t, waitStatus(inTime(t), l, "the reason is "+string(want), nodes, func(st api.Status) error {
		if st.Verdict == nil || st.Verdict.Reason != want {
			return fmt.Errorf("it is %+v (%s)", st.Verdict, st.Headline())
		}
		return nil
	}))
}

func noReplicaWritable(ctx context.Context, l *lab.Lab, nodes ...string) error {
	for _, n := range nodes {
		if got, err := l.Servers.Ask(ctx, n, "SELECT @@read_only IN ('1', 'ON')"); err != nil || got != "1" {
			return errors.Join(fmt.Errorf("%s is not read-only", n), err)
		}
	}
	return nil
}

// awaitValue waits until a query on a node's server returns the value.
func awaitValue(t *testing.T, l *lab.Lab, node, query, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	noError(t, lab.Until(ctx, fmt.Sprintf("%s on %s returns %s", query, node, want), func(ctx context.Context) error {
		got, err := l.Servers.Ask(ctx, node, query)
		if err == nil && got != want {
			err = fmt.Errorf("it returns %s", got)
		}
		return err
	}))
}

func execOn(t *testing.T, l *lab.Lab, node string, statements ...string) {
	t.Helper()
	noError(t, l.Servers.Do(inTime(t), node, statements...))
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

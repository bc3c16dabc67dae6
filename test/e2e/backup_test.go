//go:build lab

package e2e_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

const countWritesSQL = "SELECT COUNT(*) FROM app.writes"

// TestBackup_KeepsApplierStopped runs the commands of docs/operate/tasks.md, "Backups", on db3 while
// clients write.
func TestBackup_KeepsApplierStopped(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true})
			waitSteady(t, l)
			waitUntilPrimary(t, l, "db1")
			execOn(t, l, "db1", "CREATE TABLE app.large (id INT PRIMARY KEY, v LONGTEXT)", "INSERT INTO app.large VALUES (1, REPEAT('x', 1000000))")
			awaitValue(t, l, "db3", "SELECT id FROM app.large", "1")
			clients := startClients(t, l, load.Options{Workers: 2, WriteInterval: 50 * time.Millisecond})
			defer clients.Stop()

			testLockingBackups(t, l)
			testDumpThroughSwitchover(t, l)
			testStoppedAppliersInFailover(t, l)

			v, err := l.Load.Evaluate(testContext(t), clients.Stop(), lab.WholeRun(), lab.MinEpochDuration)
			noError(t, err)
			assertSafetyGuarantees(t, v)
			for _, n := range l.DataNodes() {
				if strings.Contains(readAgentLog(t, l, n), string(cluster.SemiSyncOff)) {
					t.Errorf("%s raised %s, although replicas only left and joined the ack set", n, cluster.SemiSyncOff)
				}
			}
		})
	}
}

func backupCommand(t *testing.T, l *lab.Lab, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(testContext(t), program, append(args, "--user=root", "--socket="+filepath.Join(l.Dir, "db3", "mysqld.sock"))...)
}

func testLockingBackups(t *testing.T, l *lab.Lab) {
	dir := t.TempDir()
	backups := map[string]*exec.Cmd{"dump/app.writes.sql": backupCommand(t, l, endpointtest.FindProgram(t, "mydumper"),
		"--defaults-file=/dev/null", "--database=app", "--outputdir="+dir+"/dump")}
	if l.Flavor == flavor.MariaDB {
		backups["copy/app/writes.ibd"] = backupCommand(t, l, endpointtest.FindProgram(t, "mariadb-backup"),
			"--no-defaults", "--backup", "--slave-info", "--safe-slave-backup", "--target-dir="+dir+"/copy")
	}
	awaitValue(t, l, "db3", "SELECT COUNT(*) > 0 FROM app.writes", "1")
	for file, cmd := range backups {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", cmd, err, out)
		}
		_, err := os.Stat(filepath.Join(dir, file))
		noError(t, err)
		waitSteady(t, l)
	}
	if log := readAgentLog(t, l, "db3"); strings.Contains(log, "start-applier") || strings.Contains(log, string(cluster.Diverged)) {
		t.Errorf("the agent reacted to the backups:\n%s", log)
	}
}

// testDumpThroughSwitchover blocks mysqldump on its output before it reads app.writes. Without a
// snapshot or a lock, the dump matches its position only if the applier stays stopped.
func testDumpThroughSwitchover(t *testing.T, l *lab.Lab) {
	program := endpointtest.FindProgram(t, "mariadb-dump")
	args := []string{"--no-defaults", "--dump-slave=2", "--skip-extended-insert", "--skip-lock-tables", "app"}
	if l.Flavor == flavor.MySQL {
		program = filepath.Join(filepath.Dir(l.Program), "mysqldump")
	}
	dump := backupCommand(t, l, program, args...)
	var stderr strings.Builder
	dump.Stderr = &stderr
	pipe, err := dump.StdoutPipe()
	noError(t, err)
	noError(t, dump.Start())
	output := bufio.NewReader(pipe)
	if _, err := output.Peek(4000); err != nil {
		t.Fatalf("%s: %v: %s", dump, dump.Wait(), &stderr)
	}
	rows := mustQueryValue(t, l, "db3", countWritesSQL)

	waitUntilOutOfAckSet(t, l, "db1", "db3")
	waitForBatonOutput(t, l, "db1", []string{"status"}, "db3: replication-stopped: an operator or a backup", "repair  START ")
	mustRunBaton(t, l, "db1", "switchover", "--to", "db2")
	waitUntilPrimary(t, l, "db2")
	noError(t, waitForAgentPolls(testContext(t), l, 4))
	requireCondition(t, l, "db3", cluster.ReplicationStopped, "timing.backup")

	text, err := io.ReadAll(output)
	noError(t, err)
	if err := dump.Wait(); err != nil {
		t.Fatalf("%s: %v: %s", dump, err, &stderr)
	}
	if got := strconv.Itoa(strings.Count(string(text), "INSERT INTO `writes`")); got != rows {
		t.Errorf("the dump has %s rows, but its position has %s", got, rows)
	}
	waitSteady(t, l)
}

// testStoppedAppliersInFailover loses the primary while both appliers are stopped. Baton must start
// the one on db1, and leave the one on db3, which is in maintenance.
func testStoppedAppliersInFailover(t *testing.T, l *lab.Lab) {
	stopApplier := flavor.TranslatorForVersion(l.Version).Translate("STOP REPLICA SQL_THREAD")
	setMaintenance(t, l, "db2", "db3", "on")
	execOn(t, l, "db3", stopApplier)
	rows := mustQueryValue(t, l, "db3", countWritesSQL)
	waitUntilOutOfAckSet(t, l, "db2", "db3")
	execOn(t, l, "db1", stopApplier)
	requireCondition(t, l, "db1", cluster.ReplicationStopped)

	mustInjectFault(t, l, "power", "db2")
	waitUntilPrimary(t, l, "db1")
	requireCondition(t, l, "db1", cluster.ApplierRestarted, "a failover needed this node")
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
	waitForBatonOutput(t, l, "db2", []string{"status"}, "3 of 3 members")
	noError(t, l.Agents.Stop(testContext(t), "db3"))
	noError(t, l.Agents.Start(testContext(t), "db3"))
	noError(t, waitForAgentPolls(testContext(t), l, 4))
	requireCondition(t, l, "db3", cluster.ReplicationStopped, "maintenance")
	if got := mustQueryValue(t, l, "db3", countWritesSQL); got != rows {
		t.Errorf("db3 has applied transactions in maintenance: %s rows, before %s", got, rows)
	}
	setMaintenance(t, l, "db1", "db3", "off")
	noError(t, l.RestoreSteadyState(testContext(t)))
}

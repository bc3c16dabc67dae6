//go:build lab

package e2e_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/test/lab"
)

const gtidSettingsQuery = "SELECT CONCAT(@@global.enforce_gtid_consistency, ' ', @@global.gtid_mode)"

// TestGTIDEnable_KeepsClientsAndReplicasWorking uses a master-master pair, whose passive side db2 has
// the replica db3.
func TestGTIDEnable_KeepsClientsAndReplicasWorking(t *testing.T) {
	for _, series := range []string{"5.7", "8.0", "8.4"} {
		t.Run("mysql"+strings.ReplaceAll(series, ".", ""), func(t *testing.T) {
			settings := []string{"replicate_same_server_id=OFF", "performance_schema_digests_size=1000", "max_digest_length=1024"}
			if series == "8.4" { // the other labs have no error statistics, so Baton must read their error logs
				settings = append(settings, "performance_schema_error_size=10000", "log_error_verbosity=1")
			}
			l := adoptionLab{startMySQLLab(t, series, lab.Options{Observe: true, Defaults: true, Settings: settings})}
			l.sql(t, "db1", "CREATE USER admin IDENTIFIED BY 'secret'", "GRANT SELECT, PROCESS, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO admin",
				"CREATE TABLE app.old (id INT PRIMARY KEY) ENGINE = MyISAM")
			l.assertSameRows(t, -1)
			for replica, source := range map[string]string{"db1": "db2", "db2": "db1", "db3": "db2"} {
				l.followByFilePosition(t, replica, source)
				l.editFile(t, replica, "my.cnf", func(text string) string { return text + "gtid_mode=OFF\nenforce_gtid_consistency=OFF\n" })
			}
			l.sql(t, "db2", "SET GLOBAL read_only = OFF")
			l.disableGTIDs(t, -2)

			stopClient := l.startWriter(t, "db1", 1)
			l.testAssessment(t)
			l.testGTIDRefusals(t)
			l.assertCommand(t, "db2", "baton gtid enable --yes --watch 1s", true, "All servers use GTIDs now")
			l.assertGTIDSettings(t, "ON ON")
			stopClient()

			l.disableGTIDs(t, -3)
			stopClient = l.startWriter(t, "db1", 2)
			l.testGTIDInterruptions(t)
			stopClient()
			l.assertSameRows(t, -4)
			l.waitForValue(t, "db3", "SELECT @@super_read_only", "1")
			l.assertCommand(t, "db1", "baton gtid enable", true, "already use GTIDs")
		})
	}
}

// assertSameRows waits until a marker row has passed all channels, and compares the servers' rows.
func (l adoptionLab) assertSameRows(t *testing.T, marker int) {
	t.Helper()
	l.sql(t, "db1", fmt.Sprintf("INSERT INTO app.old VALUES (%d)", marker))
	const rows = "SELECT CONCAT(COUNT(*), ' ', (SELECT MIN(id) FROM app.old)) FROM app.writes"
	for _, n := range l.DataNodes() {
		l.waitForValue(t, n, rows, mustQueryValue(t, l.Lab, "db1", rows))
	}
}

func (l adoptionLab) disableGTIDs(t *testing.T, marker int) {
	t.Helper()
	setAll := func(setting string) {
		for _, n := range l.DataNodes() {
			l.sql(t, n, "SET GLOBAL "+setting)
		}
	}
	setAll("super_read_only = OFF") // MySQL 5.7 needs this
	defer l.sql(t, "db3", "SET GLOBAL super_read_only = ON")
	setAll("gtid_mode = ON_PERMISSIVE")
	setAll("gtid_mode = OFF_PERMISSIVE")
	l.assertSameRows(t, marker)
	l.sql(t, "db2", fmt.Sprintf("INSERT INTO app.old VALUES (%d)", -marker))
	l.waitForValue(t, "db1", "SELECT MAX(id) FROM app.old", fmt.Sprint(-marker))
	setAll("gtid_mode = OFF")
	setAll("enforce_gtid_consistency = OFF")
}

func (l adoptionLab) assertGTIDSettings(t *testing.T, want string) {
	t.Helper()
	for _, n := range l.DataNodes() {
		if got := mustQueryValue(t, l.Lab, n, gtidSettingsQuery); got != want {
			t.Fatalf("the GTID settings of %s are %s, want %s", n, got, want)
		}
	}
}

// startWriter inserts rows until stop is called. Any error fails the test.
func (l adoptionLab) startWriter(t *testing.T, node string, run int) (stop func()) {
	ctx, cancel := context.WithCancel(testContext(t))
	var wg sync.WaitGroup
	wg.Go(func() {
		pool := l.Servers.OpenWithTimeout(node, time.Minute)
		defer pool.Close()
		for id := 0; clock.Sleep(ctx, 50*time.Millisecond); id++ {
			if _, err := pool.Exec(fmt.Sprintf("INSERT INTO app.writes VALUES (%d, %d, 0, 0)", run, id)); err != nil {
				t.Errorf("a client of %s got an error: %v", node, err)
				return
			}
		}
	})
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}

// runGTIDEnableUntil calls action when the command prints text. It returns the output of the command,
// which must fail.
func (l adoptionLab) runGTIDEnableUntil(t *testing.T, text string, action func(*os.Process)) string {
	t.Helper()
	cmd := exec.CommandContext(testContext(t), testEnv.binary, "gtid", "enable", "--yes", "--watch", "1h", "--socket", l.ControlSocket("db1"))
	pipe, err := cmd.StdoutPipe()
	noError(t, err)
	cmd.Stderr = cmd.Stdout
	noError(t, cmd.Start())
	out, hasActed := "", false
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		if out += lines.Text() + "\n"; !hasActed && strings.Contains(out, text) {
			hasActed = true
			action(cmd.Process)
		}
	}
	if err := cmd.Wait(); err == nil || !hasActed {
		t.Fatalf("the command returned %v; want a failure after %q:\n%s", err, text, out)
	}
	return out
}

// importCommand returns the command that assesses the lab's servers, starting at the last replica.
func (l adoptionLab) importCommand(t *testing.T, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	noError(t, os.WriteFile(file, []byte(password+"\n"), 0o600))
	return fmt.Sprintf("baton import --cluster shop --live %s --user admin --password-file %s", l.HostAddress("db3"), file)
}

func (l adoptionLab) testAssessment(t *testing.T) {
	t.Helper()
	l.assertCommand(t, "db1", l.importCommand(t, "wrong"), false, "Access denied", "can log in from this host")
	// The lab's hosts have no names of their own, so the nodes are numbered in the order of their discovery.
	l.assertCommand(t, "db1", l.importCommand(t, "secret"), true, "flavor: mysql", "name: db3, address: "+l.HostAddress("db1"),
		"db3 is the primary, because clients write to it", l.HostAddress("db3")+", follows: db2, never: true", "baton gtid enable",
		"db2: becomes read-only", "server restarts: none; write pause: usually")

	const setFilter = "CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = "
	l.sql(t, "db1", "STOP REPLICA SQL_THREAD", setFilter+"(archive)")
	stop := l.startWriter(t, "db2", 3)
	l.assertCommand(t, "db1", l.importCommand(t, "secret"), false, "db2 and db3 take writes", "replicate_ignore_db = archive", "is not running",
		"server restarts: db3; write pause: until")
	stop()
	l.assertCommand(t, "db1", "baton gtid enable --yes", false, "server of db1: its replication from db2 is not running", "nothing was changed")
	l.sql(t, "db1", setFilter+"()", "START REPLICA SQL_THREAD")
}

func (l adoptionLab) testGTIDRefusals(t *testing.T) {
	t.Helper()
	const logReaders = "SELECT COUNT(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%' AND user = 'admin'"
	status, err := l.Replication.Status(testContext(t), "db2")
	noError(t, err)
	outside := exec.CommandContext(testContext(t), "ip", "netns", "exec", l.Network.Namespace("cl"), serverbin.ToolPath(l.Program, "mysqlbinlog"),
		"--no-defaults", "-R", "--stop-never", "-h", l.HostAddress("db1"), "-uadmin", "-psecret", status["Source_Log_File"])
	if !flavor.IsMySQL57(l.Version) {
		outside.Args = append(outside.Args, "--get-server-public-key")
	}
	noError(t, outside.Start())
	l.waitForValue(t, "db1", logReaders, "1")
	l.assertCommand(t, "db1", "baton gtid enable --yes", false, "a replica that Baton does not know (host "+l.HostAddress("cl"), "SET GLOBAL gtid_mode")
	noError(t, outside.Process.Kill())
	_ = outside.Wait() // it was killed
	l.waitForValue(t, "db1", logReaders, "0")

	if !flavor.IsMySQL57(l.Version) {
		l.sql(t, "db2", "SET PERSIST gtid_mode = OFF")
		l.assertCommand(t, "db1", "baton gtid enable --yes", false, "server of db2: it would start without gtid_mode = ON")
		l.sql(t, "db2", "RESET PERSIST")
	}
	l.assertCommand(t, "db1", "baton gtid enable --dry-run", true, "nothing was changed", "gtid_mode = OFF_PERMISSIVE")
	l.assertCommand(t, "db1", "baton gtid enable", false, "add --yes")
	l.assertGTIDSettings(t, "OFF OFF")

	waitForWarnings := func() {
		for _, n := range l.DataNodes() {
			l.waitForValue(t, n, gtidSettingsQuery, "WARN OFF")
		}
	}
	out := l.runGTIDEnableUntil(t, "watch for violations", func(p *os.Process) {
		waitForWarnings()
		noError(t, p.Signal(syscall.SIGSTOP)) // until the statement has ended
		noError(t, l.Servers.Exec(testContext(t), "db1", "BEGIN", insertAdoptedRow(1), "INSERT INTO app.old VALUES (0)", "COMMIT"))
		noError(t, p.Signal(syscall.SIGCONT))
	})
	if !strings.Contains(out, "server of db1: statements violate GTID consistency") || !strings.Contains(out, "`old`") {
		t.Errorf("the violation is not reported with its statement:\n%s", out)
	}
	l.assertGTIDSettings(t, "OFF OFF")
	l.runGTIDEnableUntil(t, "watch for violations", func(p *os.Process) { waitForWarnings(); noError(t, p.Signal(os.Interrupt)) })
	l.assertGTIDSettings(t, "OFF OFF")
}

// testGTIDInterruptions starts with a stage that only one server has reached, and with a replica that lags.
func (l adoptionLab) testGTIDInterruptions(t *testing.T) {
	t.Helper()
	for _, n := range l.DataNodes() {
		l.sql(t, n, "SET GLOBAL enforce_gtid_consistency = ON")
	}
	l.sql(t, "db3", "STOP REPLICA SQL_THREAD", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600", "START REPLICA SQL_THREAD")
	l.sql(t, "db1", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", insertAdoptedRow(2))
	for _, step := range []string{"OFF_PERMISSIVE", "wait until all servers", "db3"} {
		l.runGTIDEnableUntil(t, step, func(p *os.Process) { noError(t, p.Kill()) })
	}
	l.restartServer(t, "db3")
	l.assertGTIDSettings(t, "ON ON_PERMISSIVE")
	l.sql(t, "db3", "CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0", "START REPLICA")
	retryBatonUntilSuccess(t, l.Lab, "db1", "gtid", "enable", "--dry-run") // until the channel has connected
	l.assertCommand(t, "db3", "baton gtid enable --yes", true, "All servers use GTIDs now")
	l.assertGTIDSettings(t, "ON ON")
}

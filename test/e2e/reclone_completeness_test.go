//go:build lab

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestReclone_CopyIsCompleteOrRefused reclones a server with files outside its data directory, and
// with tables that the copy would lack.
func TestReclone_CopyIsCompleteOrRefused(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			skipUnlessRecloneAvailable(t, flavorName)
			tablespaceDir := t.TempDir()
			// With parallel workers, a clone would wait for the donor's blocked applier.
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true, Settings: []string{"loose_replica_parallel_workers=1",
				"loose_innodb_directories=" + tablespaceDir}})
			waitSteady(t, l)
			primary := currentPrimary(t, l)
			c := recloneCase{l, primary, replicaNames(l, primary)[0], replicaNames(l, primary)[1], tablespaceDir}
			t.Run("external logs", c.testExternalLogs)
			if flavorName == flavor.MySQL {
				t.Run("unknown logs", c.testUnknownLogs)
				t.Run("MyISAM table", c.testMyISAMTable)
			} else {
				t.Run("filtered donor", c.testFilteredDonor)
				t.Run("external InnoDB files", c.testExternalInnoDBFiles)
			}
		})
	}
}

type recloneCase struct {
	l                    *lab.Lab
	primary, donor, node string
	tablespaceDir        string
}

// restartNode stops the node's server, calls change, and starts the server again.
func (c recloneCase) restartNode(t *testing.T, change func()) {
	t.Helper()
	noError(t, c.l.Agents.Stop(testContext(t), c.node))
	noError(t, c.l.Servers.Stop(testContext(t), c.node))
	change()
	noError(t, c.l.Servers.Start(testContext(t), c.node))
	noError(t, c.l.Agents.Start(testContext(t), c.node))
}

// moveFilesOut moves files from the node's data directory to a new directory next to it.
func (c recloneCase) moveFilesOut(t *testing.T, pattern, name string) (dir string) {
	t.Helper()
	dir = filepath.Join(c.l.Dir, c.node, name)
	noError(t, os.Mkdir(dir, 0o750))
	files, err := filepath.Glob(filepath.Join(dataDirOf(c.l, c.node), pattern))
	noError(t, err)
	for _, file := range files {
		noError(t, os.Rename(file, filepath.Join(dir, filepath.Base(file))))
	}
	return dir
}

// moveLogsOut moves the node's binary log and relay log to a new directory, and returns it.
func (c recloneCase) moveLogsOut(t *testing.T) (logs string) {
	t.Helper()
	c.restartNode(t, func() {
		logs = c.moveFilesOut(t, "*-bin.*", "logs")
		indexes, err := filepath.Glob(filepath.Join(logs, "*.index"))
		noError(t, err)
		for _, index := range indexes {
			text, err := os.ReadFile(index)
			noError(t, err)
			noError(t, os.WriteFile(index, []byte(strings.ReplaceAll(string(text), "./", logs+"/")), 0o600))
			option := "log_bin="
			if strings.Contains(filepath.Base(index), "relay") {
				option = "relay_log="
			}
			appendToFile(t, optionFilePath(c.l, c.node), option+strings.TrimSuffix(index, ".index")+"\n")
		}
	})
	return logs
}

// assertRefused checks that config check, the dry run and the reclone all name the problems.
func (c recloneCase) assertRefused(t *testing.T, problems ...string) {
	t.Helper()
	checked, _ := runConfigCheck(t, c.l, c.node)
	for _, problem := range problems {
		if !strings.Contains(strings.Join(strings.Fields(checked), " "), problem) {
			t.Errorf("config check does not report %q:\n%s", problem, checked)
		}
		assertCommandRejected(t, c.l, c.primary, problem, "rejoin", c.node, "--reclone", "--dry-run")
	}
	assertCommandRejected(t, c.l, c.primary, problems[0], "rejoin", c.node, "--reclone", "--yes")
}

// The donor lags, so the node's old binary log has a transaction that the copy lacks.
func (c recloneCase) testExternalLogs(t *testing.T) {
	l := c.l
	logs := c.moveLogsOut(t)
	execOn(t, l, c.primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(10))")
	execOn(t, l, c.primary, "CREATE TABLE app.sessions (id INT PRIMARY KEY) ENGINE=MEMORY")
	execOn(t, l, c.primary, "INSERT INTO app.kept VALUES (1, 'old')")
	waitSteady(t, l)
	noError(t, l.WaitForAutomaticVerification(testContext(t)))
	release := func() {}
	if l.Flavor == flavor.MySQL { // mariadb-backup would wait for the blocked applier
		var err error
		release, err = holdSessionLock(testContext(t), l, c.donor, "LOCK TABLES app.kept READ")
		noError(t, err)
	}
	defer release()
	execOn(t, l, c.primary, "INSERT INTO app.kept VALUES (2, 'new')")
	awaitValue(t, l, c.node, "SELECT COUNT(*) FROM app.kept", "2")

	out := mustRunBaton(t, l, c.primary, "rejoin", c.node, "--reclone", "--from", c.donor, "--yes")
	release()
	assertReplicaMatchesPrimary(t, l, c.primary, c.node)
	assertRowsOnAllServers(t, l, "app.kept", "1 old,2 new")
	kept, err := filepath.Glob(filepath.Join(logs, "before-reclone-*", "*.index"))
	if err != nil || len(kept) != 2 || !strings.Contains(out, filepath.Dir(kept[0])) {
		t.Errorf("want the old binary log and relay log kept, and their directory named; got %v, %v:\n%s", kept, err, out)
	}
}

// The option file has changed since the server started, so the server finds old logs that the agent
// does not know.
func (c recloneCase) testUnknownLogs(t *testing.T) {
	l := c.l
	known, err := l.Servers.QueryValue(testContext(t), c.node, "SELECT @@log_bin_basename")
	noError(t, err)
	unknown := filepath.Join(l.Dir, c.node, "other-logs")
	noError(t, os.CopyFS(unknown, os.DirFS(filepath.Dir(known))))
	logs, err := filepath.Glob(unknown + "/mysql-bin.0*")
	noError(t, err)
	noError(t, os.WriteFile(unknown+"/mysql-bin.index", []byte(strings.Join(logs, "\n")+"\n"), 0o600))
	appendToFile(t, optionFilePath(l, c.node), "log_bin="+unknown+"/mysql-bin\n")

	assertCommandRejected(t, l, c.primary, "the old data was restored: gtid_executed is", "rejoin", c.node, "--reclone", "--yes")
	assertReplicaMatchesPrimary(t, l, c.primary, c.node)
}

func (c recloneCase) testMyISAMTable(t *testing.T) {
	const table = "app.legacy (MyISAM)"
	l := c.l
	execOn(t, l, c.primary, "CREATE TABLE app.legacy (id INT PRIMARY KEY, v VARCHAR(10)) ENGINE=MyISAM")
	execOn(t, l, c.primary, "INSERT INTO app.legacy VALUES (1, 'one')")
	waitSteady(t, l)
	// The lab's servers share a file system, so the tablespace must not be replicated.
	for _, n := range []string{c.donor, c.node} {
		noError(t, execOnReadOnlyServer(t, l, n, "SET sql_log_bin = 0", "CREATE TABLESPACE far ADD DATAFILE '"+filepath.Join(c.tablespaceDir, n)+".ibd'"))
	}
	c.assertRefused(t, table, "outside the data directory (far)")
	noError(t, execOnReadOnlyServer(t, l, c.node, "SET sql_log_bin = 0", "DROP TABLESPACE far"))
	noError(t, execOnReadOnlyServer(t, l, c.donor, "SET sql_log_bin = 0", "DROP TABLESPACE far"))

	// The automatic copy to an empty server is refused too.
	noError(t, l.WaitForAutomaticVerification(testContext(t)))
	noError(t, l.Agents.Stop(testContext(t), c.node))
	noError(t, l.Servers.Exec(testContext(t), c.node, "STOP REPLICA", "RESET REPLICA ALL", "SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0",
		"DROP DATABASE app", "DELETE FROM baton.epochs", "DELETE FROM mysql.user WHERE user NOT REGEXP '^(baton|mysql|root)'", "SET GLOBAL super_read_only = ON"))
	noError(t, l.Agents.Start(testContext(t), c.node))
	var failure string
	waitForRejoinStatus(t, l, "the automatic copy has ended", func(st api.Status) error {
		if st.Rejoined == nil || !strings.HasPrefix(st.Rejoined.ID, "empty-") {
			return fmt.Errorf("the last rejoin is %+v", st.Rejoined)
		}
		failure = st.Rejoined.Failed
		return nil
	})
	if !strings.Contains(failure, table) {
		t.Fatalf("the automatic copy ended with %q, want a refusal that names %s", failure, table)
	}

	waitForBatonOutput(t, l, c.primary, []string{"status"}, "a reclone of "+c.node+" would be refused", table, "ENGINE=InnoDB")

	// The remedy works, also for a stopped server, whose logs only the option files can locate.
	execOn(t, l, c.primary, "ALTER TABLE app.legacy ENGINE=InnoDB")
	noError(t, l.DataDirs.Wipe(testContext(t), c.node))
	mustRunBaton(t, l, c.primary, "rejoin", c.node, "--reclone", "--from", c.primary, "--yes")
	waitSteady(t, l)
	assertRowsOnAllServers(t, l, "app.legacy", "1 one")
}

func (c recloneCase) testFilteredDonor(t *testing.T) {
	const filter = "replicate_ignore_db = archive"
	c.restartNode(t, func() { appendToFile(t, optionFilePath(c.l, c.node), filter+"\n") })
	waitSteady(t, c.l)
	requireCondition(t, c.l, c.node, cluster.UnfitAsPrimary, filter)
	assertCommandRejected(t, c.l, c.node, filter, "rejoin", c.donor, "--reclone", "--from", c.node, "--dry-run")
}

func (c recloneCase) testExternalInnoDBFiles(t *testing.T) {
	c.restartNode(t, func() {
		appendToFile(t, optionFilePath(c.l, c.node), "innodb_log_group_home_dir="+c.moveFilesOut(t, "ib_logfile*", "redo")+"\n")
	})
	waitSteady(t, c.l)
	noError(t, c.l.WaitForAutomaticVerification(testContext(t)))
	for _, n := range c.l.DataNodes() { // the lab's servers share a file system, so each needs its own path
		execOn(t, c.l, n, "SET STATEMENT sql_log_bin = 0 FOR CREATE TABLE app.far (id INT PRIMARY KEY) DATA DIRECTORY = '"+filepath.Join(c.l.Dir, n)+"'")
	}
	waitSteady(t, c.l)
	c.assertRefused(t, "innodb_log_group_home_dir", "app/far")
}

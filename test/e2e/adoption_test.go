//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest/serverbin"
	"github.com/baton-db/baton/test/lab"
)

// adoptionLab is a lab whose agents observe servers that an operator has set up.
type adoptionLab struct{ *lab.Lab }

func startAdoptionLab(t *testing.T, o lab.Options) adoptionLab {
	t.Helper()
	o.Observe, o.Defaults = true, true
	l := adoptionLab{startLab(t, o)}
	for _, n := range l.Nodes() { // only commands read the new mode until the agents restart
		l.editFile(t, n, "baton.yaml", func(text string) string { return strings.Replace(text, "mode: observe", "mode: active", 1) })
	}
	return l
}

// editFile changes a file of a node, and returns a function that restores it.
func (l adoptionLab) editFile(t *testing.T, node, name string, edit func(string) string) (restore func()) {
	t.Helper()
	file := filepath.Join(l.HostDir(node), name)
	before, err := os.ReadFile(file)
	noError(t, err)
	noError(t, os.WriteFile(file, []byte(edit(string(before))), 0o640))
	return func() { noError(t, os.WriteFile(file, before, 0o640)) }
}

// sql runs statements that are written in MySQL's current terms.
func (l adoptionLab) sql(t *testing.T, node string, statements ...string) {
	t.Helper()
	text := strings.Join(statements, "; ")
	if l.Flavor == flavor.MariaDB {
		text = strings.NewReplacer("REPLICATION SOURCE", "MASTER", "SOURCE_AUTO_POSITION = 0", "MASTER_USE_GTID = no",
			", GET_SOURCE_PUBLIC_KEY = 1", "", "SOURCE_", "MASTER_").Replace(text)
	} else if flavor.IsMySQL57(l.Version) {
		text = flavor.TranslatorForVersion(l.Version).Translate(strings.ReplaceAll(text, ", GET_SOURCE_PUBLIC_KEY = 1", ""))
	}
	noError(t, l.Servers.Exec(testContext(t), node, text))
}

func (l adoptionLab) waitForValue(t *testing.T, node, query, want string) {
	t.Helper()
	waitForCondition(t, query+" returns "+want+" on "+node, func(ctx context.Context) error {
		if got, err := l.Servers.QueryValue(ctx, node, query); err != nil || got != want {
			return fmt.Errorf("got %q, %v", got, err)
		}
		return nil
	})
}

const adoptedRowsQuery = "SELECT GROUP_CONCAT(id ORDER BY id) FROM app.writes"

func insertAdoptedRow(id int) string {
	return fmt.Sprintf("INSERT INTO app.writes VALUES (0, %d, 0, 0)", id)
}

// followByFilePosition makes a server replicate from the current end of the source's binary log.
func (l adoptionLab) followByFilePosition(t *testing.T, replica, source string) {
	t.Helper()
	base, err := l.Servers.QueryValue(testContext(t), source, "SELECT @@log_bin_basename")
	noError(t, err)
	files, err := filepath.Glob(base + ".[0-9]?????")
	noError(t, err)
	last, err := os.Stat(files[len(files)-1])
	noError(t, err)
	l.sql(t, replica, "STOP REPLICA", fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_USER = 'baton_repl', SOURCE_PASSWORD = '%s', "+
		"SOURCE_AUTO_POSITION = 0, SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %d, SOURCE_CONNECT_RETRY = 1, GET_SOURCE_PUBLIC_KEY = 1",
		l.HostAddress(source), l.Secrets.Replication, last.Name(), last.Size()), "START REPLICA")
}

func (l adoptionLab) restartServer(t *testing.T, node string) {
	t.Helper()
	noError(t, l.Servers.Stop(testContext(t), node))
	noError(t, l.Servers.Start(testContext(t), node))
}

// activate restarts the agents of the nodes in active mode.
func (l adoptionLab) activate(t *testing.T, nodes ...string) {
	t.Helper()
	for _, n := range nodes {
		noError(t, l.Agents.SetMode(testContext(t), n, cluster.ModeActive))
	}
}

// assertCommand runs a command line on a node's host, and checks its success and its output.
func (l adoptionLab) assertCommand(t *testing.T, node, command string, succeeds bool, texts ...string) {
	t.Helper()
	if strings.HasPrefix(command, "baton setup") && l.Flavor == flavor.MySQL {
		command += " --client " + serverbin.ToolPath(l.Program, "mysql")
	}
	words := strings.Fields(strings.Replace(command, "baton", testEnv.binary+" --config "+l.ConfigFile(node), 1))
	cmd := exec.CommandContext(testContext(t), "ip", append([]string{"netns", "exec", l.Network.Namespace(node)}, words...)...)
	bin := t.TempDir() // a lab host has no systemd, and must not use this machine's
	noError(t, os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\nexit 1\n"), 0o755))
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	isExpected := (err == nil) == succeeds
	for _, text := range texts {
		isExpected = isExpected && strings.Contains(string(out), text)
	}
	if !isExpected {
		t.Errorf("%s on %s returned %v; want success = %t and the texts %q:\n%s", command, node, err, succeeds, texts, out)
	}
}

// waitForBootstrapRefusal waits until the agents say why they start no cluster.
func (l adoptionLab) waitForBootstrapRefusal(t *testing.T, text string) {
	t.Helper()
	noError(t, waitStatus(testContext(t), l.Lab, "the agents refuse to start the cluster", []string{"db1"}, func(st api.Status) error {
		if st.HasRecord {
			t.Fatalf("the cluster has started with the primary %q", st.Primary)
		}
		if out, _ := runBaton(t, l.Lab, "db1", "status"); !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return fmt.Errorf("baton status prints:\n%s", out)
		}
		return nil
	}))
}

func TestAdoption_MySQLWithoutGTIDsLosesNoRows(t *testing.T) {
	t.Parallel()
	l := startAdoptionLab(t, lab.Options{Flavor: flavor.MySQL, Settings: []string{"replicate_same_server_id=OFF"}})
	l.sql(t, "db1", insertAdoptedRow(1)) // this GTID must not count as evidence later
	for _, n := range []string{"db2", "db3"} {
		l.waitForValue(t, n, adoptedRowsQuery, "1")
		l.followByFilePosition(t, n, "db1")
	}
	const remedy = "Enabling GTID Transactions Online"
	for _, mode := range []string{"ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF"} {
		for _, n := range []string{"db3", "db2", "db1"} {
			l.sql(t, n, "SET GLOBAL gtid_mode = "+mode)
		}
		l.assertCommand(t, "db1", "baton setup --restart-server --dry-run", false, "gtid_mode is "+mode, remedy)
	}
	l.assertCommand(t, "db2", "baton config check", false, remedy)
	l.assertCommand(t, "db2", "baton setup --restart-server", false, "it replicates from", remedy)

	// The operator enables GTIDs by restarts anyway. Only db3 receives the write in between.
	l.restartServer(t, "db2")
	l.sql(t, "db1", insertAdoptedRow(2))
	l.waitForValue(t, "db3", adoptedRowsQuery, "1,2")
	l.restartServer(t, "db3")
	l.restartServer(t, "db1")
	l.activate(t, l.Nodes()...)
	waitUntilPrimary(t, l.Lab, "db1")
	l.waitForValue(t, "db1", "SELECT @@read_only", "0")
	l.sql(t, "db1", insertAdoptedRow(3))
	l.waitForValue(t, "db3", adoptedRowsQuery, "1,2,3")
	waitForCondition(t, "the channel of db2 fails", func(ctx context.Context) error {
		status, err := l.Replication.Status(ctx, "db2")
		if status["Auto_Position"] == "1" {
			t.Fatal("db2 was switched to auto-positioning, which skips row 2")
		}
		if !strings.Contains(status["Last_IO_Error"], "anonymous") {
			return fmt.Errorf("its status is %v, %v", status, err)
		}
		return nil
	})
	waitForConditionDetail(t, l.Lab, "db2", cluster.PositionUnverified, "by file and position")
	noError(t, waitForSwitchoverCandidate(testContext(t), l.Lab, "db1", "db3"))
	l.assertCommand(t, "db1", "baton switchover --to db2", false, "by file and position")

	// The hold survives the removal of the channel and a restart of the agent.
	l.sql(t, "db2", "STOP REPLICA", "RESET REPLICA ALL")
	l.activate(t, "db2")
	waitForConditionDetail(t, l.Lab, "db2", cluster.PositionUnverified, "does not describe")
	retryBatonUntilSuccess(t, l.Lab, "db1", "rejoin", "db2", "--yes")
	waitSteady(t, l.Lab)
	l.waitForValue(t, "db2", adoptedRowsQuery, "1,2,3")

	l.sql(t, "db1", "SET GLOBAL gtid_mode = ON_PERMISSIVE")
	waitForConditionDetail(t, l.Lab, "db1", cluster.GTIDsDisabled, "gtid_mode")
}

func TestAdoption_EmptyGTIDSetsAreNotEqualData(t *testing.T) {
	t.Parallel()
	l := startAdoptionLab(t, lab.Options{Flavor: flavor.MySQL, Witness: true})
	writeWithoutGTID := func(node string, id int) {
		l.sql(t, node, "SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF", insertAdoptedRow(id), "SET GLOBAL super_read_only = ON")
	}
	l.sql(t, "db2", "STOP REPLICA", "RESET REPLICA ALL")
	writeWithoutGTID("db1", 1)
	writeWithoutGTID("db2", 1)
	writeWithoutGTID("db2", 2)
	l.activate(t, l.Nodes()...)
	l.waitForBootstrapRefusal(t, "do not show which has the newest data")

	// The operator repairs db1. No client writes, so Baton's own transaction must verify its position.
	writeWithoutGTID("db1", 2)
	l.sql(t, "db2", "SET GLOBAL read_only = OFF")
	l.followByFilePosition(t, "db1", "db2")
	waitUntilPrimary(t, l.Lab, "db2")
	waitSteady(t, l.Lab)
	noError(t, l.Agents.Switchover(testContext(t), "db1"))
}

func TestAdoption_MariaDBMasterMasterKeepsRolesAndRows(t *testing.T) {
	t.Parallel()
	l := startAdoptionLab(t, lab.Options{Flavor: flavor.MariaDB, Witness: true})
	l.followByFilePosition(t, "db2", "db1")
	l.sql(t, "db1", insertAdoptedRow(1))
	l.waitForValue(t, "db2", adoptedRowsQuery, "1")
	l.sql(t, "db2", "SET GLOBAL read_only = OFF")
	l.assertCommand(t, "db2", "baton setup", true, "read-only, because it is a replica")

	// db1 has the clients and a source, needs a restart, and its replica is disconnected.
	l.sql(t, "db2", "STOP REPLICA")
	restore := l.editFile(t, "db1", "my.cnf", func(text string) string { return text + "log_slave_updates=OFF\nread_only=OFF\n" })
	l.restartServer(t, "db1")
	restore()
	l.followByFilePosition(t, "db1", "db2")
	l.sql(t, "db1", insertAdoptedRow(2))
	l.assertCommand(t, "db1", "baton setup --restart-server", true, "restart the server", "stays writable")
	if writable := l.Servers.WritableNodes(testContext(t)); fmt.Sprint(writable) != "[db1]" {
		t.Errorf("after setup, %v are writable, want db1", writable)
	}
	if status, err := l.Replication.Status(testContext(t), "db1"); status["Replica_IO_Running"] == "No" || status["Replica_SQL_Running"] != "Yes" {
		t.Errorf("setup has left the channel of db1 stopped (%v)", err)
	}

	// The file position of db2 is correct, but its gtid_slave_pos claims row 2.
	position, err := l.Servers.QueryValue(testContext(t), "db1", "SELECT @@gtid_binlog_pos")
	noError(t, err)
	l.sql(t, "db2", "SET GLOBAL gtid_slave_pos = '"+position+"'")
	l.activate(t, l.Nodes()...)
	waitSteady(t, l.Lab)
	noError(t, l.Agents.Switchover(testContext(t), "db2"))
	if rows, err := l.Servers.QueryValue(testContext(t), "db2", adoptedRowsQuery); rows != "1,2" {
		t.Errorf("the new primary has the rows %q (%v), want 1,2", rows, err)
	}
}

func TestSiteMissing_IsRefusedOrReported(t *testing.T) {
	t.Parallel()
	l := adoptionLab{startLab(t, lab.Options{Defaults: true, Sites: []string{"a", "", "b"}})}
	l.assertCommand(t, "db1", "baton config check", false, "db2 has no site")
	l.assertCommand(t, "db1", "baton init --from "+l.ConfigFile("db1")+" --dir "+filepath.Join(t.TempDir(), "new"), false, "db2 has no site")
	st, err := l.Agents.Status(testContext(t), "db1")
	noError(t, err)
	if f := st.Sites[0].IfLost; f.Outcome != cluster.LossUnknown || !f.MayLoseWrites {
		t.Fatalf("the forecast for the loss of site %q is %+v", st.Sites[0].Name, f)
	}
	waitForConditionDetail(t, l.Lab, "db2", cluster.SiteMissing, "nodes[db2].site")
	l.assertCommand(t, "db1", "baton config set automation.cool_down=7m --dry-run", true)
	l.assertCommand(t, "db1", "baton config set nodes[db2].site=a", true)
	waitConditionClearedOnAllNodes(t, l.Lab, cluster.SiteMissing)
	waitSteady(t, l.Lab)
	l.assertCommand(t, "db1", `baton config set nodes[db2].site=""`, false, "db2 has no site")
}

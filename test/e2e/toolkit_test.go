//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/test/lab"
)

// TestPerconaToolkit_SurvivesSwitchoverAndFailover runs the commands of docs/operate/load.md: sysbench, pt-heartbeat and
// pt-online-schema-change through a switchover and a failover, and then pt-table-checksum.
func TestPerconaToolkit_SurvivesSwitchoverAndFailover(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"sysbench", "pt-heartbeat", "pt-online-schema-change", "pt-table-checksum"} {
		endpointtest.FindProgram(t, program)
	}
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true})
			waitSteady(t, l)
			workload := lab.SysbenchOptions{Tables: 1, Rows: 2000, Threads: 2, Rate: 20}
			noError(t, l.Sysbench.Prepare(testContext(t), workload))
			noError(t, l.Sysbench.Start(testContext(t), workload))
			execOn(t, l, currentPrimary(t, l), "CREATE TABLE app.heartbeat (id INT PRIMARY KEY, ts VARCHAR(26) NOT NULL)",
				"INSERT INTO app.heartbeat VALUES (1, '')")
			heartbeat := startTool(t, l, "app", "pt-heartbeat", "--update", "--database=app", vipDSN(l))
			awaitHeartbeat(t, l)

			interruptSchemaChange(t, l, func(old string) {
				mustRunBaton(t, l, old, "switchover")
			})
			interruptSchemaChange(t, l, func(old string) {
				mustInjectFault(t, l, "power", old)
				waitForNewPrimary(t, l, old)
				_, err := l.Faults.Heal(testContext(t))
				noError(t, err)
				noError(t, l.RestoreSteadyState(testContext(t))) // the old primary may have an unacknowledged transaction
			})
			if code, out := startSchemaChange(t, l).wait(); code != 0 {
				t.Fatalf("the repeated schema change exited with code %d:\n%s", code, out)
			}
			for _, node := range l.DataNodes() {
				awaitValue(t, l, node, hasNewColumnSQL, "1")
			}

			// The checksums must be correct even while clients write.
			if differing := checksumReplicas(t, l); len(differing) > 0 {
				t.Errorf("replicas differ: %v", differing)
			}
			result, err := l.Sysbench.Stop(testContext(t))
			noError(t, err)
			t.Logf("sysbench: %d transactions, %d reconnects", result.Transactions, result.Reconnects)
			heartbeat.stop()
			testChecksumFindsChangedRow(t, l)
			if flavorName == flavor.MariaDB {
				testPrivilegedHeartbeatIsReported(t, l)
			}
		})
	}
}

const hasNewColumnSQL = "SELECT COUNT(*) FROM information_schema.columns WHERE table_name = 'sbtest1' AND column_name = 'note'"

// interruptSchemaChange changes the primary while pt-online-schema-change copies rows. The tool
// fails and leaves its triggers and its new table behind. sysbench and pt-heartbeat continue.
func interruptSchemaChange(t *testing.T, l *lab.Lab, movePrimary func(old string)) {
	t.Helper()
	old := currentPrimary(t, l)
	execOn(t, l, old, "ANALYZE TABLE app.sbtest1") // a table that seems empty is copied in one chunk
	change := startSchemaChange(t, l, "--chunk-size=1", "--sleep=0.2")
	const triggers = "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = 'app'"
	noError(t, lab.WaitUntil(testContext(t), "the schema change copies rows", func(context.Context) error {
		if out := change.output(); !strings.Contains(out, "Copying approximately") {
			return fmt.Errorf("pt-online-schema-change printed %q", out)
		}
		return nil
	}))
	movePrimary(old)
	noError(t, lab.WaitUntil(testContext(t), "the schema change fails, or waits for the promoted replica", func(context.Context) error {
		switch out := change.output(); {
		case strings.Contains(out, "was not altered"):
			return nil
		case strings.Contains(out, "is stopped.  Waiting"): // the primary has changed during its check of the lag
			return change.cmd.Process.Signal(syscall.SIGTERM)
		default:
			return fmt.Errorf("pt-online-schema-change printed %q", out)
		}
	}))
	if code, out := change.wait(); code == 0 || !strings.Contains(out, "was not altered") {
		t.Fatalf("the interrupted schema change exited with code %d:\n%s", code, out)
	}
	noError(t, l.Sysbench.AwaitCommits(testContext(t)))
	waitSteady(t, l)
	awaitHeartbeat(t, l)

	primary := currentPrimary(t, l)
	awaitValue(t, l, primary, hasNewColumnSQL, "0")
	awaitValue(t, l, primary, triggers, "3")
	execOn(t, l, primary, "DROP TRIGGER app.pt_osc_app_sbtest1_ins", "DROP TRIGGER app.pt_osc_app_sbtest1_upd",
		"DROP TRIGGER app.pt_osc_app_sbtest1_del", "DROP TABLE app._sbtest1_new")
	waitSteady(t, l)
}

func startSchemaChange(t *testing.T, l *lab.Lab, options ...string) *runningTool {
	t.Helper()
	return startTool(t, l, "boss", "pt-online-schema-change", slices.Concat(options, toolkitFlavorOptions(l),
		[]string{"--alter=ADD COLUMN note INT", "--execute", vipDSN(l) + ",D=app,t=sbtest1"})...)
}

// toolkitFlavorOptions returns the Percona Toolkit options that differ by flavor. Percona Toolkit
// 3.2 finds replicas with statements that MySQL 8.4 has removed, and cannot read the default
// EXPLAIN format of MySQL 9.
func toolkitFlavorOptions(l *lab.Lab) []string {
	if l.Flavor == flavor.MySQL {
		return []string{"--recursion-method=none", "--set-vars=explain_format=TRADITIONAL"}
	}
	return []string{"--recursion-method=hosts"}
}

// awaitHeartbeat waits until every server has a heartbeat that was written after the call.
func awaitHeartbeat(t *testing.T, l *lab.Lab) {
	t.Helper()
	before, err := l.Servers.QueryValue(testContext(t), currentPrimary(t, l), "SELECT ts FROM app.heartbeat")
	noError(t, err)
	for _, node := range l.DataNodes() {
		awaitValue(t, l, node, fmt.Sprintf("SELECT ts > '%s' FROM app.heartbeat", before), "1")
	}
}

// checksumReplicas runs pt-table-checksum and returns the tables that differ, as "node db.table".
// No node may have errant transactions afterwards.
func checksumReplicas(t *testing.T, l *lab.Lab) (differing []string) {
	t.Helper()
	code, out := startTool(t, l, "boss", "pt-table-checksum", append(toolkitFlavorOptions(l),
		"--no-check-binlog-format", "--ignore-databases=mysql,sys,baton", vipDSN(l))...).wait()
	if !strings.Contains(out, "app.sbtest1") {
		t.Fatalf("pt-table-checksum exited with code %d:\n%s", code, out)
	}
	primary := currentPrimary(t, l)
	const lastRun = "SELECT CONCAT(COUNT(*), ' ', SUM(CRC32(CONCAT(master_crc, ts)))) FROM percona.checksums"
	want, err := l.Servers.QueryValue(testContext(t), primary, lastRun)
	noError(t, err)
	for _, node := range replicaNames(l, primary) {
		awaitValue(t, l, node, lastRun, want)
		tables, err := l.Servers.QueryValue(testContext(t), node, "SELECT GROUP_CONCAT(DISTINCT db, '.', tbl) FROM percona.checksums "+
			"WHERE NOT (master_cnt <=> this_cnt AND master_crc <=> this_crc)")
		noError(t, err)
		if tables != "" {
			differing = append(differing, node+" "+tables)
		}
	}
	wantCode := 0
	if len(differing) > 0 && l.Flavor == flavor.MariaDB {
		wantCode = 16 // TABLE_DIFF
	}
	if code != wantCode {
		t.Errorf("pt-table-checksum exited with code %d, want %d:\n%s", code, wantCode, out)
	}
	waitSteady(t, l)
	noError(t, waitStatus(testContext(t), l, "no node has errant transactions", l.DataNodes(), func(st api.Status) error {
		if slices.ContainsFunc(st.Nodes, func(r api.NodeStatus) bool { return r.Errant != "" || r.Held != "" }) {
			return fmt.Errorf("the node statuses are %+v", st.Nodes)
		}
		return nil
	}))
	return differing
}

func testChecksumFindsChangedRow(t *testing.T, l *lab.Lab) {
	t.Helper()
	node := replicaNames(l, currentPrimary(t, l))[1]
	noError(t, l.WaitForAutomaticVerification(testContext(t)))
	noError(t, execOnReadOnlyServer(t, l, node, "SET sql_log_bin = 0", "UPDATE app.sbtest1 SET pad = 'changed' ORDER BY id LIMIT 1"))
	if got, want := checksumReplicas(t, l), []string{node + " app.sbtest1"}; !slices.Equal(got, want) {
		t.Errorf("the differences are %v, want %v", got, want)
	}
}

// testPrivilegedHeartbeatIsReported runs pt-heartbeat as root on a replica. MariaDB lets it write
// there despite --check-read-only. Baton must hold the replica, and a rewind must repair it.
func testPrivilegedHeartbeatIsReported(t *testing.T, l *lab.Lab) {
	t.Helper()
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	code, out := startTool(t, l, "root", "pt-heartbeat", "--update", "--check-read-only", "--run-time=1", "--database=app",
		"S="+filepath.Join(l.Dir, node, "mysqld.sock")).wait()
	if code != 0 {
		t.Fatalf("pt-heartbeat exited with code %d:\n%s", code, out)
	}
	waitUntilNodeHeld(t, l, node)
	retryBatonUntilSuccess(t, l, primary, "rejoin", node, "--rewind", "--yes")
	waitSteady(t, l)
}

func vipDSN(l *lab.Lab) string { return "h=" + l.WriterVIPs()[0].String() }

// runningTool is a Percona Toolkit process that runs on the client host.
type runningTool struct {
	cmd    *exec.Cmd
	log    string
	cancel context.CancelFunc
}

func startTool(t *testing.T, l *lab.Lab, user, program string, args ...string) *runningTool {
	t.Helper()
	dir := t.TempDir()
	login, text := filepath.Join(dir, "login.cnf"), "[client]\nuser="+user+"\n"
	if user != "root" {
		text += "password=" + l.Secrets.App + "\n"
	}
	noError(t, os.WriteFile(login, []byte(text), 0o600))
	log, err := os.Create(filepath.Join(dir, "output"))
	noError(t, err)
	defer log.Close()

	ctx, cancel := context.WithCancel(testContext(t))
	// Without --no-version-check the tools contact their vendor.
	cmd := exec.CommandContext(ctx, "ip", slices.Concat([]string{"netns", "exec", l.Network.Namespace(l.ClientHosts()[0]),
		program, "--no-version-check", "--defaults-file=" + login}, args)...)
	cmd.Stdout, cmd.Stderr = log, log
	tool := &runningTool{cmd: cmd, log: log.Name(), cancel: cancel}
	noError(t, cmd.Start())
	t.Cleanup(func() {
		if tool.stop(); t.Failed() {
			t.Logf("%s printed:\n%s", program, tool.output())
		}
	})
	return tool
}

func (r *runningTool) output() string {
	b, _ := os.ReadFile(r.log)
	return string(b)
}

func (r *runningTool) wait() (exitCode int, output string) {
	_ = r.cmd.Wait() // the caller checks the exit code
	return r.cmd.ProcessState.ExitCode(), r.output()
}

func (r *runningTool) stop() {
	r.cancel()
	r.wait()
}

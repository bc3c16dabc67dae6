package errant

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// newTestArchive returns a crashBinlogArchive for a server, and a pointer to the condition that it
// reports.
func newTestArchive(t *testing.T, d *divergedServer, limit int64) (*crashBinlogArchive, *string) {
	t.Helper()
	dir := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	var condition string
	o := Options{Cluster: "shop", Node: "db3", AuditDir: filepath.Join(dir, "lost"),
		Flavor: flavor.MariaDB, BinlogProgram: "mariadb-binlog",
		Database: d.driver, MaxSavedLogBytes: func() int64 { return limit }, Log: log, OnDropped: func(reason cluster.Reason, detail, _ string) {
			if reason == cluster.RecoveryTruncatedBinlog {
				condition = detail
			}
		}}
	a := &auditor{Options: o, wake: make(chan struct{}, 1),
		fetchRowStates: func(_ context.Context, _ cluster.NodeName, q rowStatesRequest) (r rowStatesResponse, err error) {
			for range q.Rows {
				r.States = append(r.States, txreport.RowMatchesBefore)
			}
			return r, nil
		}}
	return &crashBinlogArchive{Options: o, auditor: a, dir: filepath.Join(dir, "dead-log"), wake: make(chan struct{}, 1),
		handledIncarnations: map[string]bool{}}, &condition
}

// observeState returns the node state that the main loop would report for the server.
func (d *divergedServer) observeState(t *testing.T, settled bool, others ...gtid.Set) nodeState {
	t.Helper()
	o, err := d.driver.Observe(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return nodeState{self: "db3", record: cluster.Record{Epoch: 7, Primary: "db1"}, server: o.Server,
		primaryEpoch: PrimaryEpoch{Epoch: 5, Incarnation: o.Server.Incarnation}, isClusterSteady: settled, peerPositions: others}
}

// A primary's server is killed with a transaction in its log that crash recovery then removes
// (init_rpl_role). No other node has it, and afterwards neither does the server. The report is
// written from the copy that was made before the restart.
func TestSavedBinlog_ReportsTransactionsDroppedByCrashRecovery(t *testing.T) {
	d := newServerWithClient(t, "--init-rpl-role=SLAVE")
	d.Exec(t, "SET GLOBAL read_only = 0", "CREATE DATABASE app",
		"CREATE TABLE app.t (id INT PRIMARY KEY, v VARCHAR(50)) ENGINE=InnoDB", "INSERT INTO app.t VALUES (1, 'one')")
	primary := gtid.MustParse(d.gtidState())
	logs, condition := newTestArchive(t, d, 1<<20)
	s := d.observeState(t, true, primary)
	logs.updateNodeState(s)
	if err := logs.checkSavedLogs(testContext(t)); err != nil {
		t.Fatal(err)
	}

	d.killWithWaitingCommit(t)
	dead := s
	dead.server.State = cluster.ServerStopped
	logs.updateNodeState(dead)
	logs.SaveBinlogAfterCrash(testContext(t))
	if kept, err := logs.listSavedLogs(); err != nil || len(kept) != 1 || !logs.isBinlogHandled(s.primaryEpoch.Incarnation) {
		t.Fatalf("saved logs: %v, %v", kept, err)
	}
	d.StartProcess(t)
	if n := d.QueryValue(t, "SELECT COUNT(*) FROM app.t"); n != "1" {
		t.Fatalf("recovery dropped nothing: %s rows", n)
	}
	back := d.observeState(t, false, primary)
	back.primaryEpoch = s.primaryEpoch
	logs.updateNodeState(back)
	if err := logs.checkSavedLogs(testContext(t)); err != nil || *condition != "" {
		t.Errorf("reported %q before the cluster settled: %v", *condition, err)
	}
	back.isClusterSteady = true
	logs.updateNodeState(back)
	if err := logs.checkSavedLogs(testContext(t)); err != nil {
		t.Fatal(err)
	}
	all, err := ListTransactionReports(logs.auditor.AuditDir)
	if err != nil || len(all) != 1 {
		t.Fatalf("%d audits, %v", len(all), err)
	}
	sum := all[0].Summary
	if !sum.DroppedByRecovery || sum.Transactions != 1 || sum.Rows != 1 || sum.AckStatus() != txreport.PossiblyAcknowledged ||
		!strings.Contains(sum.AckReason, "async") || !strings.Contains(sum.UndoInfo.Blocker, "crash recovery") {
		t.Errorf("the audit is %+v", sum)
	}
	report, err := os.ReadFile(filepath.Join(all[0].Dir, txreport.ReportFile))
	if err != nil || !strings.Contains(string(report), "'never acknowledged'") ||
		!strings.Contains(string(report), "removed these transactions from its binary log") {
		t.Errorf("unexpected report (error %v):\n%s", err, report)
	}
	if now, err := all[0].LastComparison(); err != nil || now.Unchanged != 1 {
		t.Errorf("compared with the primary: %+v, %v", now, err)
	}
	if !strings.Contains(*condition, all[0].Dir) {
		t.Errorf("the condition is %q", *condition)
	}
	if kept, err := logs.listSavedLogs(); err != nil || len(kept) != 0 {
		t.Errorf("the copy still exists: %v, %v", kept, err)
	}
	if err := os.RemoveAll(all[0].Dir); err != nil {
		t.Fatal(err)
	}
	if err := logs.checkSavedLogs(testContext(t)); err != nil || *condition != "" {
		t.Errorf("the audit was deleted, but the condition is %q, %v", *condition, err)
	}
}

func (d *divergedServer) killWithWaitingCommit(t *testing.T) {
	// A commit that waits for an acknowledgement that never arrives is in the log, but is only
	// prepared in the storage engine.
	d.Exec(t, "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC",
		"SET GLOBAL rpl_semi_sync_master_wait_no_slave = ON", "SET GLOBAL rpl_semi_sync_master_timeout = 3600000",
		"SET GLOBAL rpl_semi_sync_master_enabled = ON")
	waiting := d.Client(t, "baton_loader", "l")
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = waiting.ExecContext(context.Background(), "INSERT INTO app.t VALUES (2, 'never acknowledged')")
	}()
	d.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'")
	d.Kill(t)
	<-ended
}

func TestSavedBinlog_ReportsUnknownTransactionsOfEncryptedLog(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	must(t, os.WriteFile(keys, []byte("1;"+strings.Repeat("5a", 32)+"\n"), 0o600))
	keyOptions := []string{"--plugin-load-add=file_key_management", "--file-key-management-filename=" + keys}
	d := newServerWithClient(t, append(keyOptions, "--encrypt-binlog", "--init-rpl-role=SLAVE")...)
	d.Exec(t, "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT)")
	logs, condition := newTestArchive(t, d, 1<<20)
	logs.auditor.StateDir = t.TempDir()
	must(t, logs.auditor.RecordConsumers([]string{"cdc@outside"}, time.Now()))
	for i, crash := range []func(*testing.T){func(t *testing.T) { d.Kill(t) }, d.killWithWaitingCommit} {
		s := d.observeState(t, true)
		logs.updateNodeState(s)
		must(t, logs.checkSavedLogs(t.Context()))
		crash(t)
		logs.SaveBinlogAfterCrash(t.Context())
		d.StartProcess(t)
		logs.updateNodeState(d.observeState(t, true))
		must(t, logs.checkSavedLogs(t.Context()))
		if strings.Contains(*condition, "unknown transactions") != (i == 1) {
			t.Fatalf("crash %d: the condition is %q", i, *condition)
		}
	}
	dir := filepath.Join(logs.AuditDir, "7")
	read := exec.Command("bash", append([]string{"-ec", `../../../docs/examples/restore/decrypt-binlogs.sh "$0/binlog" "$@"
		cat "$0/report.txt"; $DECODER -v "$0"/binlog/*`, dir}, keyOptions...)...)
	read.Env = append(os.Environ(), "SERVER="+d.ToolPath("mariadbd"), "DECODER="+d.ToolPath("mariadb-binlog")+" --no-defaults")
	out, err := read.CombinedOutput()
	for _, want := range []string{"cdc@outside", "crash recovery removed", "never acknowledged"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("the report and its log lack %q (%v):\n%s", want, err, out)
		}
	}
}

// The copy is deleted once the restarted server is known to have all of its transactions.
func TestSavedBinlog_IsDeletedIfCrashRecoveryDroppedNothing(t *testing.T) {
	d := newServerWithClient(t)
	d.Exec(t, "SET GLOBAL read_only = 0", "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY) ENGINE=InnoDB")
	primary := gtid.MustParse(d.gtidState())
	d.Exec(t, "INSERT INTO app.t VALUES (1)") // no other node has this, but it survives the crash
	logs, condition := newTestArchive(t, d, 1<<20)
	s := d.observeState(t, true, primary)
	logs.updateNodeState(s)
	if err := logs.checkSavedLogs(testContext(t)); err != nil {
		t.Fatal(err)
	}
	d.Kill(t)
	dead := s
	dead.server.State = cluster.ServerStopped

	for name, of := range map[string]func() *nodeState{
		"this incarnation was not the primary": func() *nodeState { x := dead; x.primaryEpoch.Incarnation = "another"; return &x },
		"the node was never the primary":       func() *nodeState { x := dead; x.primaryEpoch = PrimaryEpoch{}; return &x },
		"its epoch ended and it became a replica": func() *nodeState {
			x := dead
			x.primaryEpoch.FinalPosition, x.server.Replica.Source = primary, "db1"
			return &x
		},
		"keep_log is 0": func() *nodeState { logs.MaxSavedLogBytes = func() int64 { return 0 }; x := dead; return &x },
	} {
		logs.updateNodeState(*of())
		logs.SaveBinlogAfterCrash(testContext(t))
		if kept, err := logs.listSavedLogs(); err != nil || len(kept) != 0 {
			t.Errorf("%s, but the log was saved: %v, %v", name, kept, err)
		}
		logs.MaxSavedLogBytes, logs.handledIncarnations = func() int64 { return 1 << 20 }, map[string]bool{}
	}
	logs.updateNodeState(dead)
	logs.SaveBinlogAfterCrash(testContext(t))
	if kept, err := logs.listSavedLogs(); err != nil || len(kept) != 1 {
		t.Fatalf("saved logs: %v, %v", kept, err)
	}
	d.StartProcess(t)
	back := d.observeState(t, true, primary)
	back.primaryEpoch = s.primaryEpoch
	logs.updateNodeState(back)
	if err := logs.checkSavedLogs(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if kept, err := logs.listSavedLogs(); err != nil || len(kept) != 0 || *condition != "" {
		t.Errorf("saved logs: %v, condition %q, %v", kept, *condition, err)
	}
}

// If the log cannot be copied, the server is started anyway, and every later audit notes that
// transactions may be missing.
func TestSavedBinlog_CopyFailureIsRecorded(t *testing.T) {
	logs, _ := newTestArchive(t, &divergedServer{}, 1<<20)
	logs.updateNodeState(nodeState{self: "db3", server: cluster.ServerFact{Incarnation: "first"}, primaryEpoch: PrimaryEpoch{Epoch: 5, Incarnation: "first"}})
	logs.SaveBinlogAfterCrash(testContext(t))
	kept, err := logs.listSavedLogs()
	if err != nil || len(kept) != 1 {
		t.Fatalf("saved metadata: %v, %v", kept, err)
	}
	for _, k := range kept {
		if len(k.Logs) != 0 || len(k.Notes) != 1 || !strings.Contains(k.Notes[0], "could not be saved: find the crashed server's binary logs") {
			t.Errorf("saved metadata: %+v", k)
		}
	}

	again := &crashBinlogArchive{dir: logs.dir, handledIncarnations: map[string]bool{}}
	if err := again.loadSavedLogs(); err != nil || !again.isBinlogHandled("first") {
		t.Errorf("a new agent does not know about the saved log: %v", err)
	}
	if n := (PrimaryEpoch{LogNotSaved: true}).auditWarnings(); len(n) != 1 || len((PrimaryEpoch{}).auditWarnings()) != 0 {
		t.Errorf("notes for a server that was restarted externally: %v", n)
	}
	for range maxSavedLogs + 2 {
		logs.currentState.primaryEpoch.Incarnation += "x"
		logs.currentState.server.Incarnation = logs.currentState.primaryEpoch.Incarnation
		logs.SaveBinlogAfterCrash(testContext(t))
	}

	if kept, err := logs.listSavedLogs(); err != nil || len(kept) > maxSavedLogs {
		t.Errorf("%d copies are kept, %v", len(kept), err)
	}
}

// newServerWithClient starts a real server with the given options, and creates an account for a
// client.
func newServerWithClient(t *testing.T, args ...string) *divergedServer {
	t.Helper()
	d := newDivergedServer(t, args...)
	d.t = t
	d.ExecUnlogged(t, "CREATE USER baton_loader IDENTIFIED BY 'l'", "GRANT ALL ON *.* TO baton_loader")
	return d
}

func TestDroppedTransactions_NoticeDoesNotHideWarning(t *testing.T) {
	got := map[cluster.Reason]string{}
	o := Options{AuditDir: t.TempDir(), OnDropped: func(reason cluster.Reason, detail, _ string) { got[reason] = detail }}
	for unacknowledged, name := range []string{"possibly", "certainly-not"} {
		dir := filepath.Join(o.AuditDir, name)
		summary := txreport.Summary{DroppedByRecovery: true, Transactions: 1, Unacknowledged: unacknowledged}
		if err := errors.Join(os.Mkdir(dir, 0o700), atomicfile.WriteJSON(filepath.Join(dir, txreport.SummaryFile), summary)); err != nil {
			t.Fatal(err)
		}
	}
	(&crashBinlogArchive{Options: o, auditor: &auditor{Options: o}}).updateDroppedCondition()
	if !strings.Contains(got[cluster.RecoveryTruncatedBinlog], "possibly") || !strings.Contains(got[cluster.UnacknowledgedDropped], "certainly-not") {
		t.Errorf("the conditions are %v", got)
	}
}

func TestDroppedTransactions_WarningEndsSoonAfterReportIsMoved(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		warnings := make(chan string, 2)
		o := Options{AuditDir: t.TempDir(), OnDropped: func(reason cluster.Reason, detail, _ string) {
			if reason == cluster.RecoveryTruncatedBinlog {
				warnings <- detail
			}
		}}
		dir, summary := filepath.Join(o.AuditDir, "7"), txreport.Summary{DroppedByRecovery: true, Transactions: 1}
		if err := errors.Join(os.Mkdir(dir, 0o700), atomicfile.WriteJSON(filepath.Join(dir, txreport.SummaryFile), summary)); err != nil {
			t.Fatal(err)
		}
		go (&crashBinlogArchive{Options: o, auditor: &auditor{Options: o}, dir: t.TempDir()}).run(t.Context())
		first, movedAt := <-warnings, time.Now() // the clock is simulated
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if second := <-warnings; first == "" || second != "" || time.Since(movedAt) > time.Second {
			t.Errorf("the warning changed from %q to %q after %s", first, second, time.Since(movedAt))
		}
	})
}

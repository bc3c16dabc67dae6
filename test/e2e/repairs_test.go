//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab/operator"
)

// repairCases has a row for each repair that `baton status` prints. TestEveryRepair_HasALabTest in
// internal/api reads the fields reason and repair from this file.
var repairCases = []statusCase{
	// Locks and connections
	{name: "backup-lock", reason: cluster.WritesLocked, repair: "KILL *;", begin: injectNamedFault("backup-lock"), want: []string{`\A\w+: clients cannot write.*\(down`,
		`critical +PRIMARY: writes-locked: .* held by \w+ from localhost \(connection \d+, idle for \d+s\) \(began [1-9]`}},
	{name: "backup behind a query", reason: cluster.WritesLocked, repair: "KILL *;", lab: "pair", onlyOn: flavor.MySQL, begin: (*incident).blockBackup,
		want: []string{`tables: .*app\.writes.* waits in FLUSH TABLES WITH READ LOCK; held by root .* running "SELECT SLEEP`}},
	{name: "metadata-lock", reason: cluster.TableLocked, repair: "KILL *;", begin: injectNamedFault("metadata-lock"),
		want: []string{`critical +PRIMARY: table-locked: .* waits in LOCK TABLES .* held by \w+ from localhost \(connection \d+, idle`}},
	{name: "schema change behind two transactions", reason: cluster.TableLocked, repair: "KILL *; KILL *;", lab: "pair", onlyOn: flavor.MySQL, begin: (*incident).blockSchemaChange,
		want: []string{`tables: app\.writes; connection \d+ waits in ALTER TABLE app\.writes; held by root`}, inBundle: map[string]string{"PRIMARY/status.json": "ALTER TABLE app.writes"}},
	{name: "row lock", reason: cluster.RowsLocked, repair: "KILL *;", begin: (*incident).lockRows, want: []string{`\A\w+: some clients cannot write`,
		`warning +PRIMARY: rows-locked: .* waits in INSERT INTO app\.writes; held by root from localhost \(connection \d+, idle`}},
	{name: "full connection pool", reason: cluster.ConnectionsExhausted, repair: "SET GLOBAL max_connections = *;", begin: (*incident).fillConnections},

	// Operators, agents and server processes
	{name: "pause", reason: cluster.ClusterPaused, repair: "baton resume", begin: (*incident).pause,
		want: []string{`\A\w+: clients can write to PRIMARY \(degraded`, `warning +paused: by \S+ \(began`}},
	{name: "release", reason: cluster.ClusterReleased, repair: "baton resume", runBy: TestRelease_KeepsClientsUntilResume},
	{name: "maintenance", reason: cluster.RejectedMaintenance, repair: "baton maintenance REPLICA off",
		begin: func(c *incident) { c.baton("maintenance", c.replica, "on") }},
	{name: "crash in a pause", reason: cluster.PrimaryDown, repair: "* start PRIMARY*", want: []string{`\A\w+: clients cannot write`, `critical +PRIMARY: primary-down`},
		begin: func(c *incident) { c.pause(); mustInjectFault(c.t, c.lab, "crash", c.primary) }},
	{name: "replica crash in a pause", reason: cluster.ServerDown, repair: "* start REPLICA*",
		begin: func(c *incident) { c.pause(); noError(c.t, killServer(c.lab, c.replica)) }},
	{name: "agent-kill", reason: cluster.NodeUnreachable, repair: "systemctl start baton", begin: injectNamedFault("agent-kill"), want: []string{`PRIMARY: node-unreachable.*\(began `}},
	{name: "two dead agents", reason: cluster.StoreUnavailable, repair: "systemctl start baton", want: []string{`PRIMARY: node-unreachable`, `REPLICA: node-unreachable`},
		begin: func(c *incident) {
			mustInjectFault(c.t, c.lab, "agent-kill", c.replica)
			mustInjectFault(c.t, c.lab, "agent-kill", c.primary)
		}},
	{name: "primary that must not be promoted", reason: cluster.PrimaryIsNeverPromote, repair: "baton switchover --to *",
		begin: func(c *incident) {
			c.baton("config", "set", "nodes["+c.primary+"].never=true")
			c.undo = func() { c.baton("config", "set", "nodes["+c.primary+"].never=false") }
		}},
	{name: "primary on the host of the witness", reason: cluster.VotesShareHost, repair: "baton switchover --to PRIMARY", lab: "two hosts", want: []string{`\(degraded`},
		begin: func(c *incident) { c.baton("switchover") }},
	{name: "expiring certificates", reason: cluster.CertificateExpiring, repair: "baton certificate renew", lab: "short certificates", begin: (*incident).placeAuthority},
	{name: "expired certificates", reason: cluster.CertificateExpired, repair: "baton certificate renew", lab: "one-minute certificates", begin: (*incident).placeAuthority,
		want: []string{`certificate-expired`}},
	{name: "renewed certificate of MariaDB", reason: cluster.ServerCertificateExpiring, repair: "FLUSH LOCAL SSL;", lab: "hardened", onlyOn: flavor.MariaDB,
		begin: func(c *incident) {
			issueServerCertificate(c.t, c.lab, c.replica, 24*time.Hour)
			execOn(c.t, c.lab, c.replica, "FLUSH LOCAL SSL")
			issueServerCertificate(c.t, c.lab, c.replica, pki.CertLifetime)
		}},
	{name: "too many wrong passwords", reason: cluster.RehearsalFailed, repair: "FLUSH LOCAL PRIVILEGES;", lab: "pair", onlyOn: flavor.MariaDB, begin: (*incident).blockReplicationUser},
	{name: "no privilege to read the accounts", reason: cluster.RehearsalIncomplete, repair: "GRANT SELECT ON mysql.* TO *;", lab: "pair", onlyOn: flavor.MariaDB,
		begin: func(c *incident) {
			execOn(c.t, c.lab, c.primary, "REVOKE SELECT ON *.* FROM baton@localhost")
			execOn(c.t, c.lab, c.primary, "KILL USER baton") // a session keeps its global privileges
			c.undo = func() {
				execOn(c.t, c.lab, c.primary, "GRANT SELECT ON *.* TO baton@localhost")
				execOn(c.t, c.lab, c.primary, "KILL USER baton")
			}
		}},
	{name: "failed hook", reason: cluster.HookFailed, repair: "baton hook clear", lab: "pair", begin: func(c *incident) { c.baton("switchover") }},

	// Replication and data
	{name: "stopped applier", reason: cluster.ReplicationStopped, repair: "START REPLICA;", want: []string{`warning +REPLICA: replication-stopped`},
		begin: func(c *incident) { pauseForManualChanges(c.t, c.lab); c.stopReplication(c.replica, "SQL_THREAD") }},
	{name: "no acknowledgement", reason: cluster.ReplicationStopped, repair: "START REPLICA;", lab: "waiting primary", begin: (*incident).stopReceivers,
		want: []string{`\A\w+: clients cannot write`, `effect +PRIMARY: commits-blocked`}},
	{name: "transaction lost in crash recovery", reason: cluster.RecoveryTruncatedBinlog, repair: "mv * *", lab: "waiting primary", onlyOn: flavor.MariaDB, begin: (*incident).crashDuringCommit},
	{name: "errant transaction", reason: cluster.Diverged, repair: "baton rejoin REPLICA --rewind",
		want:  []string{`REPLICA: errant-transactions`, `baton rejoin REPLICA --rewind`}, // a client write before the hold would rule out a rewind
		begin: func(c *incident) { c.writeOnReplica("INSERT INTO app.writes VALUES (-2, 1, 0, 0)") }},
	{name: "duplicate key", reason: cluster.ReplicaBroken, repair: "baton rejoin REPLICA --reclone", begin: (*incident).insertDuplicateKey,
		want:     []string{`REPLICA: replication-broken: .*1062.* table app\.names`},
		inBundle: map[string]string{"REPLICA/status.json": "table app.names", "REPLICA/server-errors.json": "error 1062", "REPLICA/server-variables.json": `"sync_binlog"`}},
	{name: "writes without GTIDs", reason: cluster.DataUnverified, repair: "baton verify", lab: "pair", onlyOn: flavor.MySQL, begin: (*incident).serveWithoutGTIDs},
	{name: "different row", reason: cluster.DataDiffers, repair: "baton rejoin REPLICA --reclone --force", lab: "pair",
		begin: func(c *incident) {
			c.writeOnReplica("SET sql_log_bin = 0", "INSERT INTO app.writes VALUES (-3, 1, 0, 0)")
			c.waitForReason(cluster.DataDiffers, func() { _, _ = runBaton(c.t, c.lab, c.primary, "verify") }) // it fails because of the difference
		}},
	{name: "damaged rewind state", reason: cluster.RejectedOnHold, repair: "baton rejoin REPLICA --reclone", begin: (*incident).damageRewindState},
	{name: "damaged data", reason: cluster.ServerDown, repair: "baton rejoin REPLICA --reclone", want: []string{`REPLICA: server-down: .*last error in .*ibdata1`},
		begin: func(c *incident) {
			dir, err := c.lab.Servers.QueryValue(testContext(c.t), c.replica, "SELECT @@datadir")
			noError(c.t, err)
			c.waitForStateFile("server-error-log.json")
			noError(c.t, errors.Join(os.Remove(dir+"/ibdata1"), os.WriteFile(dir+"/ibdata1", []byte("damaged"), 0o666), killServer(c.lab, c.replica)))
		}},
	{name: "damaged replication table", reason: cluster.RepairFailing, repair: "baton rejoin PRIMARY --reclone",
		begin: func(c *incident) {
			execOn(c.t, c.lab, c.primary, "SET sql_log_bin = 0", "DROP TABLE IF EXISTS mysql.gtid_slave_pos, mysql.slave_master_info")
			c.baton("switchover", "--to", c.replica)
		}},
	{name: "changed replica position", reason: cluster.HistoryChanged, repair: "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos;", onlyOn: flavor.MariaDB,
		begin: func(c *incident) { execOn(c.t, c.lab, c.primary, "SET GLOBAL gtid_slave_pos = '0-77-848902000000'") }},
	{name: "GTID reset", reason: cluster.HistoryChanged, repair: "baton rejoin REPLICA --reclone*", want: []string{`\(degraded, 1 problem\)`, `critical +PRIMARY: history-changed`},
		begin: func(c *incident) {
			execOn(c.t, c.lab, c.primary, gtidHistoryLab{Lab: c.lab, t: c.t, primary: c.primary}.resetGTIDStatement())
		}},

	// Site recovery
	{name: "recovery", reason: cluster.NodesLost, repair: "baton node readmit db2 --rewind", lab: "two sites", begin: (*incident).loseSiteAndRecover, isExternal: true,
		want: []string{`(?s)baton node readmit db2.*baton node readmit db1`}},
	{name: "returned node", reason: cluster.Superseded, repair: "baton node readmit PRIMARY", lab: "service in two sites",
		begin: func(c *incident) { c.loseSiteAndRecover(); c.shownOn = c.primary }, isExternal: true},

	// These repairs need the labs of other tests, which run them.
	{name: "changed password", reason: cluster.RehearsalFailed, repair: "sed * * | * -S * --init-command=SET sql_mode=0", runBy: TestRehearsal_RefusesSwitchoverUntilRepairedOnMySQL},
	{name: "locked account", reason: cluster.RehearsalFailed, repair: "ALTER USER IF EXISTS * ACCOUNT UNLOCK;", runBy: TestRehearsal_RefusesSwitchoverUntilRepairedOnMySQL},
	{name: "lost privilege", reason: cluster.RehearsalFailed, repair: "GRANT * ON *.* TO *;", runBy: TestRehearsal_RefusesSwitchoverUntilRepairedOnMySQL},
	{name: "offline mode", reason: cluster.RehearsalFailed, repair: "SET GLOBAL offline_mode = OFF;", runBy: TestRehearsal_RefusesSwitchoverUntilRepairedOnMySQL},
	{name: "rejected connections", reason: cluster.NoNewConnections, repair: "baton switchover --to REPLICA", runBy: TestNewConnections_DecideHealthOnMySQL},
	{name: "manual failover", reason: cluster.ManualFailover, repair: "baton failover", runBy: TestManualFailover_WaitsForOperatorOnMySQL},
	{name: "password lifetime", reason: cluster.PasswordExpiring, repair: "ALTER USER IF EXISTS * PASSWORD EXPIRE NEVER;", runBy: TestRehearsal_RefusesSwitchoverUntilRepairedOnMySQL},
	{name: "renewed server certificate", reason: cluster.ServerCertificateExpiring, repair: "ALTER INSTANCE RELOAD TLS;", runBy: TestRehearsal_AnnouncesLoadedCertificate},
	{name: "duplicate server_uuid", reason: cluster.ClonedServer, repair: "rm -f * && * && *", runBy: TestDuplicateUUID_ReplicatesButIsNotLosslessUntilRepaired},
	{name: "lost store data", reason: cluster.NodeUnreachable, repair: "baton store member replace *", runBy: TestAgentOutsideStore_ShowsCauseAndRepair},
	{name: "interrupted replacement", reason: cluster.RejectedMaintenance, repair: "baton node add *=* --replace *", runBy: TestReplaceNode_KeepsWritesOnMySQL},
	{name: "different setting", reason: cluster.ServerDiffers, repair: "SET * time_zone = *;", runBy: TestDrift_IsReportedBeforeAFailover},
	{name: "no privilege to compare", reason: cluster.NotCompared, repair: "GRANT * ON *.* TO *;", runBy: TestDrift_IsReportedBeforeAFailover},
}

// readingTime is how long advice must stay on the screen before the operator acts on it.
const readingTime = 2 * time.Second

var sqlPlacePattern = regexp.MustCompile(`# SQL on \w+`)

// joinStatements joins consecutive statements for one server, so that they run in one session, as an operator's do.
// A full server reserves one connection for administrators, and frees it only some time after the logout.
func joinStatements(steps []operator.Step) (joined []operator.Step) {
	var lastPlace string
	for _, step := range steps {
		place := sqlPlacePattern.FindString(step.Line)
		if place != "" && place == lastPlace {
			step.Line = joined[len(joined)-1].Command() + " " + step.Line
			joined = joined[:len(joined)-1]
		}
		joined, lastPlace = append(joined, step), place
	}
	return joined
}

// runPrintedRepair pastes the repairs that one status prints for the row's reason. They must end the
// problem without the repairs of other problems or of a later status.
func (c *incident) runPrintedRepair(row statusCase) {
	wanted := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(c.expandNames(row.repair)), `\*`, ".*") + "$")
	var steps []operator.Step
	var shownSince time.Time
	waitForCondition(c.t, "the status prints "+row.repair, func(ctx context.Context) error {
		status, err := c.readStatusOf(ctx, cmp.Or(c.shownOn, c.asked))
		var shown []operator.Step
		for _, p := range operator.ParseProblems(status) {
			if p.Reason == string(row.reason) {
				shown = append(shown, p.Steps...)
			}
		}
		if !slices.Equal(shown, steps) {
			steps, shownSince = shown, time.Now()
		}
		if time.Since(shownSince) < readingTime || !slices.ContainsFunc(steps, func(s operator.Step) bool { return s.IsRepair() && wanted.MatchString(s.Command()) }) {
			return errors.Join(err, errors.New(status))
		}
		return nil
	})
	c.beforeRepair()
	steps = slices.DeleteFunc(steps, func(step operator.Step) bool {
		isServerCheck := step.Kind == "check" && (strings.Contains(step.Line, "# SQL") || strings.HasPrefix(step.Line, "tail "))
		return !step.IsRepair() && !isServerCheck
	})
	for _, step := range joinStatements(steps) {
		c.t.Log("running: " + step.Line)
		run := func(ctx context.Context) error { return operator.Run(ctx, c.lab, c.asked, step) }
		if strings.Contains(step.Line, "repeat it") {
			waitForCondition(c.t, "the repair is accepted", run)
		} else {
			noError(c.t, run(testContext(c.t)))
		}
	}
	waitForCondition(c.t, "the repair has ended "+string(row.reason), func(ctx context.Context) error {
		st, err := c.lab.Agents.Status(ctx, cmp.Or(c.shownOn, c.asked))
		if err == nil && hasProblemWithReason(st, row.reason) {
			err = fmt.Errorf("the problems are %+v", st.Health.Problems)
		}
		return err
	})
}

func hasProblemWithReason(st api.Status, reason cluster.Reason) bool {
	return slices.ContainsFunc(st.Health.Problems, func(p api.Problem) bool { return p.Reason == reason })
}

// checkSupportBundle checks that each file has its text, and that no file has a row value or a password.
func (c *incident) checkSupportBundle(texts map[string]string) {
	files := readSupportBundle(c.t, c.lab, c.lab.Agents.NodeForOperations(testContext(c.t), c.asked), []string{rowMarker, c.lab.Secrets.Agent, c.lab.Secrets.Replication, c.lab.Secrets.Probe})
	for name, text := range texts {
		requireTexts(c.t, files[c.expandNames(name)], text)
	}
}

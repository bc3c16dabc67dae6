package chaos

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

const (
	backupLockOnPrimary = "backup-lock-primary"
	backupLockOnReplica = "backup-lock-replica"
	dumpOnPrimary       = "dump-primary"
	dumpOnReplica       = "dump-replica"
	longDDL             = "long-ddl"
	longTransaction     = "long-transaction"
	overload            = "overload"
	batchEvent          = "scheduled-events"
	fullReplicaDisk     = "replica-disk-full"
	replicaBehind       = "replica-behind"
	paused              = "pause"
	maintenance         = "maintenance"
	proxyOnNode         = "proxy"
)

// A situation is ordinary work or a condition that lasts while an event happens. Slow statements
// sleep for each row, so that their duration does not depend on the machine.
type situation struct {
	name string
	node role
	// begin returns when the situation is in effect. It registers its end with trial.atEnd.
	begin func(t *trial, ctx context.Context, node string) error
}

var situations = []situation{
	{backupLockOnPrimary, onPrimary, (*trial).holdBackupLock},
	{backupLockOnReplica, onReplica, (*trial).holdBackupLock},
	{dumpOnPrimary, onPrimary, (*trial).startDump},
	{dumpOnReplica, onReplica, (*trial).startDump},
	{longDDL, onPrimary, (*trial).startDDL},
	{longTransaction, onPrimary, (*trial).openTransaction},
	{overload, onPrimary, (*trial).startReports},
	{batchEvent, onPrimary, (*trial).scheduleBatch},
	{fullReplicaDisk, onReplica, (*trial).fillDisk},
	{replicaBehind, onReplica, (*trial).buildBacklog},
	{paused, onPrimary, (*trial).pauseAutomation},
	{maintenance, onReplica, (*trial).beginMaintenance},
	{proxyOnNode, onThirdNode, (*trial).startProxy},
}

// onThirdNode selects the witness or the second replica. No event powers it off.
func onThirdNode(t *trial) string {
	return slices.DeleteFunc(t.lab.Nodes(), func(node string) bool { return node == t.primary || node == t.replica })[0]
}

// ownerUser has all privileges, so read_only does not stop it on MariaDB.
const ownerUser = "owner"

func situationSchema(password string) []string {
	return []string{
		"CREATE TABLE app.numbers (id INT PRIMARY KEY)",
		"INSERT INTO app.numbers SELECT a.id * 10 + b.id FROM app.accounts a JOIN app.accounts b ON b.id < 10",
		"CREATE TABLE jobs.batches (uuid CHAR(36) PRIMARY KEY, content MEDIUMTEXT)",
		fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s'", ownerUser, password),
		"GRANT ALL ON *.* TO " + ownerUser,
	}
}

// openVIP returns a pool of the application.
func (c *clients) openVIP() *sql.DB {
	user, _ := c.lab.AppCredentials()
	return c.open(user, "cl", c.vip())
}

// holdSession runs statements in a session that stays open until the situation ends.
func (t *trial) holdSession(ctx context.Context, db *sql.DB, statements string) error {
	t.atEnd(func() error { db.Close(); return nil }) // the event may have ended the session
	_, err := db.ExecContext(ctx, statements)
	return err
}

// runInBackground runs work in count goroutines, and cancels it when the situation ends.
func (t *trial) runInBackground(ctx context.Context, count int, work func(context.Context)) {
	stop := startWorkers(ctx, count, work)
	t.atEnd(func() error { stop(); return nil })
}

// runStatement runs a statement of the application through the VIP. The event may make it fail.
func (t *trial) runStatement(ctx context.Context, statement string) {
	db := t.clients.openVIP()
	defer db.Close()
	_, err := db.ExecContext(ctx, statement)
	t.events.Info("statement ended", "statement", statement, "error", err)
}

const slowStatements = "FROM information_schema.processlist WHERE (info LIKE '%SLEEP(%' OR info LIKE 'SELECT SUM(%FROM numbers') AND id <> CONNECTION_ID()"

// awaitSlowStatements waits until the number of slow statements on a node meets an SQL condition.
func (t *trial) awaitSlowStatements(ctx context.Context, node, condition string) error {
	return waitFor(ctx, "the number of slow statements on "+node+" is "+condition, func(ctx context.Context) error {
		_, err := t.lab.Servers.QueryValue(ctx, node, "SELECT COUNT(*) "+slowStatements+" HAVING COUNT(*) "+condition)
		return err
	})
}

// killSlowStatements ends the statements that continue after their clients have disconnected.
func (t *trial) killSlowStatements(ctx context.Context) error {
	return t.forEachRunningServer(ctx, func(node string) error {
		db := t.lab.Servers.OpenWithTimeout(node, queryTimeout)
		defer db.Close()
		sessions, err := queryRows(ctx, db, "SELECT id "+slowStatements)
		for _, s := range sessions {
			_, _ = db.ExecContext(ctx, "KILL "+s[0]) // the session may have ended
		}
		return err
	})
}

func (t *trial) forEachRunningServer(ctx context.Context, do func(node string) error) error {
	return lab.ForEachParallel(t.lab.DataNodes(), func(node string) error {
		if t.lab.Servers.Exec(ctx, node) == nil {
			return do(node)
		}
		return nil
	})
}

// holdBackupLock takes the lock of XtraBackup or mariadb-backup.
func (t *trial) holdBackupLock(ctx context.Context, node string) error {
	statement := "LOCK INSTANCE FOR BACKUP"
	if t.lab.Flavor == flavor.MariaDB {
		statement = "BACKUP STAGE START; BACKUP STAGE BLOCK_DDL"
	}
	return t.holdSession(ctx, t.lab.Servers.OpenWithTimeout(node, queryTimeout), statement)
}

func (t *trial) startDump(ctx context.Context, node string) error {
	t.atEnd(func() error { return t.killSlowStatements(ctx) })
	t.runInBackground(ctx, 1, func(ctx context.Context) {
		t.events.Info("dump ended", "error", t.lab.DataDirs.Dump(ctx, node, "--where=SLEEP(1) = 0"))
	})
	return t.awaitSlowStatements(ctx, node, "> 0")
}

// startDDL copies a table. The copy is slow until the situation ends, and then commits.
func (t *trial) startDDL(ctx context.Context, node string) error {
	control := t.lab.Servers.OpenWithTimeout(node, queryTimeout)
	if err := t.holdSession(ctx, control, "DO GET_LOCK('slow', 10)"); err != nil {
		return err
	}
	t.runInBackground(ctx, 1, func(ctx context.Context) {
		t.runStatement(ctx, fmt.Sprintf("CREATE TABLE copy%d (PRIMARY KEY (id)) "+
			"SELECT id, IF(IS_FREE_LOCK('slow'), 0, SLEEP(0.2)) AS slept FROM numbers", t.result.Rounds))
	})
	t.atEnd(func() error {
		control.Close()
		return t.forEachRunningServer(ctx, func(node string) error { return t.awaitSlowStatements(ctx, node, "= 0") })
	})
	return t.awaitSlowStatements(ctx, node, "> 0")
}

// openTransaction writes a row and never commits. If the row appears, the rule correct-rows fails.
func (t *trial) openTransaction(ctx context.Context, _ string) error {
	return t.holdSession(ctx, t.clients.openVIP(), fmt.Sprintf("BEGIN; INSERT INTO ledger VALUES (%d)", t.clients.lastID.Add(1)))
}

// startReports runs slow queries that follow the VIP. On MySQL, they fill InnoDB's queue. MariaDB has none.
func (t *trial) startReports(ctx context.Context, node string) error {
	const concurrency, reports = 8, 12
	setUntilEnd := func(variable string, value int) error {
		set := func(value any) error {
			return t.forEachRunningServer(ctx, func(node string) error {
				return t.lab.Servers.Exec(ctx, node, fmt.Sprintf("SET GLOBAL %s = %v", variable, value))
			})
		}
		t.atEnd(func() error { return set("DEFAULT") })
		return set(value)
	}
	// The waiting clients would use all connections within 20 s, and the lab could not end the situation.
	if err := setUntilEnd("max_connections", 1000); err != nil {
		return err
	}
	t.atEnd(func() error { return t.killSlowStatements(ctx) })
	// MariaDB's sessions in SLEEP() share a mutex, and the server often stalls for 2 s when several are killed.
	wait := "MASTER_GTID_WAIT(CONCAT('99-99-', id + 1), 0.2)"
	if t.lab.Flavor == flavor.MySQL {
		wait = "SLEEP(0.2 + 0 * id)"
		if err := setUntilEnd("innodb_thread_concurrency", concurrency); err != nil {
			return err
		}
	}
	t.runInBackground(ctx, reports, func(ctx context.Context) {
		for ; ctx.Err() == nil; pause(ctx, 2*time.Second) {
			t.runStatement(ctx, "SELECT SUM("+wait+") FROM numbers")
		}
	})
	return t.awaitSlowStatements(ctx, node, fmt.Sprint(">= ", reports))
}

// scheduleBatch adds a scheduled event that is in a transaction for most of the time.
func (t *trial) scheduleBatch(ctx context.Context, node string) error {
	if err := t.lab.Servers.Exec(ctx, node, "CREATE DEFINER = app EVENT jobs.batch ON SCHEDULE EVERY 1 SECOND DO BEGIN "+
		"START TRANSACTION; INSERT INTO jobs.batches VALUES (UUID(), ''); DO SLEEP(0.8); COMMIT; END"); err != nil {
		return err
	}
	t.atEnd(func() error { return t.lab.Servers.Exec(ctx, t.clients.latest().Node, "DROP EVENT jobs.batch") })
	return errors.Join(t.awaitRecordedEvents(ctx, node, len(scheduledEvents)+1), t.awaitSlowStatements(ctx, node, "> 0"))
}

// fillDisk returns when the primary has committed a row for which the replica has no space, or is
// overdue. Otherwise the event's result would depend on whether the replica still has all writes.
func (t *trial) fillDisk(ctx context.Context, node string) error {
	free, err := t.lab.Faults.BeginFullDisk(node)
	t.atEnd(free)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ackLeave+overdueTime)
	defer cancel()
	t.runStatement(ctx, "INSERT INTO jobs.batches VALUES (UUID(), REPEAT('x', 200000))")
	return nil
}

// buildBacklog leaves the replica with far more work than any event takes, as after a batch job.
func (t *trial) buildBacklog(ctx context.Context, node string) error {
	if err := t.awaitGTIDReplication(ctx, node); err != nil {
		return err
	}
	t.atEnd(func() error { return t.lab.EndBacklog(ctx) })
	return t.lab.BuildBacklog(ctx, t.primary, time.Minute, node)
}

// awaitGTIDReplication waits until a MariaDB replica has finished resending an acknowledgement of the previous
// trial. A backlog at that time makes it leave the ack set, and the expectations assume that it is a member.
func (t *trial) awaitGTIDReplication(ctx context.Context, node string) error {
	if t.lab.Flavor != flavor.MariaDB {
		return nil
	}
	db := t.lab.Servers.OpenWithTimeout(node, queryTimeout)
	defer db.Close()
	return waitFor(ctx, node+" replicates with GTIDs", func(ctx context.Context) error {
		channels, err := queryRows(ctx, db, t.lab.Replication.StatusStatement())
		if err == nil && !slices.ContainsFunc(channels, func(row []string) bool { return slices.Contains(row, "Slave_Pos") }) {
			return errors.New("no channel has Using_Gtid = Slave_Pos")
		}
		return err
	})
}

func (t *trial) pauseAutomation(ctx context.Context, _ string) error {
	t.atEnd(func() error { return t.operate(ctx, "resume") })
	return t.operate(ctx, "pause", "--why", "chaos")
}

func (t *trial) beginMaintenance(ctx context.Context, node string) error {
	t.atEnd(func() error { return t.operate(ctx, "maintenance", node, "off") })
	return t.operate(ctx, "maintenance", node, "on", "--why", "chaos")
}

func (t *trial) operate(ctx context.Context, args ...string) error {
	_, err := t.baton.command(ctx, t.survivor(), queryTimeout, args...)
	return err
}

// proxyConfig has the health checks of docs/endpoints/proxies.md.
const proxyConfig = `global
    nbthread 1
    maxconn 200
listen mysql-write
    bind %s
    mode tcp
    timeout connect 1s
    timeout client 1h
    timeout server 1h
    option httpchk OPTIONS /primary
    default-server check port %d inter 200ms fastinter 100ms fall 2 rise 1 on-marked-down shutdown-sessions
`

// startProxy sends the arriving clients through HAProxy on a node's host. Two more clients write
// often enough to send requests during the write pause of a switchover.
func (t *trial) startProxy(ctx context.Context, node string) error {
	address, file := t.lab.HostAddress(node)+":3310", filepath.Join(t.lab.Dir, node, "haproxy.conf")
	config := fmt.Sprintf(proxyConfig, address, lab.HTTPPort)
	for _, server := range t.lab.DataNodes() {
		config += fmt.Sprintf("    server %s %s\n", server, t.lab.DirectAddress(server))
	}
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	proxy, err := t.lab.StartOnHost(node, "haproxy", "haproxy", "-db", "-f", file)
	if err != nil {
		return err
	}
	db := t.clients.open(ownerUser, "cl", address)
	t.atEnd(func() error { db.Close(); return proxy.Kill(ctx) })
	if err := t.awaitProxy(ctx, node, address); err != nil {
		return err
	}
	db.SetMaxIdleConns(3)
	direct := t.arrivals.pool.Swap(db)
	t.runInBackground(ctx, 2, func(ctx context.Context) {
		for pause(ctx, 40*time.Millisecond) {
			_ = t.clients.insert(ctx, db) // it records the outcome
		}
	})
	t.atEnd(func() error { t.arrivals.pool.Store(direct); return nil })
	return nil
}

// awaitProxy waits for the first health checks, before which HAProxy uses all servers in turn.
func (t *trial) awaitProxy(ctx context.Context, node, address string) error {
	db := t.clients.open(ownerUser, "cl", address)
	defer db.Close()
	db.SetMaxIdleConns(0)
	return waitFor(ctx, "HAProxy (package haproxy) on "+node+" uses only the primary", func(ctx context.Context) (err error) {
		for range 2 * len(t.lab.DataNodes()) {
			if err == nil {
				err = db.QueryRowContext(ctx, "SELECT 1 FROM DUAL WHERE CONCAT(@@read_only) IN ('0', 'OFF')").Scan(new(int))
			}
		}
		return err
	})
}

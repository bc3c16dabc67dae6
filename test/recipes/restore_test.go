package recipes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/test/systemd/page"
)

func forEachFlavor(t *testing.T, test func(t *testing.T, flavorName string)) {
	for _, name := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(name, func(t *testing.T) { test(t, name) })
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A databaseHost is a server and a home directory, in which the manual's commands reach that server.
type databaseHost struct {
	*dbtest.Server
	t          *testing.T
	home, name string
	isMySQL    bool
}

// startHost starts a writable server. Hosts with the same parent directory reach each other with scp.
func startHost(t *testing.T, flavorName, parent, name string, id uint32) *databaseHost {
	options := dbtest.Options{Flavor: flavorName, ID: id, Args: []string{"--loose-super-read-only=OFF", "--read-only=OFF", "--max-allowed-packet=1M"}}
	h := &databaseHost{Server: dbtest.Start(t, options), t: t, home: filepath.Join(parent, name), name: name, isMySQL: flavorName == flavor.MySQL}
	programs := map[string]string{"hostname": "echo " + name, "scp": `cp $(printf '%s\n' "$@" | sed -E 's,^([a-z0-9]+):,../\1/,')`}
	for mysql, mariadb := range map[string]string{"mysql": "mariadb", "mysqldump": "mariadb-dump", "mysqlbinlog": "mariadb-binlog"} {
		tool := h.choose(mysql, mariadb)
		programs[mysql] = fmt.Sprintf(`exec %s --no-defaults --user=root --socket=%s "$@"`, must(exec.LookPath(h.ToolPath(tool))), h.Socket)
		programs[tool] = programs[mysql]
	}
	if err := os.MkdirAll(filepath.Join(h.home, "bin"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, script := range programs {
		if err := os.WriteFile(filepath.Join(h.home, "bin", name), []byte("#!/bin/bash\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func (h *databaseHost) choose(mysql, mariadb string) string {
	if h.isMySQL {
		return mysql
	}
	return mariadb
}

func (h *databaseHost) command(script string) *exec.Cmd {
	script = strings.NewReplacer("/usr/share/baton", must(filepath.Abs("../../docs/examples/restore")), "/var/lib/mysql", filepath.Join(h.Dir, "data")).Replace(script)
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = h.home
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(h.home, "bin")+":"+os.Getenv("PATH"), "CLIENT=mysql", "DECODER=mysqlbinlog", "TZ=CST-8")
	return cmd
}

func (h *databaseHost) run(script string) string {
	h.t.Helper()
	out, err := h.command(script).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %s: %v\n%s", h.name, script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// guideBlock returns the commands of one block of the restore guide.
func guideBlock(heading string, index int) []string {
	return must(page.ParseSection(string(must(os.ReadFile("../../docs/operate/restore.md"))), heading))[index].Commands
}

// runGuide runs a block of the restore guide. The pairs replace its example values.
func (h *databaseHost) runGuide(heading string, index int, pairs ...string) string {
	h.t.Helper()
	return h.run(strings.NewReplacer(pairs...).Replace(strings.Join(guideBlock(heading, index), "\n")))
}

func (h *databaseHost) resetLogs() {
	h.t.Helper()
	h.Exec(h.t, h.choose(flavor.ResetBinlogSQL(h.QueryValue(h.t, "SELECT VERSION()")), "RESET MASTER"))
}

// loadBackup follows the guide on a server without GTIDs.
func (h *databaseHost) loadBackup() {
	h.t.Helper()
	h.resetLogs()
	if !h.isMySQL {
		h.runGuide("3. Load the backup", 1)
		return
	}
	for _, command := range guideBlock("3. Load the backup", 0) {
		if command == "systemctl restart mysql" {
			h.Stop(h.t)
			h.StartProcess(h.t)
		} else {
			h.run(command)
		}
	}
}

// dumpShop writes a small backup to the spare host. loadShop restores it faster than the guide does.
func (h *databaseHost) dumpShop(file string) {
	h.t.Helper()
	h.run("mysqldump --databases shop --single-transaction " + h.choose("", "--master-data=2 --gtid") + " >../spare/" + file)
}

func (h *databaseHost) loadShop(file string) {
	h.t.Helper()
	h.resetLogs()
	if h.isMySQL {
		h.run("mysql <" + file)
	} else {
		h.runGuide("3. Load the backup", 1, "backup.sql", file)
	}
}

func (h *databaseHost) createShop() {
	h.Exec(h.t, "CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY, note VARCHAR(1000))", "INSERT INTO shop.orders VALUES (1, '')")
}

func (h *databaseHost) insert(id int) {
	h.t.Helper()
	h.Exec(h.t, fmt.Sprintf("INSERT INTO shop.orders VALUES (%d, 'order %[1]d')", id))
}

// nextSecond waits for a time that is later than all transactions so far, and returns it.
func (h *databaseHost) nextSecond() string {
	second := h.QueryValue(h.t, "SELECT UNIX_TIMESTAMP() + 1")
	h.WaitForValue(h.t, "1", "SELECT UNIX_TIMESTAMP() >= "+second)
	return h.run("date -d @" + second + " '+%F %T'")
}

func (h *databaseHost) copyLogs(dir string) {
	h.t.Helper()
	h.run(fmt.Sprintf("mkdir -p ../spare/%s; cp /var/lib/mysql/bin.0* ../spare/%[1]s", dir))
}

func (h *databaseHost) wantOrders(want string) {
	h.t.Helper()
	if got := h.QueryValue(h.t, "SELECT IFNULL(GROUP_CONCAT(id ORDER BY id), '') FROM shop.orders"); got != want {
		h.t.Fatalf("%s has the orders %q, want %q", h.name, got, want)
	}
}

// replay runs the script, and checks its result, a text in its output and the orders afterwards.
func (h *databaseHost) replay(args string, wantSuccess bool, wantText, wantOrders string) {
	h.t.Helper()
	out, err := h.command("bash /usr/share/baton/replay-binlogs.sh " + args).CombinedOutput()
	if (err == nil) != wantSuccess || !strings.Contains(string(out), wantText) {
		h.t.Fatalf("replay-binlogs.sh %s: error %v, want success %t and %q:\n%s", args, err, wantSuccess, wantText, out)
	}
	h.wantOrders(wantOrders)
}

// TestRestoreGuide_TakesTableBack follows the guide after a batch job that exceeds max_allowed_packet. The
// primary has purged the first logs, and the replica has begun a log after the mistake while it was behind.
func TestRestoreGuide_TakesTableBack(t *testing.T) {
	forEachFlavor(t, func(t *testing.T, flavorName string) {
		dir := t.TempDir()
		db1, db2, spare := startHost(t, flavorName, dir, "db1", 1), startHost(t, flavorName, dir, "db2", 2), startHost(t, flavorName, dir, "spare", 3)
		db2.Exec(t, db2.choose("SET @unused = 0 /*!80020 , GLOBAL binlog_transaction_compression = ON */", "SET GLOBAL log_bin_compress = ON"))
		db1.ExecUnlogged(t, "CREATE USER repl IDENTIFIED BY 'test'", "GRANT REPLICATION SLAVE ON *.* TO repl")
		db2.Exec(t, db2.Translate(fmt.Sprintf(db2.choose(
			"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = %d, SOURCE_USER = 'repl', SOURCE_PASSWORD = 'test', SOURCE_AUTO_POSITION = 1 /*!80000 , SOURCE_SSL = 1 */",
			"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = %d, MASTER_USER = 'repl', MASTER_PASSWORD = 'test', MASTER_USE_GTID = slave_pos"), db1.Port)), db2.Translate("START REPLICA"))
		db1.createShop()
		db2.WaitForValue(t, "1", "SELECT COUNT(*) FROM shop.orders")
		backUp := regexp.MustCompile(`mysqldump .*> backup.sql`).FindString(string(must(os.ReadFile("../../docs/operate/tasks.md"))))
		if !db2.isMySQL || flavor.IsMySQL57(db2.QueryValue(t, "SELECT VERSION()")) {
			backUp = strings.Replace(backUp, "--dump-replica=2", "--dump-slave=2"+db2.choose("", " --gtid"), 1)
		}
		db2.run(backUp + "; scp backup.sql spare:")
		db2.Exec(t, db2.Translate("STOP REPLICA"))

		const orders = "SELECT CONCAT(COUNT(*), ' ', SUM(CRC32(CONCAT(id, note)))) FROM shop.orders"
		for rows := 1; rows < 4096; rows *= 2 {
			db1.Exec(t, fmt.Sprintf("INSERT INTO shop.orders SELECT id + %d, '' FROM shop.orders", rows))
		}
		db1.Exec(t, "UPDATE shop.orders SET note = REPEAT('x', 1000)", "DELETE FROM shop.orders WHERE id = 7", "FLUSH LOCAL BINARY LOGS", "UPDATE shop.orders SET note = 'last' WHERE id = 8")
		want, moment := db1.QueryValue(t, orders), db1.nextSecond()
		db1.Exec(t, "DELETE FROM shop.orders")
		db1.insert(5000)
		db2.Exec(t, "FLUSH LOCAL BINARY LOGS", db2.Translate("START REPLICA"))
		db2.WaitForValue(t, "5000", "SELECT MAX(id) FROM shop.orders")

		db1.runGuide("1. Copy the binary logs", 0)
		db2.runGuide("1. Copy the binary logs", 0)
		db1.run("rm binlogs/db1/bin.000001")
		spare.runGuide("1. Copy the binary logs", 1)
		found := strings.Split(spare.runGuide("2. Find the mistake", 0), "\n")
		if len(found) != 3 || strings.Fields(found[1])[3] != "1" || strings.Fields(found[2])[3] != "4095" || strings.Split(found[2], "  ")[1] < moment {
			t.Fatalf("found %q, want a DELETE of 1 row, and one of 4095 rows at %s", found, moment)
		}
		mistake := strings.Fields(found[2])[0]
		spare.loadBackup()
		spare.Exec(t, "SET GLOBAL sync_binlog = 7")
		out := spare.runGuide("4. Replay the logs", 0, "3e11fa47-71ca-11e1-9e33-c80aa9429562:5301", mistake)
		state := spare.QueryValue(t, spare.choose("SELECT REPLACE(@@global.gtid_executed, ':1-', ':')", "SELECT @@gtid_binlog_pos"))
		if got := spare.QueryValue(t, orders); got != want || !strings.Contains(out, "last transaction: "+state+" of 20") || !strings.Contains(out, "stopped before:   "+mistake) {
			t.Fatalf("the spare server has %s at %s, want %s:\n%s", got, state, want, out)
		}
		spare.WaitForValue(t, "7 1048576", "SELECT CONCAT(@@global.sync_binlog, ' ', @@global.max_allowed_packet)")

		spare.runGuide("Take a table back", 0, "--set-gtid-purged=OFF", spare.choose("--set-gtid-purged=OFF", ""))
		db1.runGuide("Take a table back", 1)
		db2.WaitForValue(t, want, orders+" WHERE id < 5000")

		spare.loadBackup()
		spare.run("bash /usr/share/baton/replay-binlogs.sh --until '" + moment + "' binlogs/db2")
		spare.WaitForValue(t, want, orders)
	})
}

func TestReplayBinlogs_ReplaysCreateTableSelectAndKeepsComments(t *testing.T) {
	forEachFlavor(t, func(t *testing.T, flavorName string) {
		dir := t.TempDir()
		db1, spare := startHost(t, flavorName, dir, "db1", 1), startHost(t, flavorName, dir, "spare", 3)
		db1.createShop()
		db1.dumpShop("old.sql")
		db1.Exec(t, "CREATE TABLE shop.copy AS SELECT * FROM shop.orders",
			"CREATE PROCEDURE shop.buy() BEGIN\n START TRANSACTION\n;\n# the only comment\nCOMMIT; END",
			"INSERT INTO shop.orders SELECT id + 1, note FROM shop.copy")
		db1.copyLogs("all")

		spare.loadShop("old.sql")
		spare.run(`sed -i 's/--no-defaults/& --comments/' bin/` + spare.choose("mysql", "mariadb")) // the default of newer clients
		spare.replay("all", true, "reached the end", "1,2")
		if spare.isMySQL { // only there, the script removes comments
			spare.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.routines WHERE routine_definition LIKE '%# the only comment%'")
		}
		spare.WaitForValue(t, "1", "SELECT @@global."+spare.choose("gtid_executed", "gtid_binlog_pos")+" = '"+
			db1.QueryValue(t, "SELECT @@global."+db1.choose("gtid_executed", "gtid_binlog_pos"))+"'")
	})
}

// A replica that is behind logs a statement of its own after the requested time, and then catches up.
func TestReplayBinlogs_IgnoresTimeOfLaggingReplicasOwnTransaction(t *testing.T) {
	dir := t.TempDir()
	db1, db2, spare := startHost(t, flavor.MySQL, dir, "db1", 1), startHost(t, flavor.MySQL, dir, "db2", 2), startHost(t, flavor.MySQL, dir, "spare", 3)
	db1.createShop()
	db1.dumpShop("old.sql")
	db1.insert(2)
	until := "--until '" + db1.nextSecond() + "' "
	db1.Exec(t, "FLUSH LOCAL BINARY LOGS")
	db1.insert(3)
	db1.copyLogs("primary")
	db1.copyLogs("gap")
	spare.run("rm gap/bin.000001")
	db2.resetLogs()
	db2.run("mysql <../spare/old.sql; mysql -e 'FLUSH PRIVILEGES'")
	db2.copyLogs("behind")
	db2.run("mysqlbinlog ../spare/primary/bin.0* | mysql")
	db2.copyLogs("lagging")

	spare.loadShop("old.sql")
	spare.replay(until+"behind gap", false, "which may be older", "1")
	spare.replay(until+"lagging", false, "is older than", "1")
	spare.replay(until+"lagging primary", true, "stopped before", "1,2")
}

func TestReplayBinlogs_SucceedsOnlyAtRequestedPoint(t *testing.T) {
	forEachFlavor(t, func(t *testing.T, flavorName string) {
		dir := t.TempDir()
		db1, spare := startHost(t, flavorName, dir, "db1", 1), startHost(t, flavorName, dir, "spare", 3)
		db1.createShop()
		db1.dumpShop("old.sql")
		db1.insert(2)
		db1.Exec(t, "FLUSH LOCAL BINARY LOGS")
		db1.insert(3)
		until := "--until '" + db1.nextSecond() + "' "
		db1.insert(4)
		db1.dumpShop("new.sql")
		db1.Exec(t, "FLUSH LOCAL BINARY LOGS")
		db1.insert(5)
		db1.insert(6)
		for _, name := range []string{"all", "gap", "short", "torn", "damaged"} {
			db1.copyLogs(name)
		}
		// The last commit is not always the last event: MariaDB appends a checkpoint some time after a rotation.
		spare.run(`rm gap/bin.000002 short/bin.00000[23]
			commit_end=$(mysqlbinlog torn/bin.000003 | sed -n 's/.*end_log_pos \([0-9]*\) .*Xid = .*/\1/p' | tail -n 1)
			truncate -s $((${commit_end:?} - 5)) torn/bin.000003
			printf X | dd of=damaged/bin.000003 bs=1 conv=notrunc seek=$(grep -abo 'order 5' damaged/bin.000003 | tail -n 1 | cut -d : -f 1)`)

		spare.loadShop("old.sql")
		spare.replay(until+"short", false, "the logs do not reach", "1")
		spare.replay("--before "+spare.choose("3e11fa47-71ca-11e1-9e33-c80aa9429562:5", "0-9-5")+" all", false, "the logs do not reach", "1")
		spare.replay("--before yesterday all", false, "needs one GTID", "1")
		spare.replay("all "+until, false, "usage", "1")
		spare.replay(until+"gap", false, "the logs have a gap", "1,2")
		spare.replay(until+"gap all", true, "stopped before", "1,2,3")
		spare.replay(until+"all", true, "last transaction", "1,2,3")
		spare.replay("damaged", false, "damaged", "1,2,3,4")
		spare.replay("torn", true, "incomplete transaction", "1,2,3,4,5")
		spare.replay("all", true, "reached the end", "1,2,3,4,5,6")

		spare.loadShop("new.sql")
		spare.replay(until+"all", false, "already past", "1,2,3,4")
		spare.replay(until+"gap", false, "the backup may be newer", "1,2,3,4")
	})
}

func TestReplayBinlogs_NeverReplaysAbandonedHistory(t *testing.T) {
	forEachFlavor(t, func(t *testing.T, flavorName string) {
		dir := t.TempDir()
		db1, spare := startHost(t, flavorName, dir, "db1", 1), startHost(t, flavorName, dir, "spare", 3)
		db1.createShop()
		db1.dumpShop("old.sql")
		db1.insert(2)
		until := "--until '" + db1.nextSecond() + "' "
		db1.Exec(t, "UPDATE shop.orders SET note = 'later'", "DELETE FROM shop.orders")
		db1.copyLogs("first")
		// A repair has kept these logs.
		db1.copyLogs("second/000001-20260301-143500")
		db1.run("mysql -Nre 'SELECT @@global." + db1.choose("gtid_executed", "gtid_binlog_state") + "' >../spare/second/000001-20260301-143500/gtids")

		spare.loadShop("old.sql")
		spare.replay(until+"first", true, "stopped before", "1,2")
		spare.dumpShop("new.sql")
		spare.insert(3)
		spare.copyLogs("second")

		for _, backup := range []string{"new.sql", "old.sql"} {
			spare.loadShop(backup)
			spare.replay("first second", false, "different histories", map[string]string{"new.sql": "1,2", "old.sql": "1"}[backup])
			spare.replay("second", true, "belong to an earlier history", "1,2,3")
		}
	})
}

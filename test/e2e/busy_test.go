package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
)

// Lines of an agent's log.
const (
	logKilled          = "the server is killed"
	logBusy            = "the server is busy and makes progress"
	logOpensForReaders = "step=gate-read-only"
	logFenceWaits      = "the fence waits while it makes progress"
)

// longStatement bounds one statement of these tests.
const longStatement = 15 * time.Minute

// TestLoad_BusyServer runs work that outlasts timing.hang on servers with default settings.
// Scaled down, a slow disk or processor stands in for the size.
func TestLoad_BusyServer(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			o := lab.Options{Flavor: flavor, Defaults: true}
			sizes := []int{100, 1000, 2000}
			if fullSize() {
				o.Settings = []string{"innodb_buffer_pool_size=1G"}
			} else {
				t.Parallel()
				if err := errors.Join(disk.Check(), lab.CheckSlowDisk()); err != nil {
					t.Skipf("NOT TRIED, this machine cannot slow a disk down: %v", err)
				}
				o.Disks, sizes = true, []int{20}
			}
			var checks []labCheck
			for _, mb := range sizes {
				checks = append(checks, labCheck{fmt.Sprintf("commit of %d MB", mb),
					func(t *testing.T, l *lab.Lab) { largeCommitKeepsPrimary(t, l, mb) }})
			}
			inOneLab(t, o, append(checks,
				labCheck{"large update", largeUpdateKeepsPrimary},
				labCheck{"long alter", longAlterKeepsPrimary},
				labCheck{"fence during a long rollback", fenceWaitsForRollback},
				labCheck{"hang beside background activity", hangBesideActivityIsReplaced})...)
		})
	}
}

func largeCommitKeepsPrimary(t *testing.T, l *lab.Lab, mb int) {
	primary, rows := primaryOf(t, l), 20
	if fullSize() {
		rows = 500
	}
	createFilledTable(t, l, "app.documents", "state INT NOT NULL, body MEDIUMBLOB NOT NULL", "0, REPEAT('x', 100000)", rows)
	// Each UPDATE logs every row of 100 kB twice.
	statements := slices.Repeat([]string{"UPDATE app.documents SET state = state + 1"}, mb*5/rows)
	if !fullSize() {
		restore, err := l.Faults.SlowDisk(primary, 3<<20)
		noError(t, err)
		defer func() { noError(t, restore(context.Background())) }()
	}
	runWithoutFailover(t, l, slices.Concat([]string{"BEGIN"}, statements, []string{"COMMIT"})...)
}

func largeUpdateKeepsPrimary(t *testing.T, l *lab.Lab) {
	fillOrders(t, l)
	runWithoutFailover(t, l, "UPDATE app.orders SET state = state + 1")
}

// The ALTER computes a column whose cost is calibrated by shorter ones, so that it is long on any machine.
func longAlterKeepsPrimary(t *testing.T, l *lab.Lab) {
	const drop = "ALTER TABLE app.hashes DROP digest"
	length := 3 * time.Second
	if fullSize() {
		length = time.Minute
	}
	createFilledTable(t, l, "app.hashes", "body VARCHAR(100) NOT NULL", "REPEAT('c', 100)", 5000) // enough to keep each value below max_allowed_packet
	alter := func(repeats int) string {
		return fmt.Sprintf("ALTER TABLE app.hashes ADD digest CHAR(128) AS (SHA2(REPEAT(body, %d), 512)) STORED", repeats)
	}
	// The replicas are spared the calibration.
	repeats, took := 30, time.Duration(0)
	for took < length/10 {
		repeats *= 3
		took = runLong(t, l, primaryOf(t, l), "SET SESSION sql_log_bin = 0", alter(repeats))
		runLong(t, l, primaryOf(t, l), "SET SESSION sql_log_bin = 0", drop)
	}
	for long := false; !long; long = took >= length {
		repeats = int(1.2 * float64(repeats) * length.Seconds() / took.Seconds())
		took = runWithoutFailover(t, l, alter(repeats))
		runLong(t, l, primaryOf(t, l), drop)
	}
}

// The fence kills a statement that has changed every row, and read_only waits for its rollback.
func fenceWaitsForRollback(t *testing.T, l *lab.Lab) {
	ctx, old := inTime(t), primaryOf(t, l)
	last := fillOrders(t, l) - 1
	done := runInBackground(t, l, old, fmt.Sprintf("UPDATE app.orders SET k = k + 1, state = state + 1 + SLEEP(IF(id = %d, 600, 0))", last))
	noError(t, lab.Until(ctx, "the statement has reached the last row", func(ctx context.Context) error {
		return valueIs(ctx, l, old, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'", "1")
	}))
	if !fullSize() {
		faultThatFits(t, l, "throttle")
		inject(t, l, "throttle", old)
	}

	began, openedBefore := time.Now(), countLogged(t, l, logOpensForReaders, old)
	baton(t, l, old, "failover", "--to", replicas(l, old)[0], "--yes")
	anotherServes(t, l, old)
	t.Logf("another primary serves after %s", time.Since(began).Round(time.Millisecond))
	if err := <-done; err == nil {
		t.Error("the statement succeeded on a fenced server")
	}
	// MySQL's super_read_only reads ON while it is still waiting; that must not open the gate.
	noError(t, lab.Until(ctx, "the rollback has ended", func(ctx context.Context) error {
		opened := countLogged(t, l, logOpensForReaders, old) > openedBefore
		left, err := l.Servers.Ask(ctx, old, "SELECT COALESCE(SUM(trx_rows_modified), 0) DIV 5000 FROM information_schema.innodb_trx")
		if err != nil || left == "0" {
			return err
		}
		if opened {
			t.Fatal("the gate opened for readers while the server was writable")
		}
		clock.Sleep(ctx, 200*time.Millisecond) // InnoDB refreshes the table only after 100 ms without a reader
		return errors.New("rows are left")
	}))
	t.Logf("the rollback has ended after %s", time.Since(began).Round(time.Millisecond))
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	noError(t, l.Settle(ctx))
	if kills, waits := countLogged(t, l, logKilled, old), countLogged(t, l, logFenceWaits, old); kills != 0 || waits == 0 {
		t.Errorf("%d kills and %d waits for the rollback, want no kill and a wait", kills, waits)
	}
}

// Commits hang while a query loops. On MariaDB they wait for a group commit that never fills, as
// in a deadlock; on MySQL the disk hangs.
func hangBesideActivityIsReplaced(t *testing.T, l *lab.Lab) {
	if l.Flavor == config.MySQL && !l.Disks {
		t.Skip("it needs a disk that can hang, which the lab has only when scaled down")
	}
	old := primaryOf(t, l)
	busyBefore := countLogged(t, l, logBusy, old)
	runInBackground(t, l, old, "DO BENCHMARK(100000000000, SHA2('loop', 512))")
	if l.Flavor == config.MySQL {
		inject(t, l, "disk-stall", old)
		defer func() { _, err := l.Faults.Heal(inTime(t)); noError(t, err) }()
	} else {
		execOn(t, l, old, "SET GLOBAL binlog_commit_wait_usec = 600000000, GLOBAL binlog_commit_wait_count = 1000")
	}
	began := time.Now()
	anotherServes(t, l, old)
	t.Logf("another primary serves after %s", time.Since(began).Round(time.Millisecond))
	if kills, excuses := countLogged(t, l, logKilled, old), countLogged(t, l, logBusy, old)-busyBefore; kills == 0 || excuses != 0 {
		t.Errorf("%d kills, and the server counted as busy %d times; want a kill and never busy", kills, excuses)
	}
}

// runWithoutFailover runs statements on the primary and waits for the replicas. It counts
// failovers and kills, and returns how long the last statement took.
func runWithoutFailover(t *testing.T, l *lab.Lab, statements ...string) time.Duration {
	t.Helper()
	primary := primaryOf(t, l)
	epoch := func() cluster.Epoch {
		st, err := l.Agents.Status(inTime(t), primary)
		noError(t, err)
		return st.Epoch
	}
	before := epoch()
	defer func() {
		failovers, kills := epoch()-before, countLogged(t, l, logKilled, l.DataNodes()...)
		t.Logf("%d failovers, %d kills", failovers, kills)
		if failovers != 0 || kills != 0 {
			t.Error("want no failover and no kill")
		}
	}()
	took := runLong(t, l, primary, statements...)
	t.Logf("the last statement took %s", took.Round(time.Millisecond))
	awaitReplicated(t, l, primary)
	return took
}

// runLong runs statements in one session, and returns how long the last one took.
func runLong(t *testing.T, l *lab.Lab, node string, statements ...string) (took time.Duration) {
	t.Helper()
	ctx, db := inTime(t), l.Servers.Login(node, longStatement)
	defer db.Close()
	conn, err := db.Conn(ctx)
	noError(t, err)
	defer conn.Close()
	for _, s := range statements {
		began := time.Now()
		if _, err := conn.ExecContext(ctx, s); err != nil {
			t.Fatalf("%.60s: %v", s, err)
		}
		took = time.Since(began)
	}
	return took
}

// runInBackground runs a statement, and delivers its result.
func runInBackground(t *testing.T, l *lab.Lab, node, statement string) <-chan error {
	done, ctx := make(chan error, 1), inTime(t)
	go func() {
		db := l.Servers.Login(node, longStatement)
		defer db.Close()
		_, err := db.ExecContext(ctx, statement)
		done <- err
	}()
	return done
}

// awaitReplicated waits, however long it takes, until all replicas have applied what the primary has.
func awaitReplicated(t *testing.T, l *lab.Lab, primary string) {
	t.Helper()
	id := time.Now().UnixMilli() % 1e9
	runLong(t, l, primary, fmt.Sprintf("INSERT INTO app.promised VALUES (%d)", id))
	for _, n := range replicas(l, primary) {
		noError(t, lab.Until(inTime(t), n+" has caught up", func(ctx context.Context) error {
			return valueIs(ctx, l, n, fmt.Sprintf("SELECT COUNT(*) FROM app.promised WHERE id = %d", id), "1")
		}))
	}
}

func valueIs(ctx context.Context, l *lab.Lab, node, query, want string) error {
	got, err := l.Servers.Ask(ctx, node, query)
	if err == nil && got != want {
		err = fmt.Errorf("%s returns %s", query, got)
	}
	return err
}

func fillOrders(t *testing.T, l *lab.Lab) (rows int) {
	rows = 50_000
	if fullSize() {
		rows = 1_000_000
	}
	createFilledTable(t, l, "app.orders", "k INT NOT NULL, state INT NOT NULL, c CHAR(120) NOT NULL, KEY (k), KEY (state)",
		"id, 0, REPEAT('c', 120)", rows)
	return rows
}

// createFilledTable creates a table with the ids from 0, unless it exists, by doubling its rows.
func createFilledTable(t *testing.T, l *lab.Lab, table, columns, values string, rows int) {
	t.Helper()
	primary := primaryOf(t, l)
	if _, err := l.Servers.Ask(inTime(t), primary, "SELECT id FROM "+table+" LIMIT 1"); err == nil {
		return
	}
	statements := []string{fmt.Sprintf("CREATE TABLE %s (id INT PRIMARY KEY, %s)", table, columns),
		fmt.Sprintf("INSERT INTO %s SELECT id, %s FROM (SELECT 0 AS id) first_row", table, values)}
	for n := 1; n < rows; n *= 2 {
		statements = append(statements, fmt.Sprintf("INSERT INTO %s SELECT id, %s FROM (SELECT id + %d AS id FROM %[1]s WHERE id < %[4]d) next_rows",
			table, values, n, rows-n))
	}
	runLong(t, l, primary, statements...)
	awaitReplicated(t, l, primary)
}

// countLogged counts a text in the logs of the nodes' agents.
func countLogged(t *testing.T, l *lab.Lab, text string, nodes ...string) (n int) {
	t.Helper()
	for _, node := range nodes {
		log, err := os.ReadFile(filepath.Join(l.Dir, node, "agent.log"))
		noError(t, err)
		n += strings.Count(string(log), text)
	}
	return n
}

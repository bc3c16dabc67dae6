//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestLoad_FailoverWaitsForLongRelayLogApply cuts the primary's power while both replicas apply a transaction
// that takes longer than timing.promote_stall. There must be exactly one failover, and the status
// must describe the wait.
func TestLoad_FailoverWaitsForLongRelayLogApply(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			o, checks := lab.Options{Flavor: flavorName}, []labSubtest{{"ALTER TABLE", testHostLossDuringSlowAlter}}
			if isFullSizeRun() {
				o.Defaults, o.Settings = true, []string{"innodb_buffer_pool_size=1G", "loose_innodb_log_file_size=512M", "loose_innodb_redo_log_capacity=512M"}
				checks = []labSubtest{{"million-row UPDATE", testHostLossAfterLargeUpdate}, {"ALTER TABLE", testHostLossDuringTableRebuild}}
			}
			if isFullSizeRun() || flavorName == flavor.MariaDB {
				checks = append(checks, labSubtest{"no primary key", testHostLossAfterDeleteWithoutKey})
			}
			if !isFullSizeRun() { // a small transaction must exceed the timeout
				checks = append([]labSubtest{{"setup", func(t *testing.T, l *lab.Lab) {
					mustRunBaton(t, l, currentPrimary(t, l), "config", "set", "timing.promote_stall=3s")
				}}}, checks...)
			}
			runSubtestsInOneLab(t, o, checks...)
		})
	}
}

func testHostLossAfterLargeUpdate(t *testing.T, l *lab.Lab) {
	fillTable(t, l, "app.orders", "id INT PRIMARY KEY, k INT NOT NULL, state INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL, KEY (k), KEY (state)",
		"id, id, 0, LEFT(SHA2(id, 512), 120), REPEAT('p', 60)", 1_000_000)
	next := cutPowerAfterStatement(t, l, "UPDATE app.orders SET state = 1, k = CRC32(id) % 1000000", "app.orders", 1_000_000)
	awaitValue(t, l, next, "SELECT COUNT(*) FROM app.orders WHERE state = 1", "1000000")
}

func testHostLossDuringTableRebuild(t *testing.T, l *lab.Lab) {
	next := cutPowerAfterStatement(t, l, "ALTER TABLE app.orders ADD KEY (c), ADD KEY (pad, c), ADD KEY (k, c), ADD KEY (state, c), FORCE", "app.orders", 0)
	awaitValue(t, l, next, "SELECT COUNT(DISTINCT index_name) FROM information_schema.statistics WHERE table_name = 'orders'", "7")
}

// testHostLossDuringSlowAlter adds a column that is expensive to compute. It chooses the number of
// rows so that the statement takes several seconds on this machine.
func testHostLossDuringSlowAlter(t *testing.T, l *lab.Lab) {
	const digest, tried = "SHA2(REPEAT(id, 200000), 512)", 20
	fillTable(t, l, "app.tried", "id INT PRIMARY KEY", "id + 1000", tried)
	perRow := time.Hour
	for range 3 {
		began := time.Now()
		execOn(t, l, currentPrimary(t, l), "SELECT MAX("+digest+") FROM app.tried")
		perRow = min(perRow, time.Since(began)/tried)
	}
	rows := int(8 * time.Second / perRow)
	fillTable(t, l, "app.digests", "id INT PRIMARY KEY", "id + 1000", rows)
	next := cutPowerAfterStatement(t, l, "ALTER TABLE app.digests ADD digest CHAR(128) AS ("+digest+") STORED", "app.digests", 0)
	awaitValue(t, l, next, "SELECT COUNT(digest) FROM app.digests", fmt.Sprint(rows))
}

// testHostLossAfterDeleteWithoutKey deletes rows from the end of a table without a primary key. A
// replica scans the table for each row (MariaDB) or for each row event (MySQL).
func testHostLossAfterDeleteWithoutKey(t *testing.T, l *lab.Lab) {
	rows := 4500
	if isFullSizeRun() {
		rows = map[string]int{flavor.MariaDB: 7000, flavor.MySQL: 40_000}[l.Flavor]
	}
	fillTable(t, l, "app.events", "n INT, note CHAR(200)", "id, REPEAT('x', 200)", rows)
	next := cutPowerAfterStatement(t, l, "DELETE FROM app.events ORDER BY n DESC", "app.events", uint64(rows))
	awaitValue(t, l, next, "SELECT COUNT(*) FROM app.events", "0")
}

// fillTable creates a table, fills it, and waits for the replicas. values is a list of SQL
// expressions that may use id, which counts from 0.
func fillTable(t *testing.T, l *lab.Lab, table, columns, values string, rows int) {
	t.Helper()
	const batch = 10_000
	numbers := make([]string, min(rows, batch))
	for i := range numbers {
		numbers[i] = fmt.Sprintf("(%d)", i)
	}
	statements := []string{fmt.Sprintf("CREATE TABLE %s (%s)", table, columns),
		"CREATE TEMPORARY TABLE app.counter (i INT PRIMARY KEY)", "INSERT INTO app.counter VALUES " + strings.Join(numbers, ",")}
	for from := 0; from < rows; from += batch {
		statements = append(statements, fmt.Sprintf("INSERT INTO %s SELECT %s FROM (SELECT i + %d AS id FROM app.counter) AS ids WHERE id < %d", table, values, from, rows))
	}
	execOn(t, l, currentPrimary(t, l), statements...)
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, "SELECT COUNT(*) FROM "+table, fmt.Sprint(rows))
	}
}

// cutPowerAfterStatement runs a statement, cuts the primary's power, checks the failover and
// returns the new primary. rows is the number of rows that the statement changes in table, or 0 for
// DDL.
func cutPowerAfterStatement(t *testing.T, l *lab.Lab, statement, table string, rows uint64) (next string) {
	t.Helper()
	ctx, primary := testContext(t), currentPrimary(t, l)
	before, err := l.Agents.Status(ctx, primary)
	noError(t, err)
	session := l.Servers.OpenWithTimeout(primary, time.Hour) // the timeout of execOn is too short
	defer session.Close()
	began := time.Now()
	_, err = session.ExecContext(ctx, statement)
	noError(t, err)
	lost := time.Now()
	mustInjectFault(t, l, "power", primary)

	var shown api.Status
	var shownAt time.Time
	noError(t, waitStatus(ctx, l, "the status describes the wait", replicaNames(l, primary)[:1], func(st api.Status) error {
		shown, shownAt = st, time.Now()
		a, text := st.Applying, fmt.Sprint(st.Waiting)
		switch {
		case st.Phase == cluster.PhaseSteady && st.Epoch > before.Epoch:
			return nil // the failover has already ended; reported below
		case a == nil || a.State == "" || !strings.Contains(text, table):
			return fmt.Errorf("the status is waiting for %s", text)
		case rows > 0 && (a.Estimate == nil || !strings.Contains(text, "rows/s")):
			return errors.New("the status has no time estimate: " + text)
		}
		return nil
	}))
	if a := shown.Applying; a == nil {
		t.Error("the status never described the wait")
	} else if a.TotalRows < rows*9/10 || a.TotalRows > rows*11/10 || strings.Join(a.Tables, ",") != table {
		t.Errorf("the status shows %+v, want about %d rows of %s", a, rows, table)
	}

	noError(t, lab.WaitUntil(ctx, "the promotion ends", func(ctx context.Context) error { // at full size this takes longer than waitLimit
		st, err := l.Agents.Status(ctx, replicaNames(l, primary)[0])
		if err == nil && st.Phase == cluster.PhasePromoting {
			err = fmt.Errorf("the status is waiting for %v", st.Waiting)
		}
		return err
	}))
	next = waitForNewPrimary(t, l, primary)
	t.Logf("the statement took %s and the failover %s; %s before the failover ended, the status showed %v", lost.Sub(began).Round(time.Second),
		time.Since(lost).Round(time.Second), time.Since(shownAt).Round(time.Second), shown.Waiting)
	after, err := l.Agents.Status(ctx, next)
	noError(t, err)
	if after.Epoch != before.Epoch+1 {
		t.Errorf("the epoch went from %d to %d, want one election", before.Epoch, after.Epoch)
	}
	_, err = l.Faults.Heal(ctx)
	noError(t, err)
	return next
}

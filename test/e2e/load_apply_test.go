package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// The primary's host is lost while both replicas apply something that takes longer than
// timing.promote_stall. That is one failover, and the status describes the wait.
func TestLoad_LostHostDuringLongApply(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			o, checks := lab.Options{Flavor: flavor}, []labCheck{{"ALTER TABLE", lostHostDuringSlowAlter}}
			if fullSize() {
				o.Defaults, o.Settings = true, []string{"innodb_buffer_pool_size=1G", "loose_innodb_log_file_size=512M", "loose_innodb_redo_log_capacity=512M"}
				checks = []labCheck{{"million-row UPDATE", lostHostAfterLargeUpdate}, {"ALTER TABLE", lostHostDuringRebuild}}
			}
			if fullSize() || flavor == config.MariaDB {
				checks = append(checks, labCheck{"no primary key", lostHostAfterKeylessDelete})
			}
			if !fullSize() {
				checks = append([]labCheck{{"setup", func(t *testing.T, l *lab.Lab) {
					baton(t, l, primaryOf(t, l), "config", "set", "timing.promote_stall=3s")
				}}}, checks...)
			}
			inOneLab(t, o, checks...)
		})
	}
}

func lostHostAfterLargeUpdate(t *testing.T, l *lab.Lab) {
	fillTable(t, l, "app.orders", "id INT PRIMARY KEY, k INT NOT NULL, state INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL, KEY (k), KEY (state)",
		"id, id, 0, LEFT(SHA2(id, 512), 120), REPEAT('p', 60)", 1_000_000)
	next := loseHostAfter(t, l, "UPDATE app.orders SET state = 1, k = CRC32(id) % 1000000", "app.orders", 1_000_000)
	awaitValue(t, l, next, "SELECT COUNT(*) FROM app.orders WHERE state = 1", "1000000")
}

func lostHostDuringRebuild(t *testing.T, l *lab.Lab) {
	next := loseHostAfter(t, l, "ALTER TABLE app.orders ADD KEY (c), ADD KEY (pad, c), ADD KEY (k, c), ADD KEY (state, c), FORCE", "app.orders", 0)
	awaitValue(t, l, next, "SELECT COUNT(DISTINCT index_name) FROM information_schema.statistics WHERE table_name = 'orders'", "7")
}

// lostHostDuringSlowAlter adds a column that is expensive to compute, to as many rows as take this machine some seconds.
func lostHostDuringSlowAlter(t *testing.T, l *lab.Lab) {
	const digest, tried = "SHA2(REPEAT(id, 200000), 512)", 20
	fillTable(t, l, "app.tried", "id INT PRIMARY KEY", "id + 1000", tried)
	perRow := time.Hour
	for range 3 {
		began := time.Now()
		execOn(t, l, primaryOf(t, l), "SELECT MAX("+digest+") FROM app.tried")
		perRow = min(perRow, time.Since(began)/tried)
	}
	rows := int(8 * time.Second / perRow)
	fillTable(t, l, "app.digests", "id INT PRIMARY KEY", "id + 1000", rows)
	next := loseHostAfter(t, l, "ALTER TABLE app.digests ADD digest CHAR(128) AS ("+digest+") STORED", "app.digests", 0)
	awaitValue(t, l, next, "SELECT COUNT(digest) FROM app.digests", fmt.Sprint(rows))
}

// lostHostAfterKeylessDelete deletes from the end of a table, which a replica scans for each row (MariaDB) or row event (MySQL).
func lostHostAfterKeylessDelete(t *testing.T, l *lab.Lab) {
	rows := 4500
	if fullSize() {
		rows = map[string]int{config.MariaDB: 7000, config.MySQL: 40_000}[l.Flavor]
	}
	fillTable(t, l, "app.events", "n INT, note CHAR(200)", "id, REPEAT('x', 200)", rows)
	next := loseHostAfter(t, l, "DELETE FROM app.events ORDER BY n DESC", "app.events", uint64(rows))
	awaitValue(t, l, next, "SELECT COUNT(*) FROM app.events", "0")
}

// fillTable creates a table with rows made of values, in which id counts from 0, and waits for the replicas.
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
	execOn(t, l, primaryOf(t, l), statements...)
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, "SELECT COUNT(*) FROM "+table, fmt.Sprint(rows))
	}
}

// loseHostAfter runs a statement that changes that many rows of a table (0 for DDL), cuts the
// primary's power, checks the failover and returns the new primary.
func loseHostAfter(t *testing.T, l *lab.Lab, statement, table string, rows uint64) (next string) {
	t.Helper()
	ctx, primary := inTime(t), primaryOf(t, l)
	before, err := l.Agents.Status(ctx, primary)
	noError(t, err)
	session := l.Servers.Login(primary, time.Hour) // execOn gives up after seconds
	defer session.Close()
	began := time.Now()
	_, err = session.ExecContext(ctx, statement)
	noError(t, err)
	lost := time.Now()
	inject(t, l, "power", primary)

	var shown api.Status
	var shownAt time.Time
	noError(t, waitStatus(ctx, l, "the status describes the wait", replicas(l, primary)[:1], func(st api.Status) error {
		shown, shownAt = st, time.Now()
		a, text := st.Applying, fmt.Sprint(st.Waiting)
		switch {
		case st.Phase == cluster.PhaseSteady && st.Epoch > before.Epoch:
			return nil // too late; reported below
		case a == nil || a.State == "" || !strings.Contains(text, table):
			return fmt.Errorf("it waits for %s", text)
		case rows > 0 && (a.Estimate == nil || !strings.Contains(text, "rows/s")):
			return errors.New("there is no estimate: " + text)
		}
		return nil
	}))
	if a := shown.Applying; a == nil {
		t.Error("the status never described the wait")
	} else if a.TotalRows < rows*9/10 || a.TotalRows > rows*11/10 || strings.Join(a.Tables, ",") != table {
		t.Errorf("the status shows %+v, want about %d rows of %s", a, rows, table)
	}

	noError(t, lab.Until(ctx, "the promotion ends", func(ctx context.Context) error { // at full size that exceeds waitLimit
		st, err := l.Agents.Status(ctx, replicas(l, primary)[0])
		if err == nil && st.Phase == cluster.PhasePromoting {
			err = fmt.Errorf("it waits for %v", st.Waiting)
		}
		return err
	}))
	next = anotherServes(t, l, primary)
	t.Logf("the statement took %s and the failover %s; %s before its end the status said %v", lost.Sub(began).Round(time.Second),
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

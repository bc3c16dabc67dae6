//go:build lab

package e2e_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestBufferPoolWarmUp_ReducesDiskReadsAfterSwitchover switches over first to a replica that was not
// preheated and then to a preheated one. Clients read the same rows each time. Their first reads
// must cause far fewer disk reads on the preheated server.
func TestBufferPoolWarmUp_ReducesDiskReadsAfterSwitchover(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) { testPreheatReducesDiskReads(t, flavorName) })
	}
}

func testPreheatReducesDiskReads(t *testing.T, flavorName string) {
	// The automatic comparison after a reclone would load the table into the buffer pools.
	settings := map[string]any{"verify": map[string]any{"exclude": []string{"app.big", "setting:sync_binlog", "setting:innodb_flush_log_at_trx_commit"}}}
	// By default, MariaDB keeps 1,536 pages free. That is three quarters of a lab server's buffer pool,
	// so the primary would evict the rows that clients read.
	fewFreePages := []string{"innodb_lru_scan_depth=128"}
	l, ctx := startLab(t, lab.Options{Flavor: flavorName, ExtraConfig: settings, Settings: fewFreePages}), testContext(t)
	primary := currentPrimary(t, l)
	rest := replicaNames(l, primary)
	if err := fillBigTable(ctx, l, primary); err != nil {
		t.Fatal(err)
	}
	if err := grantPreheatPrivilege(ctx, l, primary); err != nil {
		t.Fatal(err)
	}
	if flavorName == flavor.MySQL {
		// MySQL applies transactions in parallel, so each replica stores the same rows in different
		// pages. Reclone both replicas so that their page layouts match.
		for _, n := range rest {
			mustRunBaton(t, l, primary, "rejoin", n, "--reclone", "--drop-old", "--yes")
			waitSteady(t, l) // the next reclone needs this replica in the ack set
		}
	}
	read := func(node string, count int) readStats {
		t.Helper()
		r, err := readHotRows(ctx, l, node, count)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	switchOverAndRead := func(to string) readStats {
		t.Helper()
		if err := l.WaitSteady(ctx); err != nil {
			t.Fatal(err)
		}
		if err := l.Agents.Switchover(ctx, to); err != nil {
			t.Fatal(err)
		}
		return read(to, 500)
	}
	waitPreheated := func(node, by string) {
		t.Helper()
		if err := waitStatus(ctx, l, node+" is preheated", []string{by}, func(st api.Status) error {
			for _, r := range st.Nodes {
				if string(r.Name) == node && strings.HasSuffix(r.Preheated, "pages that "+by+" uses") {
					return nil
				} else if string(r.Name) == node {
					return fmt.Errorf("the preheat status is %q", r.Preheated)
				}
			}
			return errors.New("the node is missing from the status")
		}); err != nil {
			t.Fatal(err)
		}
	}

	before := read(primary, 3000)
	cold := switchOverAndRead(rest[0])
	read(rest[0], 3000)
	if err := l.Agents.Reconfigure(func(text string) string {
		return text + "preheat: {every: 10s, percent: 90}\n"
	}); err != nil {
		t.Fatal(err)
	}
	waitPreheated(rest[1], rest[0])
	warm := switchOverAndRead(rest[1])
	for what, r := range map[string]readStats{"before": before, "not preheated": cold, "preheated": warm} {
		t.Logf("%s: %d reads, median %s, 99 %% within %s, maximum %s, %d pages from disk", what, r.Count,
			r.Median, r.P99, r.Worst, r.FromDisk)
	}
	if cold.FromDisk < 100 {
		t.Errorf("test is inconclusive: the cold replica read only %d pages from disk", cold.FromDisk)
	}
	if warm.FromDisk*3 > cold.FromDisk {
		t.Errorf("the preheated replica read %d pages from disk, want at most a third of the cold replica's %d", warm.FromDisk, cold.FromDisk)
	}
}

// bigTableRowCount returns the number of rows in app.big. At about 250 bytes per row, the table is
// twice as large as the buffer pool of a lab server.
func bigTableRowCount(l *lab.Lab) int {
	if l.Flavor == flavor.MySQL {
		return 520_000
	}
	return 260_000
}

// hotRowCount is the number of rows in app.big that clients read.
const hotRowCount = 20_000

// preheatStatementTimeout is the timeout for one statement of the preheat test. It allows for a
// busy machine.
const preheatStatementTimeout = 2 * time.Minute

// fillBigTable creates a table on the primary that is larger than the buffer pool.
func fillBigTable(ctx context.Context, l *lab.Lab, primary string) error {
	db := l.Servers.OpenWithTimeout(primary, preheatStatementTimeout)
	defer db.Close()
	const step = 10_000
	run := func(statement string, args ...any) error {
		if _, err := db.ExecContext(ctx, statement, args...); err != nil {
			return fmt.Errorf("fill the large table on %s: %w", primary, err)
		}
		return nil
	}

	if err := run("CREATE TABLE app.big (id INT PRIMARY KEY, text CHAR(230) NOT NULL) CHARACTER SET latin1"); err != nil {
		return err
	}
	digits := "(SELECT 0 d UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)"
	numbers := fmt.Sprintf("SELECT a.d + 10*b.d + 100*c.d + 1000*e.d AS n FROM %[1]s a, %[1]s b, %[1]s c, %[1]s e", digits)
	for from := 0; from < bigTableRowCount(l); from += step {
		if err := run("INSERT INTO app.big SELECT n + ?, REPEAT('x', 230) FROM ("+numbers+") numbers", from); err != nil {
			return err
		}
	}
	return nil
}

// grantPreheatPrivilege grants the agents the privilege to dump and load buffer pool pages.
func grantPreheatPrivilege(ctx context.Context, l *lab.Lab, primary string) error {
	db := l.Servers.OpenWithTimeout(primary, preheatStatementTimeout)
	defer db.Close()
	if _, err := db.ExecContext(ctx, "GRANT SUPER ON *.* TO baton@localhost"); err != nil {
		return fmt.Errorf("grant SUPER to the agent's account: %w", err)
	}
	return nil
}

// readStats contains the latencies of a series of single-row reads.
type readStats struct {
	Count              int
	Median, P99, Worst time.Duration
	FromDisk           int // pages that the server read from disk during the series
}

// readHotRows reads count random hot rows of app.big, one at a time.
func readHotRows(ctx context.Context, l *lab.Lab, node string, count int) (readStats, error) {
	db := l.Servers.OpenWithTimeout(node, preheatStatementTimeout)
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return readStats{}, fmt.Errorf("log in to the server of %s: %w", node, err)
	}
	defer conn.Close()
	before, err := pagesReadFromDisk(ctx, conn)
	if err != nil {
		return readStats{}, err
	}
	var took []time.Duration
	for range count {
		var text string
		at := time.Now()
		if err := conn.QueryRowContext(ctx, fmt.Sprintf("SELECT text FROM app.big WHERE id = %d", rand.IntN(hotRowCount))).Scan(
			&text); err != nil {
			return readStats{}, fmt.Errorf("read a row on %s: %w", node, err)
		}
		took = append(took, time.Since(at))
	}

	after, err := pagesReadFromDisk(ctx, conn)
	if err != nil {
		return readStats{}, err
	}
	slices.Sort(took)
	n := len(took)
	return readStats{Count: n, Median: took[n/2], P99: took[n*99/100], Worst: took[n-1], FromDisk: after - before}, nil
}

// pagesReadFromDisk returns the number of page requests that missed the server's buffer pool.
func pagesReadFromDisk(ctx context.Context, conn *sql.Conn) (n int, err error) {
	var name string
	if err := conn.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_reads'").Scan(&name, &n); err != nil {
		return 0, fmt.Errorf("query Innodb_buffer_pool_reads: %w", err)
	}
	return n, nil
}

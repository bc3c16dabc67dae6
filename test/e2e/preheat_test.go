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
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
)

// TestAPreheatedReplicaHasInMemoryWhatClientsRead: the role goes to a replica that
// was not preheated and then to one that was. Clients read the same rows before and
// after; the first of them tell the two apart.
func TestAPreheatedReplicaHasInMemoryWhatClientsRead(t *testing.T) {
	rare(t)
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) { preheatedHasInMemory(t, flavor) })
	}
}

func preheatedHasInMemory(t *testing.T, flavor string) {
	l, ctx := up(t, lab.Options{Flavor: flavor}), inTime(t)
	primary := primaryOf(t, l)
	rest := replicas(l, primary)
	if err := fillBig(ctx, l, primary); err != nil {
		t.Fatal(err)
	}
	if err := letHeat(ctx, l, primary); err != nil {
		t.Fatal(err)
	}
	if flavor == config.MySQL {
		// It applies in parallel, so that its rows are in other pages: the data of
		// both must be copies of one another.
		for _, n := range rest {
			baton(t, l, primary, "rejoin", n, "--reclone", "--drop-old", "--yes")
		}
	}
	read := func(node string, count int) reads {
		t.Helper()
		r, err := readHot(ctx, l, node, count)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	move := func(to string) reads {
		t.Helper()
		if err := l.WaitSteady(ctx); err != nil {
			t.Fatal(err)
		}
		if err := l.Agents.Switchover(ctx, to); err != nil {
			t.Fatal(err)
		}
		return read(to, 500)
	}
	heated := func(node, by string) {
		t.Helper()
		if err := waitStatus(ctx, l, node+" is preheated", []string{by}, func(st api.Status) error {
			for _, r := range st.Nodes {
				if string(r.Name) == node && strings.HasSuffix(r.Preheated, "pages that "+by+" uses") {
					return nil
				} else if string(r.Name) == node {
					return fmt.Errorf("it says %q", r.Preheated)
				}
			}
			return errors.New("it is not to be heard of")
		}); err != nil {
			t.Fatal(err)
		}
	}

	before := read(primary, 3000)
	cold := move(rest[0])
	read(rest[0], 3000)
	if err := l.Agents.Reconfigure(func(text string) string {
		return text + "preheat: {every: 10s, percent: 90}\n"
	}); err != nil {
		t.Fatal(err)
	}
	heated(rest[1], rest[0])
	warm := move(rest[1])
	for what, r := range map[string]reads{"before": before, "not preheated": cold, "preheated": warm} {
		t.Logf("%s: %d reads, median %s, 99 %% within %s, longest %s, %d pages from disk", what, r.Count,
			r.Median, r.P99, r.Worst, r.FromDisk)
	}
	if cold.FromDisk < 100 {
		t.Errorf("the one that was not preheated read only %d pages from its disk: the test shows nothing", cold.FromDisk)
	}
	if warm.FromDisk*3 > cold.FromDisk {
		t.Errorf("the preheated one read %d pages from its disk, and the other %d", warm.FromDisk, cold.FromDisk)
	}
}

// rowsInBig are the rows of the table app.big, of some 250 bytes each: twice as much
// as the buffer pool of a lab's server holds.
func rowsInBig(l *lab.Lab) int {
	if l.Flavor == config.MySQL {
		return 520_000
	}
	return 260_000
}

// hotRows of them are what clients read.
const hotRows = 20_000

// heatLimit is how long one of their statements may take on a busy machine.
const heatLimit = 2 * time.Minute

// fillBig makes a table on the primary that is larger than its buffer pool.
func fillBig(ctx context.Context, l *lab.Lab, primary string) error {
	db := l.Servers.Login(primary, heatLimit)
	defer db.Close()
	const step = 10_000
	run := func(statement string, args ...any) error {
		if _, err := db.ExecContext(ctx, statement, args...); err != nil {
			return fmt.Errorf("fill a large table at %s: %w", primary, err)
		}
		return nil
	}

	if err := run("CREATE TABLE app.big (id INT PRIMARY KEY, text CHAR(230) NOT NULL) CHARACTER SET latin1"); err != nil {
		return err
	}
	digits := "(SELECT 0 d UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)"
	numbers := fmt.Sprintf("SELECT a.d + 10*b.d + 100*c.d + 1000*e.d AS n FROM %[1]s a, %[1]s b, %[1]s c, %[1]s e", digits)
	for from := 0; from < rowsInBig(l); from += step {
		if err := run("INSERT INTO app.big SELECT n + ?, REPEAT('x', 230) FROM ("+numbers+") numbers", from); err != nil {
			return err
		}
	}
	return nil
}

// letHeat allows the agents to have the servers list and read pages.
func letHeat(ctx context.Context, l *lab.Lab, primary string) error {
	db := l.Servers.Login(primary, heatLimit)
	defer db.Close()
	if _, err := db.ExecContext(ctx, "GRANT SUPER ON *.* TO baton@localhost"); err != nil {
		return fmt.Errorf("give the agent's account SUPER: %w", err)
	}
	return nil
}

// reads are how long point reads took.
type reads struct {
	Count              int
	Median, P99, Worst time.Duration
	FromDisk           int // pages that the server had not in memory meanwhile
}

// readHot reads so many single rows among the hot ones of app.big, one after the
// other.
func readHot(ctx context.Context, l *lab.Lab, node string, count int) (reads, error) {
	db := l.Servers.Login(node, heatLimit)
	defer db.Close()
	conn, err := db.Conn(ctx)
	if err != nil {
		return reads{}, fmt.Errorf("log in to the server of %s: %w", node, err)
	}
	defer conn.Close()
	before, err := pagesRead(ctx, conn)
	if err != nil {
		return reads{}, err
	}
	var took []time.Duration
	for range count {
		var text string
		at := time.Now()
		if err := conn.QueryRowContext(ctx, fmt.Sprintf("SELECT text FROM app.big WHERE id = %d", rand.IntN(hotRows))).Scan(
			&text); err != nil {
			return reads{}, fmt.Errorf("read a row at %s: %w", node, err)
		}
		took = append(took, time.Since(at))
	}

	after, err := pagesRead(ctx, conn)
	if err != nil {
		return reads{}, err
	}
	slices.Sort(took)
	n := len(took)
	return reads{Count: n, Median: took[n/2], P99: took[n*99/100], Worst: took[n-1], FromDisk: after - before}, nil
}

// pagesRead is how many pages a server has had to read from its disk for somebody.
func pagesRead(ctx context.Context, conn *sql.Conn) (n int, err error) {
	var name string
	if err := conn.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_reads'").Scan(&name, &n); err != nil {
		return 0, fmt.Errorf("ask how many pages were read: %w", err)
	}
	return n, nil
}

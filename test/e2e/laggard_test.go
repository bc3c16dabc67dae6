package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
	"github.com/baton-db/baton/test/lab/load"
)

// TestLoad_LaggingReplica moves the primary role while one replica cannot apply anything. That
// replica acknowledges the new primary's commits all the same, and the ack set is never emptied.
func TestLoad_LaggingReplica(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			inOneLab(t, lab.Options{Flavor: flavor, Defaults: fullSize()},
				labCheck{"switchover", switchoverBesideLaggard},
				labCheck{"crash", failoverBesideLaggard},
				labCheck{"newest writes only in its relay log", newestWritesOnLaggard},
				labCheck{"half-received transaction", halfReceivedTransaction})
		})
	}
}

// laggard is a cluster under load in which one replica's applier is blocked.
type laggard struct {
	primary, current, blocked string
	clients                   *load.Client
	release                   func()
}

// startLaggard blocks the applier of one replica behind a backup's lock, and writes a backlog.
func startLaggard(t *testing.T, l *lab.Lab) laggard {
	t.Helper()
	ctx, primary := inTime(t), primaryOf(t, l)
	g := laggard{primary: primary, current: replicas(l, primary)[1], blocked: replicas(l, primary)[0]}
	awaitFullAckSet(t, l, primary)
	var err error
	g.release, err = keep(ctx, l, g.blocked, "FLUSH TABLES WITH READ LOCK")
	noError(t, err)
	t.Cleanup(g.release)

	backlog := make([]string, 100)
	if fullSize() {
		backlog = make([]string, 5000)
	}
	for i := range backlog {
		backlog[i] = "INSERT INTO app.promised SELECT COALESCE(MAX(id), 0) + 1 FROM app.promised"
	}
	execOn(t, l, primary, backlog...)
	g.clients, err = l.Load.Start(ctx, load.Options{Workers: 2, Pace: 50 * time.Millisecond})
	noError(t, err)
	t.Cleanup(func() { g.clients.Stop() })
	noError(t, g.clients.UntilEach(ctx, g.clients.Now()))
	// By then its agent reports the applier as blocked.
	awaitValue(t, l, g.blocked, "SELECT MAX(time) >= 3 FROM information_schema.processlist WHERE state LIKE 'Waiting for%lock'", "1")
	return g
}

// check requires that the current replica takes over, and that commits there are acknowledged
// while the other is still blocked. Afterwards all servers have the same rows.
func (g laggard) check(t *testing.T, l *lab.Lab) {
	t.Helper()
	ctx := inTime(t)
	if next := anotherServes(t, l, g.primary); next != g.current {
		t.Fatalf("%s is the primary, want %s", next, g.current)
	}
	noError(t, g.clients.UntilEach(ctx, g.clients.Now()))
	const rows = "SELECT COUNT(*) FROM app.promised"
	want := valueOn(t, l, g.current, rows)
	if valueOn(t, l, g.blocked, rows) == want {
		t.Errorf("%s does not lag: the test shows nothing", g.blocked)
	}
	noError(t, waitStatus(ctx, l, g.blocked+" acknowledges", []string{g.current}, func(st api.Status) error {
		if !strings.Contains(fmt.Sprint(st.Acks.Members), g.blocked) {
			return fmt.Errorf("the ack set is %v", st.Acks.Members)
		}
		return nil
	}))
	ackSetWasNeverEmpty(t, l)

	v, err := l.Load.Judge(ctx, g.clients.Stop(), lab.WholeRun(), lab.ShortestTerm)
	noError(t, err)
	sound(t, v)
	t.Logf("outage %.0f ms", v.OutageMS)
	g.release()
	healAndCompare(t, l, rows, want)
}

func switchoverBesideLaggard(t *testing.T, l *lab.Lab) {
	g := startLaggard(t, l)
	noError(t, l.Agents.Switchover(inTime(t), g.current))
	g.check(t, l)
}

func failoverBesideLaggard(t *testing.T, l *lab.Lab) {
	g := startLaggard(t, l)
	allowStart := crashAndKeepDown(t, l, g.primary) // the old primary would acknowledge, too
	release := g.release
	g.release = func() { release(); allowStart() }
	g.check(t, l)
}

// The last acknowledged writes reach only the blocked replica, which cannot send them as a source.
func newestWritesOnLaggard(t *testing.T, l *lab.Lab) {
	ctx := inTime(t)
	g := startLaggard(t, l)
	noError(t, l.Replication.Throttle(ctx, g.primary, 1, 1, g.current))
	execOn(t, l, g.primary, "INSERT INTO app.promised SELECT -id FROM app.promised")
	inject(t, l, "power", g.primary)
	noError(t, l.Replication.Resume(ctx))
	awaitValue(t, l, g.current, "SELECT COUNT(*) FROM app.promised WHERE id = -1", "1")
	g.check(t, l)
	if !strings.Contains(agentLog(t, l, g.current), "fetched transactions from the relay log") {
		t.Errorf("%s did not read the relay log of %s", g.current, g.blocked)
	}
}

// The primary is lost while both replicas apply a transaction of which they have received a part.
func halfReceivedTransaction(t *testing.T, l *lab.Lab) {
	ctx, primary := inTime(t), primaryOf(t, l)
	awaitFullAckSet(t, l, primary)
	rows := 20_000
	if fullSize() {
		rows = 600_000
	}
	execOn(t, l, primary, "CREATE TABLE app.orders (id INT PRIMARY KEY, c CHAR(200), KEY (c))")
	noError(t, l.WaitSteady(ctx))
	clients, err := l.Load.Start(ctx, load.Options{Workers: 2, Pace: 50 * time.Millisecond})
	noError(t, err)
	defer clients.Stop()
	noError(t, clients.UntilEach(ctx, clients.Now()))

	noError(t, l.Replication.Throttle(ctx, primary, rows*100, 100_000, replicas(l, primary)...))
	session := l.Servers.Login(primary, waitLimit)
	defer session.Close()
	committed := make(chan error, 1)
	go func() {
		_, err := session.ExecContext(ctx, "INSERT INTO app.orders WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 999) "+
			"SELECT a.i * 1000 + b.i, REPEAT('c', 200) FROM n a, n b WHERE a.i < "+strconv.Itoa(rows/1000))
		committed <- err
	}()
	for _, n := range replicas(l, primary) {
		awaitValue(t, l, n, "SELECT SLEEP(0.11) + (SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_rows_modified > "+strconv.Itoa(rows/4)+")", "1")
	}
	inject(t, l, "power", primary)
	noError(t, l.Replication.Resume(ctx))
	if <-committed == nil {
		t.Error("the transaction was acknowledged: the test shows nothing")
	}

	next := anotherServes(t, l, primary)
	execOn(t, l, next, "INSERT INTO app.orders VALUES (1, 'the row was locked')")
	for _, n := range replicas(l, primary) {
		awaitValue(t, l, n, "SELECT GROUP_CONCAT(c) FROM app.orders", "the row was locked")
	}
	noError(t, clients.UntilEach(ctx, clients.Now()))
	ackSetWasNeverEmpty(t, l)
	v, err := l.Load.Judge(ctx, clients.Stop(), lab.WholeRun(), lab.ShortestTerm)
	noError(t, err)
	sound(t, v)
	t.Logf("outage %.0f ms", v.OutageMS)
}

// TestLoad_ReconnectIntoLongBinaryLog has both replicas reconnect while the primary needs longer than
// timing.ack_leave, and than their network timeout, to find their position.
func TestLoad_ReconnectIntoLongBinaryLog(t *testing.T) {
	t.Parallel()
	if err := errors.Join(disk.Check(), lab.CheckSlowDisk()); err != nil {
		t.Skip(err)
	}
	megabytes, searchSeconds := 60, 10
	if fullSize() {
		megabytes, searchSeconds = 300, 20
	}
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		if flavor == config.MySQL && !fullSize() {
			continue // it sends heartbeats while it searches
		}
		t.Run(flavor, func(t *testing.T) {
			l := up(t, lab.Options{Flavor: flavor, Defaults: fullSize(), Disks: true, Settings: []string{"max_binlog_size=1G"}})
			ctx, primary := inTime(t), primaryOf(t, l)
			execOn(t, l, primary, "CREATE TABLE app.docs (id INT PRIMARY KEY, state INT, body MEDIUMBLOB)",
				"INSERT INTO app.docs VALUES (1, 0, REPEAT('x', 500000))")
			execOn(t, l, primary, slices.Repeat([]string{"UPDATE app.docs SET state = state + 1"}, megabytes)...)
			noError(t, l.WaitSteady(ctx))
			awaitFullAckSet(t, l, primary)

			restore, err := l.Faults.SlowReads(primary, int64(megabytes<<20/searchSeconds))
			noError(t, err)
			defer func() { noError(t, restore(context.Background())) }()
			evictFromPageCache(t, valueOn(t, l, primary, "SELECT @@log_bin_basename")+".0*")
			for _, n := range replicas(l, primary) {
				execOn(t, l, n, "STOP REPLICA IO_THREAD", "START REPLICA IO_THREAD")
			}
			began := time.Now()
			session := l.Servers.Login(primary, waitLimit)
			defer session.Close()
			_, err = session.ExecContext(ctx, "UPDATE app.docs SET state = -1")
			noError(t, err)
			t.Logf("the commit waited for %s", time.Since(began).Round(time.Millisecond))

			ackSetWasNeverEmpty(t, l)
			for _, n := range replicas(l, primary) {
				awaitValue(t, l, n, "SELECT state FROM app.docs", "-1")
				if flavor == config.MariaDB {
					awaitValue(t, l, n, "SELECT @@slave_net_timeout", "4")
				}
			}
			if now := primaryOf(t, l); now != primary {
				t.Errorf("%s is the primary, want %s", now, primary)
			}
		})
	}
}

func evictFromPageCache(t *testing.T, pattern string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		f, err := os.Open(path)
		noError(t, err)
		noError(t, errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
	}
}

// healAndCompare ends all faults, and waits until a query returns the same on every server.
func healAndCompare(t *testing.T, l *lab.Lab, query, want string) {
	t.Helper()
	_, err := l.Faults.Heal(inTime(t))
	noError(t, err)
	noError(t, l.Settle(inTime(t)))
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, query, want)
	}
}

func awaitFullAckSet(t *testing.T, l *lab.Lab, primary string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	noError(t, waitStatus(ctx, l, "all replicas acknowledge", []string{primary}, func(st api.Status) error {
		if len(st.Acks.Members) != len(l.DataNodes())-1 {
			return fmt.Errorf("the ack set is %v", st.Acks.Members)
		}
		return nil
	}))
}

func ackSetWasNeverEmpty(t *testing.T, l *lab.Lab) {
	t.Helper()
	for _, n := range l.DataNodes() {
		if strings.Contains(agentLog(t, l, n), "nobody acknowledges any more") {
			t.Errorf("%s emptied the ack set", n)
		}
	}
}

func valueOn(t *testing.T, l *lab.Lab, node, query string) string {
	t.Helper()
	v, err := l.Servers.Ask(inTime(t), node, query)
	noError(t, err)
	return v
}

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
)

// TestWhatTheEngineDidItselfIsNotCalledUndone: on a primary that is cut off somebody
// deletes a customer, whose orders go by a foreign key, which is in no log. It comes back,
// gets no rewind although the configuration has one for it, and has all rows once it
// follows.
func TestWhatTheEngineDidItselfIsNotCalledUndone(t *testing.T) {
	t.Parallel()
	needCopies(t, config.MariaDB)
	l := up(t, lab.Options{Async: true, Rewind: true})
	err := l.Servers.Do(inTime(t), primaryOf(t, l), "CREATE TABLE app.customers (id INT PRIMARY KEY, v VARCHAR(10)) ENGINE=InnoDB",
		"CREATE TABLE app.orders (id INT PRIMARY KEY, v INT NOT NULL, FOREIGN KEY (v) REFERENCES app.customers (id) ON DELETE CASCADE) ENGINE=InnoDB",
		"INSERT INTO app.customers VALUES (1, 'a'), (2, 'b')", "INSERT INTO app.orders VALUES (10, 1), (11, 1), (12, 2)")
	if err != nil {
		t.Fatal(err)
	}
	old, primary := diverge(t, l, func(old, _ string) error {
		return l.Servers.Do(inTime(t), old, "DELETE FROM app.customers WHERE id = 1")
	})
	const why = "what that did to app.orders (ON DELETE CASCADE) is in no binary log"
	if lost := written(t, l, old, 1); !strings.Contains(lost.RewindBlocker, why) {
		t.Errorf("in the way of undoing it is %q", lost.RewindBlocker)
	}
	refused(t, l, primary, why, "rejoin", old, "--rewind", "--yes")
	baton(t, l, primary, "rejoin", old, "--reclone", "--yes")
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	same(t, l, "app.customers", "1 a,2 b")
	same(t, l, "app.orders", "10 1,11 1,12 2")
}

// TestWhatSomebodyDidOnReplicas: there it has the numbers of what the primary writes
// next, so that nothing more can be applied. It is taken back, by itself if no data
// changed; and two such replicas do not leave a cluster without a primary for ever.
func TestWhatSomebodyDidOnReplicas(t *testing.T) {
	t.Parallel()
	needCopies(t, config.MariaDB)
	l := up(t, lab.Options{})
	primary := primaryOf(t, l)
	a, b := replicas(l, primary)[0], replicas(l, primary)[1]
	write := func(node string, statements ...string) {
		t.Helper()
		if err := l.Servers.Do(inTime(t), node, statements...); err != nil {
			t.Fatal(err)
		}
	}
	steady := func() {
		t.Helper()
		if err := l.WaitSteady(inTime(t)); err != nil {
			t.Fatal(err)
		}
	}
	write(primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(100)) ENGINE=InnoDB",
		"INSERT INTO app.kept VALUES (1, 'one'), (2, 'two')",
		"CREATE TABLE app.sessions (id INT PRIMARY KEY) ENGINE=MEMORY", "INSERT INTO app.sessions VALUES (1)")
	steady()

	t.Run("a row is deleted", func(t *testing.T) {
		write(a, "DELETE FROM app.kept WHERE id = 1")
		write(primary, "INSERT INTO app.kept VALUES (3, 'three')")
		written(t, l, a, 1)
		baton(t, l, primary, "rejoin", a, "--rewind", "--yes")
		steady()
		same(t, l, "app.kept", "1 one,2 two,3 three")
	})
	t.Run("a table in memory is empty after a restart, and a server's own tables are upgraded", func(t *testing.T) {
		if err := l.Servers.Stop(inTime(t), a); err != nil {
			t.Fatal(err)
		}
		if err := l.Servers.Start(inTime(t), a); err != nil {
			t.Fatal(err)
		}
		steady()
		if _, err := l.Servers.Ask(inTime(t), a, "SELECT COUNT(*) FROM app.sessions"); err != nil {
			t.Fatal(err)
		}
		write(b, "ALTER TABLE mysql.general_log COMMENT = 'General log'")
		write(primary, "INSERT INTO app.kept VALUES (4, 'four')")
		for _, n := range []string{a, b} {
			comesBackByItself(t, l, n)
		}
		steady()

		inject(t, l, "crash", primary)
		anotherServes(t, l, primary)
		if _, err := l.Faults.Heal(inTime(t)); err != nil {
			t.Fatal(err)
		}
		steady()
		same(t, l, "app.kept", "1 one,2 two,3 three,4 four")
		old := primary // a person looks at what is on a former primary: a is to be the other one
		primary = primaryOf(t, l)
		a, b = replicas(l, primary)[0], replicas(l, primary)[1]
		if a == old {
			a, b = b, a
		}
	})
	t.Run("both have rows of their own: one of them comes back by itself", func(t *testing.T) {
		for i, n := range []string{a, b} {
			write(n, "DELETE FROM app.kept WHERE id = 1")
			write(primary, fmt.Sprintf("INSERT INTO app.kept VALUES (%d, 'later')", 20+i))
			written(t, l, n, 1)
		}

		err := waitStatus(inTime(t), l, a+" could take over again", []string{primary}, func(st api.Status) error {
			if !slices.Contains(st.Acks.Members, cluster.NodeName(a)) {
				return fmt.Errorf("the ack set is %v", st.Acks.Members)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		baton(t, l, primary, "rejoin", b, "--rewind", "--yes")
		steady()
		same(t, l, "app.kept", "1 one,2 two,3 three,4 four,20 later,21 later")
	})
	t.Run("a person wants both left as they are, and the primary is lost", func(t *testing.T) {
		for _, n := range []string{a, b} {
			baton(t, l, primary, "rejoin", n, "--hold", "--yes")
		}
		for _, n := range []string{a, b} {
			write(n, "DELETE FROM app.kept WHERE id = 2")
			write(primary, fmt.Sprintf("INSERT INTO app.kept VALUES (%d, 'more')", 5+slices.Index([]string{a, b}, n)))
			written(t, l, n, 1)
		}

		inject(t, l, "power", primary)
		err := waitStatus(inTime(t), l, "an election that nobody wins", []string{a, b}, func(st api.Status) error {
			if st.Phase != cluster.PhaseElecting {
				return errors.New(st.Headline())
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		insist(t, l, a, "failover", "--force", "--yes")
		now := anotherServes(t, l, primary)
		other := a
		if now == a {
			other = b
		}
		if _, err := l.Faults.Heal(inTime(t)); err != nil {
			t.Fatal(err)
		}

		// The logs of the new primary begin where its own transactions were, and the old
		// one has what nobody was left to receive.
		for _, n := range []string{other, primary} {
			baton(t, l, now, "rejoin", n, "--reclone", "--yes")
		}
		steady()
		rows, err := l.Servers.Ask(inTime(t), now, "SELECT GROUP_CONCAT(id, ' ', v ORDER BY id) FROM app.kept")
		if err != nil || !strings.HasPrefix(rows, "1 one,2 two,3 three,4 four") {
			t.Errorf("%s has %s, %v", now, rows, err)
		}
		same(t, l, "app.kept", rows)
	})
	t.Run("what the only one left did cannot be undone", func(t *testing.T) {
		primary := primaryOf(t, l)
		left, late := replicas(l, primary)[0], replicas(l, primary)[1]
		maintenance(t, l, primary, late, "on")
		if err := l.Servers.Stop(inTime(t), late); err != nil {
			t.Fatal(err)
		}
		write(left, "CREATE TABLE app.stray (id INT PRIMARY KEY, v INT) ENGINE=InnoDB")
		write(primary, "INSERT INTO app.kept VALUES (9, 'last')")
		says(t, l, left, left, "CREATE TABLE app.stray")
		inject(t, l, "power", primary)
		insist(t, l, left, "failover", "--force", "--yes")
		if now := anotherServes(t, l, primary); now != left {
			t.Fatalf("%s serves", now)
		}
		write(left, "INSERT INTO app.stray VALUES (1, 1)")
		maintenance(t, l, left, late, "off")
		says(t, l, left, late, "when it was elected")
		if _, err := l.Faults.Heal(inTime(t)); err != nil {
			t.Fatal(err)
		}
		baton(t, l, left, "rejoin", late, "--yes")
		baton(t, l, left, "rejoin", primary, "--reclone", "--yes")
		steady()
		same(t, l, "app.stray", "1 1")
	})
}

// TestARewindGoesOnAfterAllHostsHaveLostPower: it has been noted and waits for a lock, so
// that nothing is undone yet. Nobody asks for it again.
func TestARewindGoesOnAfterAllHostsHaveLostPower(t *testing.T) {
	t.Parallel()
	l := up(t, lab.Options{})
	primary := primaryOf(t, l)
	node := replicas(l, primary)[0]
	if err := l.Servers.Do(inTime(t), primary, "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(100)) ENGINE=InnoDB",
		"INSERT INTO app.kept VALUES (1, 'one'), (2, 'two')"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Do(inTime(t), node, "UPDATE app.kept SET v = 'zwei' WHERE id = 2"); err != nil {
		t.Fatal(err)
	}
	written(t, l, node, 1)
	release, err := keep(inTime(t), l, node, "LOCK TABLES app.kept READ")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	baton(t, l, primary, "rejoin", node, "--rewind", "--yes", "--wait=false")
	err = waitStatus(inTime(t), l, "the rewind waits for the lock", []string{primary}, func(api.Status) error {
		waits, err := l.Servers.Ask(inTime(t), node, "SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table%'")
		if err != nil || waits == "0" {
			return fmt.Errorf("%s sessions wait, %w", waits, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	losePowerEverywhere(t, l)
	same(t, l, "app.kept", "1 one,2 two")
}

// TestACopyBeginsAnewAfterAllHostsHaveLostPower: part of it had arrived.
func TestACopyBeginsAnewAfterAllHostsHaveLostPower(t *testing.T) {
	t.Parallel()
	needCopies(t, config.MariaDB)
	l := up(t, lab.Options{})
	primary := primaryOf(t, l)
	donor, node := replicas(l, primary)[0], replicas(l, primary)[1]
	errant(t, l, node)
	defer copyHalfWay(t, l, primary, donor, node)()
	losePowerEverywhere(t, l)
	if n, err := l.Servers.Ask(inTime(t), node, "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = 'stray'"); err != nil || n != "0" {
		t.Errorf("what only %s had is still there: %s, %v", node, n, err)
	}
	oldData(t, l, node)
}

// losePowerEverywhere returns once the cluster is steady again, with all its replicas.
func losePowerEverywhere(t *testing.T, l *lab.Lab) {
	t.Helper()
	for _, n := range l.DataNodes() {
		inject(t, l, "power", n)
	}
	if _, err := l.Faults.Heal(inTime(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
}

// says waits until the status has a text of a node: in a condition, or in what is in the
// way of undoing what it alone has.
func says(t *testing.T, l *lab.Lab, at, node, text string) {
	t.Helper()
	err := waitStatus(inTime(t), l, fmt.Sprintf("%s says %q", node, text), []string{at}, func(st api.Status) error {
		for _, r := range st.Nodes {
			told := fmt.Sprint(r.Conditions)
			if r.Errant != "" {
				told += baton(t, l, node, "lost", "-o", "json")
			}
			if string(r.Name) == node && !strings.Contains(told, text) {
				return fmt.Errorf("it says %s", told)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// comesBackByItself waits until a node has written down that it alone had something, and
// has it no more.
func comesBackByItself(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	err := waitStatus(inTime(t), l, node+" is back", l.DataNodes(), func(st api.Status) error {
		if !strings.Contains(baton(t, l, node, "lost"), "1 statement") {
			return errors.New("nothing is written down yet")
		}
		for _, r := range st.Nodes {
			if string(r.Name) == node && r.Errant != "" {
				return fmt.Errorf("it still has %s: %s", r.Errant, r.Lost)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestAReplicaWhoseLogsAreGoneGetsNewDataOnOneWord: it was away for longer than the others
// keep their binary logs.
func TestAReplicaWhoseLogsAreGoneGetsNewDataOnOneWord(t *testing.T) {
	needCopies(t, config.MariaDB)
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	late, other := replicas(l, primary)[1], replicas(l, primary)[0]
	maintenance(t, l, primary, late, "on")
	if err := l.Servers.Stop(ctx, late); err != nil {
		t.Fatal(err)
	}
	for i, statement := range []string{"CREATE OR REPLACE TABLE app.meanwhile (id INT PRIMARY KEY) ENGINE=InnoDB",
		"INSERT INTO app.meanwhile VALUES (1)"} {
		if err := l.Servers.Do(ctx, primary, statement); err != nil {
			t.Fatal(err)
		}
		err := waitStatus(ctx, l, other+" has it", []string{primary}, func(api.Status) error {
			if rows, err := l.Servers.Ask(ctx, other, "SELECT COUNT(*) FROM app.meanwhile"); err != nil || rows != fmt.Sprint(i) {
				return fmt.Errorf("%s of %d rows, %w", rows, i, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	removeLogs(t, l, primary)
	removeLogs(t, l, other)
	maintenance(t, l, primary, late, "off")
	steadily := 0
	err := waitStatus(ctx, l, late+" says steadily what it needs", []string{primary}, func(st api.Status) error {
		for _, r := range st.Nodes {
			if string(r.Name) != late {
				continue
			}
			if !slices.ContainsFunc(r.Conditions, func(c cluster.Condition) bool {
				return strings.Contains(c.Detail, "baton rejoin "+late)
			}) {
				steadily = 0
				return fmt.Errorf("it says %+v", r.Conditions)
			}
		}
		if steadily++; steadily < 20 {
			return fmt.Errorf("in %d looks one after the other", steadily)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "rejoin", late, "--yes")
	alike(t, l, primary, late)
	oldData(t, l, late)
}

// removeLogs has a server remove the binary logs that it has now. It keeps one that a
// replica reads, or that its engine may need, for a while.
func removeLogs(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	ctx := inTime(t)
	name, err := l.Servers.Ask(ctx, node, "SELECT @@log_bin_basename")
	if err != nil {
		t.Fatal(err)
	}
	logs, err := filepath.Glob(name + ".*[0-9]")
	if err != nil || len(logs) == 0 {
		t.Fatalf("%s has no binary logs at %s: %v", node, name, err)
	}
	err = lab.Until(ctx, node+" removes its logs", func(context.Context) error {
		if err := l.Servers.Do(ctx, node, "FLUSH BINARY LOGS", "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY"); err != nil {
			return err
		}
		if _, err := os.Stat(logs[len(logs)-1]); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s is still there (%w)", logs[len(logs)-1], err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

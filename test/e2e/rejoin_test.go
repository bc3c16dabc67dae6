package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/test/lab"
)

// TestANodeGetsNewData: a server that has what nobody else has, and one that has
// nothing at all, get a copy of a replica's data and follow; what cannot be meant
// is refused and changes nothing.
func TestANodeGetsNewData(t *testing.T) { getsNewData(t, config.MariaDB) }

// needCopies skips where MariaDB's own program for copies is missing.
func needCopies(t *testing.T, flavor string) {
	t.Helper()
	if _, err := exec.LookPath("mariadb-backup"); err != nil && flavor == config.MariaDB {
		t.Skip("SKIPPED, NOTHING WAS TESTED: there is no mariadb-backup on this machine (package mariadb-backup; scripts/setup.sh test installs it)")
	}
}

func getsNewData(t *testing.T, flavor string) {
	needCopies(t, flavor)
	l, ctx := shared(t, flavor), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	node := replicas(l, primary)[1]
	for name, args := range map[string][]string{
		"no data node":     {"rejoin", "db9", "--reclone", "--yes"},
		"baton switchover": {"rejoin", primary, "--reclone", "--yes"},
		"follows by":       {"rejoin", node},
		"nothing to undo":  {"rejoin", node, "--rewind", "--yes"},
	} {
		refused(t, l, primary, name, args...)
	}

	errant(t, l, node)
	// The two transactions may have been noticed one after the other.
	err := waitStatus(ctx, l, "a new table with a row is written down", []string{node}, func(api.Status) error {
		var all []api.LostReport
		if err := json.Unmarshal([]byte(baton(t, l, node, "lost", "-o", "json")), &all); err != nil {
			return err
		}
		for _, found := range all {
			if found.Statements == 1 && found.Rows == 1 && found.RewindBlocker != "" && found.Acknowledged == "possibly" &&
				found.Comparison != nil && found.Comparison.NotCompared == 1 {
				return nil
			}
		}
		return fmt.Errorf("there is %+v", all)
	})
	if err != nil {
		t.Fatal(err)
	}
	written(t, l, node, 0) // and its agent has said so
	why := "is logged as a statement and not as rows: CREATE TABLE app.stray"
	if flavor == config.MySQL {
		why = "MySQL cannot undo"
	}
	refused(t, l, primary, why, "rejoin", node, "--rewind", "--yes")
	refused(t, l, primary, "--drop-old", "rejoin", node, "--reclone", "--drop-old", "--yes")
	plan := baton(t, l, primary, "rejoin", node, "--reclone", "--dry-run")
	if !strings.Contains(plan, "reclone from "+replicas(l, primary)[0]) || !strings.Contains(plan, "would be kept as") {
		t.Errorf("the dry run says:\n%s", plan)
	}
	said := baton(t, l, primary, "rejoin", node, "--reclone", "--yes")
	if !strings.Contains(said, node+" follows again") || !strings.Contains(said, "the old data is kept in") {
		t.Errorf("the reclone said: %s", said)
	}
	alike(t, l, primary, node)
	if n, err := l.Servers.Ask(ctx, node, "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = 'stray'"); err != nil || n != "0" {
		t.Errorf("what only %s had is still there: %s, %v", node, n, err)
	}
	oldData(t, l, node)

	if os.Getenv(mysqlVar) != "all" {
		return // left to make test-all
	}
	if err := l.Data.Wipe(ctx, node); err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "rejoin", node, "--reclone", "--drop-old", "--yes")
	alike(t, l, primary, node)
	oldData(t, l, node)
}

// TestANewNodeOfMySQLGetsItsData: an empty data directory is all there is. It is
// the end of getsNewData, without the rest of that.
func TestANewNodeOfMySQLGetsItsData(t *testing.T) {
	if os.Getenv(mysqlVar) != "all" {
		t.Skip("left to make test-all")
	}
	l, ctx := shared(t, config.MySQL), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	node := replicas(l, primary)[1]
	if err := l.Data.Wipe(ctx, node); err != nil {
		t.Fatal(err)
	}
	plan := baton(t, l, primary, "rejoin", node, "--reclone", "--dry-run")
	if !strings.Contains(plan, "reclone from "+replicas(l, primary)[0]) {
		t.Errorf("the dry run says:\n%s", plan)
	}
	baton(t, l, primary, "rejoin", node, "--reclone", "--drop-old", "--yes")
	alike(t, l, primary, node)
	oldData(t, l, node)
}

// errant writes on a replica what nobody else has, as an administrator may.
func errant(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	if err := unguarded(t, l, node, "CREATE TABLE app.stray (id INT PRIMARY KEY) ENGINE=InnoDB",
		"INSERT INTO app.stray VALUES (1)"); err != nil {
		t.Fatal(err)
	}
	err := waitStatus(inTime(t), l, node+" is held", l.DataNodes(), func(st api.Status) error {
		for _, r := range st.Nodes {
			if string(r.Name) == node && r.Errant == "" {
				return errors.New("nobody has noticed that it has what the primary lacks")
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// unguarded writes on a read-only server, as an administrator may.
func unguarded(t *testing.T, l *lab.Lab, node string, statements ...string) error {
	t.Helper()
	ctx := inTime(t)
	if l.Flavor != config.MySQL {
		return l.Servers.Do(ctx, node, statements...)
	}

	// super_read_only applies to administrators too, and the agent may turn it on again at any time.
	const unlock = "SET GLOBAL super_read_only = OFF"
	pool := l.Servers.Login(node, waitLimit)
	defer pool.Close()
	conn, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	for pending := slices.Concat([]string{unlock}, statements, []string{"SET GLOBAL super_read_only = ON"}); len(pending) > 0; {
		switch _, err := conn.ExecContext(ctx, pending[0]); {
		case err == nil:
			pending = pending[1:]
		case sqlbase.ErrorCode(err) == sqlbase.ErReadOnly:
			pending = slices.Insert(pending, 0, unlock)
		default:
			return fmt.Errorf("%s on %s: %w", pending[0], node, err)
		}
	}
	return nil
}

// refused runs a command that must be turned down for a reason, and see that
// nothing comes of it.
func refused(t *testing.T, l *lab.Lab, at, why string, args ...string) {
	t.Helper()
	args = append(args, "--socket", l.ControlSocket(at))
	out, err := exec.CommandContext(inTime(t), rig.binary, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), why) {
		t.Errorf("baton %v: %v, want a refusal that says %q:\n%s", args, err, why, out)
	}
	st, err := l.Agents.Status(inTime(t), at)
	if err != nil || st.Rejoin != nil {
		t.Errorf("a rejoin has begun all the same: %+v, %v", st.Rejoin, err)
	}
}

// alike waits until the cluster is steady with all its replicas, and compares rows.
func alike(t *testing.T, l *lab.Lab, primary, node string) {
	t.Helper()
	if err := l.Servers.Do(inTime(t), primary, "CREATE TABLE IF NOT EXISTS app.after (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(50)) ENGINE=InnoDB", "INSERT INTO app.after (v) VALUES ('written afterwards')"); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	a, errA := checksum(inTime(t), l, primary, "app.after")
	b, errB := checksum(inTime(t), l, node, "app.after")
	if err := errors.Join(errA, errB); err != nil || a != b {
		t.Errorf("the rows of app.after: %s on %s, %s on %s, %v", a, primary, b, node, err)
	}
	for _, query := range []string{
		"SELECT GROUP_CONCAT(CONCAT_WS('|', id, v) ORDER BY id) FROM app.after",
		"SELECT GROUP_CONCAT(CONCAT_WS('.', table_schema, table_name) ORDER BY 1) FROM information_schema.tables WHERE table_schema IN ('app', 'baton')",
	} {
		a, errA := l.Servers.Ask(inTime(t), primary, query)
		b, errB := l.Servers.Ask(inTime(t), node, query)
		if err := errors.Join(errA, errB); err != nil || a != b || a == "" {
			t.Errorf("%s: %s has %q, %s has %q, %v", query, primary, a, node, b, err)
		}
	}
}

// oldData removes what a reclone kept, and sees that nothing else is left.
func oldData(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	kept, err := l.Data.Old(node)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range kept {
		if !strings.Contains(dir, ".before-reclone-") {
			t.Errorf("%s was left behind", dir)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	}
}

// TestADonorThatDiesLeavesTheOldDataAsItWas holds the copy up in the middle, kills
// the donor's server, and copies from another one afterwards.
func TestADonorThatDiesLeavesTheOldDataAsItWas(t *testing.T) {
	if os.Getenv(mysqlVar) != "all" {
		t.Skip("left to make test-all")
	}
	needCopies(t, config.MariaDB)
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	donor, node := replicas(l, primary)[0], replicas(l, primary)[1]
	errant(t, l, node)
	before, err := starts(l, node)
	if err != nil {
		t.Fatal(err)
	}
	release := copyHalfWay(t, l, primary, donor, node)
	defer release()
	out, err := exec.CommandContext(ctx, rig.binary, "rejoin", node, "--reclone", "--yes", "--socket",
		l.ControlSocket(primary)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "one rejoin at a time") {
		t.Errorf("a second one while it lasts: %v, %s", err, out)
	}
	crash, err := lab.FaultByName("crash")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Faults.Inject(ctx, crash, donor); err != nil {
		t.Fatal(err)
	}
	waitRejoin(t, l, "it has failed", func(st api.Status) error {
		if st.Rejoin != nil || st.Rejoined == nil || st.Rejoined.Failed == "" {
			return fmt.Errorf("it is %+v, %+v", st.Rejoin, st.Rejoined)
		}
		return nil
	})

	if n, err := l.Servers.Ask(ctx, node, "SELECT COUNT(*) FROM app.stray"); err != nil || n != "1" {
		t.Errorf("the old data of %s is not as it was: %s, %v", node, n, err)
	}
	if now, err := starts(l, node); err != nil || now != before {
		t.Errorf("its server was started %d times, %d before; %v", now, before, err)
	}
	oldData(t, l, node)
	release()
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "rejoin", node, "--reclone", "--yes")
	alike(t, l, primary, node)
	oldData(t, l, node)
}

// copyHalfWay has a node get a copy of donor's data, which stands still until release is
// called: the donor's server is locked by a backup of somebody else's.
func copyHalfWay(t *testing.T, l *lab.Lab, primary, donor, node string) (release func()) {
	t.Helper()
	release, err := keep(inTime(t), l, donor, "BACKUP STAGE START")
	if err != nil {
		t.Fatal(err)
	}
	baton(t, l, primary, "rejoin", node, "--reclone", "--from", donor, "--yes", "--wait=false")
	waitRejoin(t, l, "the copy is under way", func(st api.Status) error {
		if st.Rejoin == nil || !strings.Contains(st.Rejoin.Progress, "copied") {
			return fmt.Errorf("it is %+v", st.Rejoin)
		}
		return nil
	})
	return release
}

func waitRejoin(t *testing.T, l *lab.Lab, what string, check func(api.Status) error) {
	t.Helper()
	if err := waitStatus(inTime(t), l, what, l.DataNodes()[:1], check); err != nil {
		t.Fatal(err)
	}
}

// TestADivergedPrimaryIsRecloned: the whole story of a primary that was cut off.
func TestADivergedPrimaryIsRecloned(t *testing.T) {
	if os.Getenv(mysqlVar) != "all" {
		t.Skip("left to make test-all")
	}
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			needCopies(t, flavor)
			l := up(t, lab.Options{Async: true, Flavor: flavor})
			old, primary := diverge(t, l, func(old, _ string) error {
				return unguarded(t, l, old, "UPDATE app.kept SET v = 'lost' WHERE id = 2",
					"INSERT INTO app.kept VALUES (4, 'lost')")
			})
			if found := written(t, l, old, 2); found.Transactions < 2 || found.Rows != 2 || len(found.Findings) != 0 ||
				found.Comparison == nil || found.Comparison.Unchanged != 2 {
				t.Errorf("written down is %+v", found)
			}
			waitHeld(t, l, old)
			refused(t, l, primary, old+" cannot take over: diverged", "switchover", "--to", old)
			refused(t, l, primary, "baton rejoin "+old, "switchover", "--to", old)
			if flavor == config.MySQL {
				refused(t, l, primary, "MySQL cannot undo transactions: give "+old+" new data instead",
					"rejoin", old, "--rewind", "--yes")
			}
			baton(t, l, primary, "rejoin", old, "--reclone", "--yes")
			alike(t, l, primary, old)
			query := "SELECT GROUP_CONCAT(CONCAT_WS('|', id, v) ORDER BY id) FROM app.kept"
			a, errA := l.Servers.Ask(inTime(t), primary, query)
			b, errB := l.Servers.Ask(inTime(t), old, query)
			if err := errors.Join(errA, errB); err != nil || a != b || strings.Contains(a, "lost") {
				t.Errorf("%s has %s, %s has %s, %v", primary, a, old, b, err)
			}
		})
	}
}

func waitHeld(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	err := waitStatus(inTime(t), l, node+" is held", l.DataNodes(), func(st api.Status) error {
		for _, r := range st.Nodes {
			if r.Name == cluster.NodeName(node) && r.Errant == "" {
				return errors.New("it is not")
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

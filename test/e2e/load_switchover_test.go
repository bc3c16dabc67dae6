package e2e_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// switchoverFlavor holds what the switchover tests need to know about a flavor.
type switchoverFlavor struct {
	oneApplier  string // server option
	setFormat   string // privilege for SET binlog_format
	wait, count string // group commit variables
}

// TestLoad_Switchover checks that a switchover blocks clients only once its candidate is close.
func TestLoad_Switchover(t *testing.T) {
	t.Parallel()
	for flavor, f := range map[string]switchoverFlavor{
		config.MariaDB: {"slave_parallel_threads=0", "BINLOG ADMIN", "binlog_commit_wait_usec", "binlog_commit_wait_count"},
		config.MySQL: {"replica_parallel_workers=1", "SESSION_VARIABLES_ADMIN", "binlog_group_commit_sync_delay",
			"binlog_group_commit_sync_no_delay_count"},
	} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			inOneLab(t, lab.Options{Flavor: flavor, Defaults: fullSize(), Settings: []string{f.oneApplier, "slow_launch_time=0"}},
				labCheck{"prepare", f.prepare},
				labCheck{"lag is caught up", switchoverCatchesUp},
				labCheck{"overload", f.switchoverUnderOverload},
				labCheck{"long statement", switchoverAfterLongStatement},
				labCheck{"DDL", switchoverAfterDDL},
				labCheck{"attempt is undone", switchoverAttemptIsUndone},
				labCheck{"agent is killed", f.commitDelayOutlivesAgent})
		})
	}
}

func (f switchoverFlavor) prepare(t *testing.T, l *lab.Lab) {
	execOn(t, l, primaryOf(t, l), "CREATE USER batch@localhost", "GRANT INSERT, "+f.setFormat+" ON *.* TO batch@localhost",
		"CREATE TABLE app.costly (id INT AUTO_INCREMENT PRIMARY KEY, n INT) ENGINE=InnoDB",
		"CREATE TABLE app.altered (id INT PRIMARY KEY) ENGINE=InnoDB")
}

// startCostlyWrites starts four writers on the old primary. Their writes are logged as statements
// that sleep for a spare variable's value, so that setApplyCost slows a replica down without using CPU.
func (r *switchoverRun) startCostlyWrites(pace time.Duration) (stop func()) {
	db, err := sql.Open("mysql", "batch@unix("+filepath.Join(r.l.Dir, r.old, "mysqld.sock")+")/app?binlog_format=STATEMENT")
	noError(r.t, err)
	const insert = "INSERT INTO costly (n) VALUES (SLEEP(@@global.slow_launch_time / 1000))"
	_, err = db.ExecContext(inTime(r.t), insert)
	noError(r.t, err)
	ctx, cancel := context.WithCancel(inTime(r.t))
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			clock.RunEvery(ctx, pace, func() { _, _ = db.ExecContext(ctx, insert) }) // fails once the server is read-only
		})
	}
	stop = func() {
		cancel()
		writers.Wait()
		db.Close()
	}
	r.t.Cleanup(stop)
	return stop
}

func setApplyCost(t *testing.T, l *lab.Lab, node string, cost time.Duration) {
	t.Helper()
	execOn(t, l, node, fmt.Sprintf("SET GLOBAL slow_launch_time = %d", cost.Milliseconds()))
}

// switchoverRun is a switchover from old to next with clients that write.
type switchoverRun struct {
	t         *testing.T
	l         *lab.Lab
	old, next string
	clients   *load.Client
}

func startSwitchoverRun(t *testing.T, l *lab.Lab) *switchoverRun {
	t.Helper()
	r := &switchoverRun{t: t, l: l, old: primaryOf(t, l)}
	r.next = replicas(l, r.old)[0]
	var err error
	r.clients, err = l.Load.Start(inTime(t), load.Options{Workers: 2, Pace: 100 * time.Millisecond, Plain: -1, Idle: -1,
		Connect: 10 * time.Second, Answer: 30 * time.Second})
	noError(t, err)
	t.Cleanup(func() { r.clients.Stop() })
	r.awaitWrites()
	return r
}

func (r *switchoverRun) awaitWrites() {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(inTime(r.t), 30*time.Second)
	defer cancel()
	noError(r.t, r.clients.UntilEach(ctx, r.clients.Now()))
}

// start runs the command in the background. wait returns its output and error.
func (r *switchoverRun) start(flags ...string) (cmd *exec.Cmd, wait func() (string, error)) {
	r.t.Helper()
	args := append([]string{"switchover", "--to", r.next, "--socket", r.l.ControlSocket(r.next)}, flags...)
	cmd = exec.CommandContext(inTime(r.t), rig.binary, args...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	noError(r.t, cmd.Start())
	return cmd, func() (string, error) {
		err := cmd.Wait()
		return out.String(), err
	}
}

// awaitWaiting waits until the status shows text, and checks that clients write on the old primary then.
func (r *switchoverRun) awaitWaiting(phase cluster.Phase, text string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(inTime(r.t), 30*time.Second)
	defer cancel()
	noError(r.t, waitStatus(ctx, r.l, "the switchover reports "+text, []string{r.next}, func(st api.Status) error {
		if waiting := fmt.Sprint(st.Waiting); st.Phase != phase || !strings.Contains(waiting, text) {
			return fmt.Errorf("phase %s, waiting for %s", st.Phase, waiting)
		}
		return nil
	}))
	r.awaitWrites()
	if got := primaryOf(r.t, r.l); got != r.old {
		r.t.Fatalf("clients write only after %s has become primary", got)
	}
}

func (r *switchoverRun) succeeds(wait func() (string, error)) {
	r.t.Helper()
	if out, err := wait(); err != nil {
		r.t.Fatalf("switchover: %v: %s", err, out)
	}
	becomesPrimary(r.t, r.l, r.next)
	r.finish()
}

// finish stops the clients and checks that no acknowledged write is lost. The time that it logs
// includes up to 100 ms between two writes.
func (r *switchoverRun) finish() lab.Verdict {
	r.t.Helper()
	r.awaitWrites()
	v, err := r.l.Load.Judge(inTime(r.t), r.clients.Stop(), lab.WholeRun(), lab.ShortestTerm)
	noError(r.t, err)
	sound(r.t, v)
	r.t.Logf("longest time without writes: %.0f ms", v.OutageMS)
	return v
}

// hold runs a statement and keeps its locks until release is called or the test ends.
func (r *switchoverRun) hold(node, statement string) (release func()) {
	r.t.Helper()
	release, err := keep(inTime(r.t), r.l, node, statement)
	noError(r.t, err)
	r.t.Cleanup(release)
	return release
}

// background runs statements without a time limit of their own.
func (r *switchoverRun) background(node, statements string) (wait func()) {
	ctx, done := inTime(r.t), make(chan error, 1)
	go func() {
		db := r.l.Servers.Login(node, waitLimit)
		defer db.Close()
		_, err := db.ExecContext(ctx, statements)
		done <- err
	}()
	return func() { noError(r.t, <-done) }
}

func (r *switchoverRun) awaitStatement(node, like string) {
	r.t.Helper()
	awaitValue(r.t, r.l, node, "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE '"+like+"'", "1")
}

func switchoverCatchesUp(t *testing.T, l *lab.Lab) {
	r := startSwitchoverRun(t, l)
	release := r.hold(r.next, "FLUSH TABLES WITH READ LOCK")
	r.awaitWrites()
	_, wait := r.start()
	r.awaitWaiting(cluster.PhaseSteady, "transactions still to apply")
	release()
	r.succeeds(wait)
	if !fullSize() {
		return
	}

	for _, lag := range []int{0, 1, 10, 30} {
		t.Run(fmt.Sprintf("%d s", lag), func(t *testing.T) {
			noError(t, l.WaitSteady(inTime(t)))
			r := startSwitchoverRun(t, l)
			r.background(r.next, fmt.Sprintf("FLUSH TABLES WITH READ LOCK; DO SLEEP(%d); UNLOCK TABLES", lag))()
			insist(t, l, r.next, "switchover", "--to", r.next, "--dry-run") // refused until the applier runs again
			_, wait := r.start()
			r.succeeds(wait)
		})
	}
}

// setGroupCommit gives a server settings of the operator's, and returns a wait for their return.
func (f switchoverFlavor) setGroupCommit(t *testing.T, l *lab.Lab, node string) (awaitRestored func()) {
	execOn(t, l, node, fmt.Sprintf("SET GLOBAL %s = 70, GLOBAL %s = 3", f.wait, f.count))
	return func() {
		t.Helper()
		awaitValue(t, l, node, fmt.Sprintf("SELECT CONCAT(@@global.%s, '/', @@global.%s)", f.wait, f.count), "70/3")
	}
}

func (f switchoverFlavor) switchoverUnderOverload(t *testing.T, l *lab.Lab) {
	const pace, cost = 50 * time.Millisecond, 14 * time.Millisecond // 80 writes a second, of which at most 71 are applied
	r := startSwitchoverRun(t, l)
	awaitRestored := f.setGroupCommit(t, l, r.old)
	before, err := l.Agents.Status(inTime(t), r.old)
	noError(t, err)

	stop := r.startCostlyWrites(pace)
	setApplyCost(t, l, r.next, 4*cost) // an overload even if a busy machine slows the clients down
	defer setApplyCost(t, l, r.next, 0)
	awaitLeft(t, l, r.next, "is behind", func(left uint64) bool { return left > 20 })
	_, wait := r.start()
	out, err := wait()
	if err == nil || !strings.Contains(out, "refused") || !strings.Contains(out, r.next+" cannot keep up") ||
		!strings.Contains(out, "--slow-writers") {
		t.Fatalf("want a refusal with reason and remedy, got %v: %s", err, out)
	}
	t.Log(out)

	cmd, wait := r.start("--slow-writers")
	r.awaitWaiting(cluster.PhaseSteady, "commits are delayed")
	noError(t, cmd.Process.Signal(os.Interrupt))
	if out, err := wait(); err == nil || !strings.Contains(out, "is withdrawn") {
		t.Errorf("want the request to be withdrawn after an interrupt, got %v: %s", err, out)
	}
	awaitRestored()
	if after, err := l.Agents.Status(inTime(t), r.old); err != nil || after.Epoch != before.Epoch {
		t.Errorf("epoch %d has become %d, %v", before.Epoch, after.Epoch, err)
	}
	if v := r.finish(); len(v.Failures) > 0 {
		t.Errorf("clients had failures: %v", v.Failures)
	}

	stop()
	setApplyCost(t, l, r.next, 0)
	awaitLeft(t, l, r.next, "has caught up", func(left uint64) bool { return left == 0 })
	setApplyCost(t, l, r.next, cost)
	r = startSwitchoverRun(t, l)
	r.startCostlyWrites(pace)
	backlog := uint64(20)
	if fullSize() {
		backlog = 500
	}
	release := r.hold(r.next, "FLUSH TABLES WITH READ LOCK")
	awaitLeft(t, l, r.next, "is behind", func(left uint64) bool { return left > backlog })
	_, wait = r.start("--slow-writers")
	r.awaitWaiting(cluster.PhaseSteady, "transactions still to apply")
	release()
	r.succeeds(wait)
	awaitRestored()
}

func switchoverAfterLongStatement(t *testing.T, l *lab.Lab) {
	if !fullSize() {
		baton(t, l, primaryOf(t, l), "config", "set", "timing.drain=1s", "timing.handoff=1m") // for a busy machine
	}
	r := startSwitchoverRun(t, l)
	seconds := 1
	if fullSize() {
		seconds = 12 // with its replay, longer than timing.handoff
	}
	// The lock makes it last until the switchover waits; the candidate runs it again.
	// MySQL's applier takes no user locks, so RELEASE_LOCK returns NULL there.
	release := r.hold(r.old, "DO GET_LOCK('statement', 0)")
	ended := r.background(r.old, fmt.Sprintf("SET binlog_format = 'STATEMENT'; "+
		"INSERT INTO app.altered SELECT GET_LOCK('statement', 100) + IFNULL(RELEASE_LOCK('statement'), 1) + SLEEP(%d)", seconds))
	awaitValue(t, l, r.old, "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'INSERT INTO app.altered%' AND time > 0", "1")
	releaseCandidate := r.hold(r.next, "LOCK TABLES app.altered READ")
	_, wait := r.start()
	r.awaitWaiting(cluster.PhaseSteady, "of root")
	release()
	ended()
	r.awaitWaiting(cluster.PhaseSteady, "transactions still to apply")
	releaseCandidate()
	r.succeeds(wait)
}

func switchoverAfterDDL(t *testing.T, l *lab.Lab) {
	r := startSwitchoverRun(t, l)
	const metadataLock = "BEGIN; SELECT COUNT(*) FROM app.altered"
	release, releaseCandidate := r.hold(r.old, metadataLock), r.hold(r.next, metadataLock)
	ended := r.background(r.old, "ALTER TABLE app.altered ADD COLUMN added INT")
	r.awaitStatement(r.old, "ALTER TABLE%")
	_, wait := r.start()
	r.awaitWaiting(cluster.PhaseSteady, "ALTER of root")
	release()
	ended()
	r.awaitWaiting(cluster.PhaseSteady, "transactions still to apply")
	releaseCandidate()
	r.succeeds(wait)
}

// switchoverAttemptIsUndone lets one attempt meet a lock on the primary, and the next one a last
// transaction that the candidate cannot apply. Clients keep their connections through both.
func switchoverAttemptIsUndone(t *testing.T, l *lab.Lab) {
	baton(t, l, primaryOf(t, l), "config", "set", "timing.max_block=3s", "timing.handoff=2m")
	execOn(t, l, primaryOf(t, l), `CREATE PROCEDURE app.await_attempt(running BOOL)
		WHILE running <> EXISTS (SELECT 1 FROM information_schema.processlist WHERE info LIKE 'SET GLOBAL %read_only = ON') DO
			DO SLEEP(0.01);
		END WHILE`)
	r := startSwitchoverRun(t, l)
	releaseCandidate := r.hold(r.next, "LOCK TABLES app.promised READ")
	db := l.Servers.Login(r.old, waitLimit)
	defer db.Close()
	locker, err := db.Conn(inTime(t))
	noError(t, err)
	defer locker.Close()
	_, err = locker.ExecContext(inTime(t), "LOCK TABLES app.promised WRITE")
	noError(t, err)

	_, wait := r.start()
	// The server itself waits for the second attempt, so that no delay of this test can miss it.
	_, err = locker.ExecContext(inTime(t), "CALL app.await_attempt(TRUE); CALL app.await_attempt(FALSE); CALL app.await_attempt(TRUE); "+
		"INSERT INTO app.promised VALUES (1); UNLOCK TABLES")
	noError(t, err)
	r.awaitWaiting(cluster.PhaseHandoff, "did not fit into timing.max_block")
	if v := r.finish(); v.Failures[load.Reset]+v.Failures[load.Closed] > 0 {
		t.Errorf("clients lost their connections: %v", v.Failures)
	}
	r = startSwitchoverRun(t, l)
	releaseCandidate()
	r.succeeds(wait)
}

// commitDelayOutlivesAgent kills the agent while it delays commits. The next agent restores the
// operator's settings, whether or not the primary was replaced meanwhile.
func (f switchoverFlavor) commitDelayOutlivesAgent(t *testing.T, l *lab.Lab) {
	r := startSwitchoverRun(t, l)
	awaitRestored := f.setGroupCommit(t, l, r.old)
	stop := r.startCostlyWrites(50 * time.Millisecond)
	setApplyCost(t, l, r.next, 100*time.Millisecond) // more than the longest delay can offset
	awaitLeft(t, l, r.next, "is behind", func(left uint64) bool { return left > 20 })
	_, wait := r.start("--slow-writers")
	r.awaitWaiting(cluster.PhaseSteady, "commits are delayed")
	release := r.hold(r.next, "FLUSH TABLES WITH READ LOCK")
	stop()
	setApplyCost(t, l, r.next, 0)
	inject(t, l, "agent-kill", r.old)
	release()
	if out, err := wait(); err == nil {
		t.Errorf("the switchover succeeded without the primary's agent: %s", out)
	}
	_, err := l.Faults.Heal(inTime(t))
	noError(t, err)
	awaitRestored()
}

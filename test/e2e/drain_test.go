//go:build lab

package e2e_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
)

func TestDrain_FailsNoRequestOnMySQLWithTLS(t *testing.T) {
	r := startDrainRun(t, lab.Options{Flavor: flavor.MySQL, Hardened: true})
	r.switchOver()
	r.stopAgent()
	r.evacuate()
	r.killAgentDuringDrain()
}

func TestDrain_FailsNoRequestOnMariaDB(t *testing.T) {
	r := startDrainRun(t, lab.Options{Flavor: flavor.MariaDB})
	r.switchOver()
	r.stopAgent()
	r.evacuate()
	r.roll()
	r.rollBack()
	r.killServer()
	r.killAgentDuringDrain()
}

// drainRun moves the primary role in several ways, while clients that ping before each request are
// almost always inside a transaction.
type drainRun struct {
	t       *testing.T
	lab     *lab.Lab
	mayFail atomic.Bool // a failed request does not fail the test
}

const drainWorkers = 4

func startDrainRun(t *testing.T, o lab.Options) *drainRun {
	// A busy test machine can suspend a client for longer than the default limits.
	o.ExtraConfig = map[string]any{"timing": map[string]any{"max_block": "5s"}, "connections": map[string]any{"quiet_period": "1s"}}
	r, ctx := &drainRun{t: t, lab: startLab(t, o)}, testContext(t)
	execOn(t, r.lab, currentPrimary(t, r.lab), "CREATE TABLE app.drained (id BIGINT AUTO_INCREMENT PRIMARY KEY, worker INT)")
	running, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	for worker := range drainWorkers {
		pool := openPoolOnVIP(t, r.lab)
		clients.Go(func() {
			for running.Err() == nil {
				if err := writeAfterPing(running, pool, worker); err != nil && running.Err() == nil && !r.mayFail.Load() {
					t.Errorf("a request failed: %v", err)
				}
			}
		})
	}
	t.Cleanup(func() { stop(); clients.Wait() })
	r.awaitWrites()
	return r
}

// awaitWrites waits until every client has written again, and returns the primary.
func (r *drainRun) awaitWrites() string {
	t, l := r.t, r.lab
	primary := currentPrimary(t, l)
	last, err := l.Servers.QueryValue(testContext(t), primary, "SELECT IFNULL(MAX(id), 0) FROM app.drained")
	noError(t, err)
	awaitValue(t, l, primary, "SELECT COUNT(DISTINCT worker) FROM app.drained WHERE id > "+last, strconv.Itoa(drainWorkers))
	return primary
}

func (r *drainRun) awaitRecovery() {
	waitSteady(r.t, r.lab)
	r.awaitWrites()
}

// awaitOutput repeats a command on a node other than old until its output matches, and returns the output.
func (r *drainRun) awaitOutput(old, pattern string, args ...string) (out string) {
	waitForCondition(r.t, "the output matches "+pattern, func(context.Context) (err error) {
		out, err = runBaton(r.t, r.lab, replicaNames(r.lab, old)[0], args...)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("baton %v printed:\n%s", args, out)
		}
		return err
	})
	r.t.Log(out)
	return out
}

// uncertainConns matches the part of a report about connections that Baton cannot judge. The clients count their own errors.
const uncertainConns = `(\d+\s+connections?\s+(possibly\s+interrupted|in\s+an\s+unknown\s+state)\s+\([^)]*\);\s+)`

// awaitCleanDrain waits for the report of a switchover from old that has interrupted nothing.
func (r *drainRun) awaitCleanDrain(old, reason string) {
	r.awaitOutput(old, `(?s)switchover: `+old+` to .*`+reason+`.*\w  +(no transaction interrupted;\s+|`+uncertainConns+`+)\d+\s+connections\s+drained`, "history", "last")
}

func (r *drainRun) switchOver() {
	t, l, ctx, old := r.t, r.lab, testContext(r.t), currentPrimary(r.t, r.lab)
	forgotten, err := openPoolOnVIP(t, l).BeginTx(ctx, nil)
	noError(t, err)
	_, err = forgotten.ExecContext(ctx, "SELECT * FROM drained")
	noError(t, err)

	r.awaitOutput(old, `\d+ +app +\S+ +idle in a transaction`, "switchover", "--dry-run")
	noError(t, l.Agents.Switchover(ctx, ""))
	r.awaitOutput(old, `1 transaction interrupted \(app@\S+ 1\);\s+`+uncertainConns+`*\d+\s+connections\s+drained\s+\(app@`, "history", "last")
	if forgotten.Commit() == nil {
		t.Error("the transaction that was reported as interrupted has committed")
	}
	r.awaitRecovery()
}

func (r *drainRun) stopAgent() {
	old := currentPrimary(r.t, r.lab)
	noError(r.t, r.lab.Agents.Stop(testContext(r.t), old))
	r.awaitCleanDrain(old, "stopped")
	noError(r.t, r.lab.Agents.Start(testContext(r.t), old))
	r.awaitRecovery()
}

func (r *drainRun) evacuate() {
	old, fleet := currentPrimary(r.t, r.lab), newLabFleet(r.t, r.lab)
	fleet.mustRun(r.t, 0, fleet.waitForPlan(r.t, "evacuate", "--host", r.lab.HostAddress(old))...)
	r.awaitCleanDrain(old, "evacuate")
	mustRunBaton(r.t, r.lab, old, "maintenance", old, "off")
	r.awaitRecovery()
}

func (r *drainRun) roll() {
	old, fleet := currentPrimary(r.t, r.lab), newLabFleet(r.t, r.lab)
	fleet.mustRun(r.t, 0, fleet.waitForPlan(r.t, "roll", "--run", "true")...)
	r.awaitCleanDrain(old, "roll")
	r.awaitRecovery()
}

// rollBack blocks read_only with a table lock, so that the switchover fails after its drain. The
// clients must continue on the same connections.
func (r *drainRun) rollBack() {
	t, l, ctx, primary := r.t, r.lab, testContext(r.t), currentPrimary(r.t, r.lab)
	const listSessions = "SELECT GROUP_CONCAT(id ORDER BY id) FROM information_schema.processlist WHERE user = 'app'"
	execOn(t, l, primary, "CREATE TABLE app.locked (id INT PRIMARY KEY)")
	release, err := holdSessionLock(ctx, l, primary, "LOCK TABLES app.locked WRITE")
	noError(t, err)
	defer release()
	sessions, err := l.Servers.QueryValue(ctx, primary, listSessions)
	noError(t, err)

	if err := l.Agents.Switchover(ctx, ""); err == nil || !strings.Contains(err.Error(), "read_only is blocked by a lock") {
		t.Fatalf("the switchover returned %v, want a rollback because of the lock", err)
	}
	if now := r.awaitWrites(); now != primary {
		t.Fatalf("the primary changed from %s to %s", primary, now)
	}
	awaitValue(t, l, primary, listSessions, sessions)
	tables, err := exec.CommandContext(ctx, "ip", "netns", "exec", l.Network.Namespace(primary), "nft", "list", "tables").Output()
	if err != nil || strings.Contains(string(tables), "/drain") {
		t.Errorf("want no table of the drain after the rollback, got %s (%v)", tables, err)
	}
}

// killServer checks that a failover has no drain among its steps.
func (r *drainRun) killServer() {
	r.mayFail.Store(true)
	old := currentPrimary(r.t, r.lab)
	mustInjectFault(r.t, r.lab, "crash", old)
	noError(r.t, r.lab.RestoreSteadyState(testContext(r.t)))
	r.awaitWrites()
	report := r.awaitOutput(old, `(?s)failover: `+old+` to .*`+string(timeline.StepDetectFailure), "history", "last", "--verbose")
	if strings.Contains(report, string(timeline.StepDrainClients)) {
		r.t.Error("the failover has drained the clients")
	}
}

// killAgentDuringDrain kills the agent while it holds the pings. The agent does not return.
func (r *drainRun) killAgentDuringDrain() {
	t, l, ctx, old := r.t, r.lab, testContext(r.t), currentPrimary(r.t, r.lab)
	r.mayFail.Store(true)
	candidate := replicaNames(l, old)[0]
	noError(t, waitForSwitchoverCandidate(ctx, l, old, candidate))
	noError(t, os.WriteFile(l.FailpointFile(old), []byte("after drain-clients"), 0o600))
	if l.Agents.Switchover(ctx, candidate) == nil {
		t.Fatal("the agent did not reach its failpoint")
	}
	noError(t, waitStatus(ctx, l, "another node is primary", []string{candidate}, func(st api.Status) error {
		if p := string(st.Health.WritablePrimary); p == "" || p == old {
			return fmt.Errorf("the state is %s", st.Headline())
		}
		return nil
	}))
	r.awaitWrites()
}

func openPoolOnVIP(t *testing.T, l *lab.Lab) *sql.DB {
	c := mysql.NewConfig()
	c.User, c.Passwd = l.AppCredentials()
	c.Net, c.Addr, c.DBName = "tcp", net.JoinHostPort(l.WriterVIPs()[0].String(), strconv.Itoa(lab.Port)), "app"
	c.Logger = &mysql.NopLogger{}
	if l.Hardened {
		c.TLSConfig = "skip-verify"
	}
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return l.Network.DialContext(ctx, "cl", network, address)
	}
	connector, err := mysql.NewConnector(c)
	noError(t, err)
	pool := sql.OpenDB(connector)
	t.Cleanup(func() { pool.Close() })
	return pool
}

// writeAfterPing runs a transaction with a prepared statement on a pool with one connection. Like a
// pool that validates its connections, it ignores a failed ping.
func writeAfterPing(ctx context.Context, pool *sql.DB, worker int) error {
	if pool.PingContext(ctx) != nil {
		return nil
	}
	tx, err := pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, "INSERT INTO drained (worker) VALUES (?)", worker); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "DO SLEEP(0.06)"); err != nil {
		return err
	}
	return tx.Commit()
}

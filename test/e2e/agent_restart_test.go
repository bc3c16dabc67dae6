//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// keepWriting opens new connections through the VIP and writes, until stop is called. No attempt may fail.
func (c *incident) keepWriting() (stop func()) {
	return c.keepTrying(func(ctx context.Context) error { _, err := c.useAsClient(ctx); return err })
}

// keepConnecting is like keepWriting, but uses no table.
func (c *incident) keepConnecting() (stop func()) {
	address := net.JoinHostPort(c.lab.WriterVIPs()[0].String(), fmt.Sprint(lab.Port))
	return c.keepTrying(func(ctx context.Context) error {
		_, _, err := c.lab.Prober.IdentifyServer(ctx, "cl", address)
		return err
	})
}

func (c *incident) keepTrying(attempt func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for tick := time.Tick(250 * time.Millisecond); ctx.Err() == nil; <-tick {
			if err := attempt(ctx); err != nil && ctx.Err() == nil {
				c.t.Errorf("a client failed at %s: %v", time.Now().Format(time.StampMilli), err)
			}
		}
	})
	stop = func() { cancel(); client.Wait() }
	c.t.Cleanup(stop)
	return stop
}

// outlastRestartLease returns when the lease that a replaced agent left behind has certainly ended.
func (c *incident) outlastRestartLease() {
	noError(c.t, waitForAgentPolls(testContext(c.t), c.lab, 16))
}

func TestAgentRestart_KeepsClientsConnected(t *testing.T) {
	t.Parallel()
	c := startIncidentInPair(t, flavor.MySQL, "innodb_concurrency_tickets=4000000000")
	l := c.lab
	execOn(t, l, c.primary, "CREATE TABLE app.promised (id INT PRIMARY KEY)") // see awaitReplicated
	createFilledTable(t, l, "app.big", "v INT NOT NULL", "0", 1000)
	checkSamePrimary := requireSamePrimary(t, l, c.primary)

	t.Log("a report occupies InnoDB")
	execOn(t, l, c.primary, "SET GLOBAL innodb_thread_concurrency = 1")
	runInBackground(t, l, c.primary, "SELECT SUM(SLEEP(1 + v)) FROM app.big")
	waitForStatusOutput(t, l, c.asked, "primary-overloaded")
	stop := c.keepConnecting()
	retryBatonUntilSuccess(t, l, c.primary, "restart")
	c.outlastRestartLease()
	waitForStatusOutput(t, l, c.asked, "primary-overloaded")
	stop()
	report, err := l.Servers.QueryValue(testContext(t), c.primary, "SELECT id FROM information_schema.processlist WHERE info LIKE 'SELECT SUM%'")
	noError(t, err)
	execOn(t, l, c.primary, "KILL "+report, "SET GLOBAL innodb_thread_concurrency = 0")
	c.waitForTrueStatus(`clients can write to PRIMARY`)
	checkSamePrimary()

	t.Log("the socket file is deleted")
	agents := startupCase{t: t, l: l}
	cfg := agents.config(c.primary)
	socket := cfg.ServerConfigOf(cfg.Node).Socket
	stop = c.keepWriting()
	noError(t, os.Rename(socket, socket+".away"))
	requireBatonFails(t, l, c.primary, 3, "If the socket file was deleted", "restart")
	agents.crashAgents(c.primary)
	c.outlastRestartLease()
	status := waitForStatusOutput(t, l, c.asked, "socket file was deleted")
	if t.Log(status); strings.Contains(status, "server is stopped") {
		t.Error("the status calls the running server stopped")
	}
	noError(t, os.Rename(socket+".away", socket))
	waitSteady(t, l)
	stop()
	checkSamePrimary()
}

func TestAgentCrash_KeepsClientsWritingWhileSwitchoverWaits(t *testing.T) {
	t.Parallel()
	c := startIncidentInPair(t, flavor.MySQL)
	l := c.lab
	execOn(t, l, c.primary, "CREATE TABLE app.locked (id INT PRIMARY KEY)")
	// On a busy machine, the default lease can expire while the agent starts.
	mustRunBaton(t, l, c.primary, "config", "set", "timing.lease=6s")
	waitSteady(t, l)
	noError(t, waitForSwitchoverCandidate(testContext(t), l, c.primary, c.replica))
	defer c.holdLock("LOCK TABLES app.locked WRITE")()
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() {
		if _, err := runBaton(t, l, c.replica, "switchover"); err == nil {
			t.Error("the switchover succeeded despite the lock")
		}
	})
	waitForStatusOutput(t, l, c.asked, `blocked\s+by\s+a\s+lock`)

	stop := c.keepWriting()
	startupCase{t: t, l: l}.crashAgents(c.primary)
	operator.Wait()
	waitUntilPrimary(t, l, c.primary)
	stop()
}

// An account statement that waits for an acknowledgement blocks all logins for as long as the server runs.
func TestNewAgent_KillsFormerPrimaryWhoseLoginsAreLocked(t *testing.T) {
	t.Parallel()
	c := startIncidentInPair(t, flavor.MySQL)
	l, agents := c.lab, startupCase{t: t, l: c.lab}
	if flavor.IsMySQL57(l.Version) {
		t.Skip("on MySQL 5.7, an account statement blocks no login")
	}
	agents.kill(c.primary)
	c.waitForTrueStatus(`clients can write to REPLICA`)
	runInBackground(t, l, c.primary, "CREATE USER late")
	waitForCondition(t, "logins are blocked", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if _, err := l.Servers.QueryValue(ctx, c.primary, "SELECT 1"); err == nil {
			return errors.New("a login works")
		}
		return nil
	})
	server, _ := process.Lookup(l.Dir, c.primary+"-server")
	agents.start(c.primary)
	noError(t, server.Wait(oneMinuteContext(t)))
}

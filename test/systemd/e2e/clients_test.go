//go:build lab

package e2e_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// waitSteady waits until the cluster is steady and returns its primary.
func waitSteady(t *testing.T, h *systemd.Hosts) (primary string) {
	t.Helper()
	st, err := h.WaitSteady(waitContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return string(st.Primary)
}

// startClients starts clients that write continuously, and returns after their first writes have
// succeeded.
func startClients(t *testing.T, h *systemd.Hosts, address string) *load.Client {
	t.Helper()
	return startClientsWithInterval(t, h, address, 10*time.Millisecond)
}

// startSlowClients starts clients that a replica with one applier thread can follow on a busy disk.
// Otherwise, its lag grows, and `baton status --wait` fails.
func startSlowClients(t *testing.T, h *systemd.Hosts, address string) *load.Client {
	t.Helper()
	return startClientsWithInterval(t, h, address, 200*time.Millisecond)
}

// startClientsWithInterval is like startClients, with the given interval between a client's writes.
func startClientsWithInterval(t *testing.T, h *systemd.Hosts, address string, interval time.Duration) *load.Client {
	t.Helper()
	c, err := h.StartClients(testContext(t), address, interval)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Stop() })
	waitForWrites(t, c)
	return c
}

// waitForWrites waits until a new write is acknowledged, and then for another at least one second
// from now.
func waitForWrites(t *testing.T, c *load.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), time.Minute)
	defer cancel()
	now := c.Now()
	for _, after := range []time.Duration{0, time.Second} {
		if _, err := c.WaitForAck(ctx, now+after, func(load.Ack) bool { return true }); err != nil {
			t.Fatal(err)
		}
	}
}

// stopClientsAndVerify waits for successful writes and stops the clients. It checks that exactly
// one server is writable and that no acknowledged write is lost. It returns the clients' journal
// and the primary.
func stopClientsAndVerify(t *testing.T, h *systemd.Hosts, c *load.Client) (load.Journal, string) {
	t.Helper()
	waitForWrites(t, c)
	j := c.Stop()
	primary := waitSteady(t, h)
	if err := h.VerifyWrites(testContext(t), primary, j); err != nil {
		t.Error(err)
	}
	t.Logf("%d writes, longest outage %v, primary %s", len(j.Acks),
		load.LongestGap(j, 0, j.Length).Length().Round(time.Millisecond), primary)
	return j, primary
}

// assertNoFailedConnects fails the test if a connection attempt failed or was slow enough to need a
// retransmission.
func assertNoFailedConnects(t *testing.T, j load.Journal) {
	t.Helper()
	if c := load.CountConnects(j, 0, true); c.Total == 0 || len(c.Failed) > 0 || c.Slow > 0 {
		t.Errorf("of %d connection attempts, these failed: %v, and %d took a second or more", c.Total, c.Failed, c.Slow)
	}
}

// assertClusterServes checks that clients can write through the VIP of a newly created cluster.
func assertClusterServes(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	if err := h.CreateAppSchemaAndUser(testContext(t), waitSteady(t, h)); err != nil {
		t.Fatal(err)
	}
	stopClientsAndVerify(t, h, startClients(t, h, systemd.VirtualAddress))
}

// querySQL runs a statement on a host's server as the administrator, and returns the output.
func querySQL(t *testing.T, h *systemd.Hosts, host, statement string) string {
	t.Helper()
	out, err := h.QuerySQL(testContext(t), host, statement)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

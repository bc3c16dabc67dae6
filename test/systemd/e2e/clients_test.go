package e2e_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// steady waits until the cluster is, and returns its primary.
func steady(t *testing.T, h *systemd.Hosts) (primary string) {
	t.Helper()
	st, err := h.WaitSteady(inTime(t))
	if err != nil {
		t.Fatal(err)
	}
	return string(st.Primary)
}

// clients write from now on, and have written already when it returns.
func clients(t *testing.T, h *systemd.Hosts, address string) *load.Client {
	t.Helper()
	c, err := h.StartClients(inTime(t), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Stop() })
	write(t, c)
	return c
}

// write waits until clients have written for a second from now on.
func write(t *testing.T, c *load.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), time.Minute)
	defer cancel()
	now := c.Now()
	for _, after := range []time.Duration{0, time.Second} {
		if _, err := c.WaitForAck(ctx, now+after, func(load.Ack) bool { return true }); err != nil {
			t.Fatal(err)
		}
	}
}

// kept ends the clients: they write again, one server is writable, and nothing that was
// acknowledged is lost. It returns what they saw, and who has the role.
func kept(t *testing.T, h *systemd.Hosts, c *load.Client) (load.Journal, string) {
	t.Helper()
	write(t, c)
	j := c.Stop()
	primary := steady(t, h)
	if err := h.VerifyWrites(inTime(t), primary, j); err != nil {
		t.Error(err)
	}
	t.Logf("%d writes, longest outage %v, primary %s", len(j.Acks),
		load.LongestGap(j, 0, j.Length).Length().Round(time.Millisecond), primary)
	return j, primary
}

// unfailing reports connects that failed, or took so long that a packet was sent again.
func unfailing(t *testing.T, j load.Journal) {
	t.Helper()
	if c := load.CountConnects(j, 0, true); c.Total == 0 || len(c.Failed) > 0 || c.Slow > 0 {
		t.Errorf("of %d connects failed: %v, and %d took a second or more", c.Total, c.Failed, c.Slow)
	}
}

// serves: clients write at the virtual address of a cluster that has just been made.
func serves(t *testing.T, h *systemd.Hosts) {
	t.Helper()
	if err := h.CreateAppSchemaAndUser(inTime(t), steady(t, h)); err != nil {
		t.Fatal(err)
	}
	kept(t, h, clients(t, h, systemd.VirtualAddress))
}

// ask has a server answer, as its administrator does.
func ask(t *testing.T, h *systemd.Hosts, host, statement string) string {
	t.Helper()
	out, err := h.QuerySQL(inTime(t), host, statement)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

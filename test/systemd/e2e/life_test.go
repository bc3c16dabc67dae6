package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// A day is something that happens to hosts in their lives, under the writes of clients.
type day struct {
	name string
	do   func(t *testing.T, h *systemd.Hosts, primary, replica string)

	stays   bool // no role moves, and no connect fails
	planned bool // the role moves as it does when a person asks for it
}

// upgradeServer is what an upgrade of the system does to a server.
const upgradeServer = "DEBIAN_FRONTEND=noninteractive timeout 120 apt-get install -y --reinstall mariadb-server"

var days = []day{
	{name: "the primary's server is restarted", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		on(t, h, primary, "systemctl restart mariadb")
	}, planned: true},
	{name: "the server's package is upgraded on the primary", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		on(t, h, primary, upgradeServer)
	}, planned: true},
	{name: "the primary's agent is restarted", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		on(t, h, primary, "systemctl restart baton")
	}, planned: true},
	{name: "the primary's agent is stopped", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		on(t, h, primary, "systemctl stop baton")
		if left := traces(t, h, primary); left != "" {
			t.Errorf("a stopped agent has left on %s: %s", primary, left)
		}
		on(t, h, primary, "systemctl start baton")
	}, planned: true},
	{name: "a replica's agent is restarted", do: func(t *testing.T, h *systemd.Hosts, _, replica string) {
		on(t, h, replica, "systemctl restart baton")
	}, stays: true},
	{name: "a server that was shut down is not restarted", do: func(t *testing.T, h *systemd.Hosts, _, replica string) {
		on(t, h, replica, "mariadb-admin shutdown")
		waitFor(t, h, replica, "baton status -o json | grep -F 'systemctl start mariadb'")
		on(t, h, replica, "! systemctl is-active --quiet mariadb && systemctl start mariadb")
	}, stays: true},
	{name: "the firewall is reloaded on the primary", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		on(t, h, primary, "grep -q 'flush ruleset' /etc/nftables.conf; systemctl start nftables; systemctl reload nftables")
	}, stays: true},
	{name: "a replica is cloned", do: func(t *testing.T, h *systemd.Hosts, _, replica string) {
		on(t, h, replica, "baton rejoin "+replica+" --reclone --yes")
		waitFor(t, h, replica, "ls -d /var/lib/mysql.before-reclone-*")
	}, stays: true},
	{name: "the primary's host is shut down", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		if err := h.ShutDown(inTime(t), primary); err != nil {
			t.Fatal(err)
		}
		if err := h.PowerOn(inTime(t), primary); err != nil {
			t.Fatal(err)
		}
	}, planned: true},
	{name: "the primary loses its power", do: func(t *testing.T, h *systemd.Hosts, primary, _ string) {
		powerLoss(t, h, primary)
	}},
	{name: "all servers are restarted at once", do: func(t *testing.T, h *systemd.Hosts, _, _ string) {
		everywhere(t, h, "systemctl restart mariadb")
	}},
	{name: "all agents are restarted at once", do: func(t *testing.T, h *systemd.Hosts, _, _ string) {
		everywhere(t, h, "systemctl restart baton")
	}},
	{name: "all hosts lose their power", do: func(t *testing.T, h *systemd.Hosts, _, _ string) {
		powerLoss(t, h, nodes...)
	}},
	{name: "all hosts lose their power right after a crash",
		do: func(t *testing.T, h *systemd.Hosts, primary, replica string) {
			term := strings.TrimSpace(on(t, h, replica, "baton status | grep -o -m 1 'epoch [0-9]*'"))
			on(t, h, primary, "kill -KILL $(pidof mariadbd)")
			// After some crashes in an hour the role waits for the server to come back.
			waitFor(t, h, replica, "baton status | head -1 | grep steady | grep -vF '"+term+" '")
			powerLoss(t, h, nodes...)
		}},
}

// TestDays: whatever happens, clients write again, one server takes their writes, and
// nothing that was acknowledged is lost.
func TestDays(t *testing.T) {
	for _, d := range days {
		t.Run(d.name, func(t *testing.T) {
			h := shared(t)
			primary := steady(t, h)
			c := clients(t, h, systemd.VirtualAddress)
			d.do(t, h, primary, replicaOf(primary))
			j, now := kept(t, h, c)
			if d.stays {
				unfailing(t, j)
				if now != primary {
					t.Errorf("the role went from %s to %s", primary, now)
				}
			}
			if d.planned {
				wantPlanned(t, h, primary, now, j)
			}
		})
	}
}

// everywhere runs a script on all hosts at the same time, as tools do that look after many.
func everywhere(t *testing.T, h *systemd.Hosts, script string) {
	t.Helper()
	ctx := inTime(t)
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() {
			if _, err := h.Run(ctx, n, script); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// wantPlanned: the role has moved as planned, and nobody was refused.
func wantPlanned(t *testing.T, h *systemd.Hosts, before, now string, j load.Journal) {
	t.Helper()
	st, err := h.Status(inTime(t), now)
	if err != nil {
		t.Fatal(err)
	}
	if now == before || st.Reason != cluster.SwitchoverRequested {
		t.Errorf("the role went from %s to %s because of %s, want %s", before, now, st.Reason, cluster.SwitchoverRequested)
	}
	if failed := load.CountConnects(j, 0, true).Failed; len(failed) > 0 {
		t.Errorf("connects failed: %v", failed)
	}
}

func powerLoss(t *testing.T, h *systemd.Hosts, names ...string) {
	t.Helper()
	if err := h.PowerOff(inTime(t), names...); err != nil {
		t.Fatal(err)
	}
	if err := h.PowerOn(inTime(t), names...); err != nil {
		t.Fatal(err)
	}
}

// waitFor waits until a script succeeds on a host.
func waitFor(t *testing.T, h *systemd.Hosts, host, script string) {
	t.Helper()
	err := lab.WaitUntil(inTime(t), fmt.Sprintf("on %s: %s", host, script), func(context.Context) error {
		_, err := h.Run(inTime(t), host, script)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// traces are what of Baton's is in the kernel of a host: tables, addresses, routes.
func traces(t *testing.T, h *systemd.Hosts, host string) string {
	t.Helper()
	return strings.TrimSpace(on(t, h, host, `nft list tables | grep baton || true
		ip -o address | grep -F '`+systemd.VirtualAddress+`/' || true
		ip route show table all proto 183; ip -o link | grep -i baton || true`))
}

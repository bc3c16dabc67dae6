//go:build lab

package e2e_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// TestPowerOff_DiscardsUnsyncedState checks that a simulated power loss discards unsynced files and
// kernel state, like a real one.
func TestPowerOff_DiscardsUnsyncedState(t *testing.T) {
	h := newHosts(t, systemd.Bookworm, "db1", "db2")
	ctx := testContext(t)
	runOn(t, h, "db1", "echo kept >/root/synced; sync; echo lost >/root/unsynced; ip address add 10.0.0.99/32 dev eth0")
	if err := h.PowerOff(ctx, "db1"); err != nil {
		t.Fatal(err)
	}
	if out, err := h.Run(ctx, "db2", "ping -c1 -W1 db1"); err == nil {
		t.Errorf("db1 responds to ping although it is powered off: %s", out)
	}
	if err := h.PowerOn(ctx, "db1"); err != nil {
		t.Fatal(err)
	}
	runOn(t, h, "db2", "ping -c1 -W5 db1")
	if out := runOn(t, h, "db1", "cat /root/synced /root/unsynced 2>/dev/null || true; ip address show eth0"); !strings.HasPrefix(out, "kept\n") || strings.Contains(out, "lost") || strings.Contains(out, "10.0.0.99") {
		t.Errorf("unexpected files or addresses after the power loss: %s", out)
	}
	runOn(t, h, "db1", "systemctl is-active mariadb && mysqladmin ping")
}

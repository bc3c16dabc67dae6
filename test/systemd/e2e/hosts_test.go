package e2e_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// TestAHostLosesWhatItHadNotSynced: a power loss here is one.
func TestAHostLosesWhatItHadNotSynced(t *testing.T) {
	h := hosts(t, systemd.Bookworm, "db1", "db2")
	ctx := inTime(t)
	on(t, h, "db1", "echo kept >/root/synced; sync; echo lost >/root/unsynced; ip address add 10.0.0.99/32 dev eth0")
	if err := h.PowerOff(ctx, "db1"); err != nil {
		t.Fatal(err)
	}
	if out, err := h.Run(ctx, "db2", "ping -c1 -W1 db1"); err == nil {
		t.Errorf("db1 answers without power: %s", out)
	}
	if err := h.PowerOn(ctx, "db1"); err != nil {
		t.Fatal(err)
	}
	on(t, h, "db2", "ping -c1 -W5 db1")
	if out := on(t, h, "db1", "cat /root/synced /root/unsynced 2>/dev/null || true; ip address show eth0"); !strings.HasPrefix(out, "kept\n") || strings.Contains(out, "lost") || strings.Contains(out, "10.0.0.99") {
		t.Errorf("after the power loss there is: %s", out)
	}
	on(t, h, "db1", "systemctl is-active mariadb && mysqladmin ping")
}

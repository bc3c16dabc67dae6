package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/systemd"
)

// keepalivedConf is what people have who move an address between two servers by VRRP.
const keepalivedConf = `cat >/etc/keepalived/keepalived.conf <<'END'
vrrp_script server_answers {
    script "/usr/bin/mysqladmin ping"
    interval 2
    fall 2
    rise 2
    user root
}
vrrp_instance database {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %d
    advert_int 1
    virtual_ipaddress {
        10.0.0.50/24
    }
    track_script {
        server_answers
    }
}
END
systemctl enable keepalived; systemctl restart keepalived`

const hasAddress = "ip address | grep -F " + systemd.VirtualAddress + "/"

// TestTheMoveFromKeepalived does what docs/migration.md says, there and back, while clients write at
// the address that keepalived holds.
func TestTheMoveFromKeepalived(t *testing.T) {
	h := exampleHosts(t, "keepalived")
	replicate(t, h)
	on(t, h, "db1", fmt.Sprintf(keepalivedConf, 150))
	waitFor(t, h, "db1", hasAddress)
	on(t, h, "db2", fmt.Sprintf(keepalivedConf, 100))
	server := on(t, h, "db1", "pidof mariadbd")
	c := clients(t, h, systemd.VirtualAddress)

	download(t, h, thePackage(t))
	login(t, h)
	all(t, func(n string) error {
		_, err := h.Run(inTime(t), n, "apt-get install -y ./baton_*_amd64.deb")
		return err
	})
	on(t, h, "db1", `set -e
		scp db2:/etc/keepalived/keepalived.conf db2.conf
		baton import /etc/keepalived/keepalived.conf db2.conf --cluster shop --data db1=10.0.0.11 --data db2=10.0.0.12 --data db3=10.0.0.13 --out shop.yaml
		baton init --from shop.yaml
		scp -r baton-shop/db2 db2:
		scp -r baton-shop/db3 db3:
		baton setup baton-shop`)
	on(t, h, "db2", "baton setup db2")
	on(t, h, "db3", "baton setup db3")
	waitFor(t, h, "db1", "baton status | grep 'take the cluster over with db1 as primary'")
	write(t, c)
	if failed := load.CountConnects(c.Journal(), 0, true).Failed; len(failed) > 0 {
		t.Errorf("while Baton only observed, connects failed: %v", failed)
	}

	act := line(t, "mode: active")
	on(t, h, "db2", "systemctl disable --now keepalived && "+act)
	on(t, h, "db3", act)
	began := c.Now()
	left := strings.ReplaceAll(line(t, "ip address replace"), "10.77.0.50", systemd.VirtualAddress)
	on(t, h, "db1", strings.Join([]string{left, "systemctl disable --now keepalived", left, act}, " && "))
	write(t, c)
	t.Logf("the move: clients could not write for %v", load.LongestGap(c.Journal(), began, c.Now()).Length().Round(time.Millisecond))
	if _, primary := kept(t, h, c); primary != "db1" || on(t, h, "db1", "pidof mariadbd") != server {
		t.Errorf("the primary is %s, or its server was restarted", primary)
	}

	// Debian's server has its socket from systemd until it is restarted.
	on(t, h, "db1", `systemctl is-active mariadb.socket && journalctl -u baton | grep "pid=$(pidof mariadbd)"`)
	caughtUp(t, h, "db1")
	c = clients(t, h, systemd.VirtualAddress)
	on(t, h, "db1", "baton switchover --to db2")
	if _, primary := kept(t, h, c); primary != "db2" {
		t.Errorf("after a switch the primary is %s", primary)
	}

	// And back, where the role is now.
	c = clients(t, h, systemd.VirtualAddress)
	began = c.Now()
	on(t, h, "db3", "apt-get remove -y baton")
	on(t, h, "db1", "apt-get remove -y baton")
	on(t, h, "db2", `systemctl stop baton && baton clean --open
		mariadb -e 'SET GLOBAL rpl_semi_sync_master_enabled = OFF; SET GLOBAL read_only = OFF'
		systemctl enable --now keepalived`)
	write(t, c)
	j := c.Stop()
	t.Logf("the way back: clients could not write for %v", load.LongestGap(j, began, j.Length).Length().Round(time.Millisecond))
	if err := h.VerifyWrites(inTime(t), "db2", j); err != nil {
		t.Error(err)
	}
	on(t, h, "db2", hasAddress)
}

// line is the one of docs/migration.md that contains something.
func line(t *testing.T, with string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/migration.md")
	if err != nil {
		t.Fatal(err)
	}
	for l := range strings.Lines(string(text)) {
		if strings.HasPrefix(l, "       ") && strings.Contains(l, with) {
			return strings.TrimSpace(l)
		}
	}
	t.Fatalf("docs/migration.md has no command with %q", with)
	return ""
}

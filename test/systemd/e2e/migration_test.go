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

// keepalivedSetupScript configures and starts a typical keepalived that moves a VIP between two
// servers with VRRP.
const keepalivedSetupScript = `cat >/etc/keepalived/keepalived.conf <<'END'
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

const checkVIPScript = "ip address | grep -F " + systemd.VirtualAddress + "/"

// TestMigration_FromKeepalivedAndBack follows docs/migration.md to migrate from keepalived to Baton
// and back, while clients write to the VIP.
func TestMigration_FromKeepalivedAndBack(t *testing.T) {
	h := newExampleHosts(t)
	setUpManualReplication(t, h)
	runOn(t, h, "db1", fmt.Sprintf(keepalivedSetupScript, 150))
	waitForScript(t, h, "db1", checkVIPScript)
	runOn(t, h, "db2", fmt.Sprintf(keepalivedSetupScript, 100))
	server := runOn(t, h, "db1", "pidof mariadbd")
	c := startClients(t, h, systemd.VirtualAddress)

	copyPackageToNodes(t, h, packagePath(t))
	setUpRootSSH(t, h)
	forEachNode(t, func(n string) error {
		_, err := h.Run(testContext(t), n, "apt-get install -y ./baton_*_amd64.deb")
		return err
	})
	runOn(t, h, "db1", `set -e
		scp db2:/etc/keepalived/keepalived.conf db2.conf
		baton import /etc/keepalived/keepalived.conf db2.conf --cluster shop --flavor mariadb --data db1=10.0.0.11 --data db2=10.0.0.12 --data db3=10.0.0.13 --out shop.yaml
		baton init --from shop.yaml
		scp -r baton-shop/db2 db2:
		scp -r baton-shop/db3 db3:
		baton setup baton-shop`)
	runOn(t, h, "db2", "baton setup db2")
	runOn(t, h, "db3", "baton setup db3")
	waitForScript(t, h, "db1", "baton status | grep 'take over the cluster with db1 as primary'")
	waitForWrites(t, c)
	if failed := load.CountConnects(c.Journal(), 0, true).Failed; len(failed) > 0 {
		t.Errorf("connection attempts failed while Baton was in observe mode: %v", failed)
	}

	act := migrationDocCommand(t, "mode: active")
	runOn(t, h, "db2", "systemctl disable --now keepalived && "+act)
	runOn(t, h, "db3", act)
	began := c.Now()
	left := strings.ReplaceAll(migrationDocCommand(t, "ip address replace"), "10.77.0.50", systemd.VirtualAddress)
	runOn(t, h, "db1", strings.Join([]string{left, "systemctl disable --now keepalived", left, act}, " && "))
	waitForWrites(t, c)
	t.Logf("migration to Baton: clients could not write for %v", load.LongestGap(c.Journal(), began, c.Now()).Length().Round(time.Millisecond))
	if _, primary := stopClientsAndVerify(t, h, c); primary != "db1" || runOn(t, h, "db1", "pidof mariadbd") != server {
		t.Errorf("the primary is %s; want db1, without a restart of its server", primary)
	}

	// On Debian, the server uses a socket from systemd until it is restarted.
	runOn(t, h, "db1", `systemctl is-active mariadb.socket && journalctl -u baton | grep "pid=$(pidof mariadbd)"`)
	waitForReplicasToCatchUp(t, h, "db1")
	c = startClients(t, h, systemd.VirtualAddress)
	// The manually configured replicas can apply more slowly than the clients write.
	runOn(t, h, "db1", "baton switchover --to db2 --slow-writers")
	if _, primary := stopClientsAndVerify(t, h, c); primary != "db2" {
		t.Errorf("after the switchover the primary is %s, want db2", primary)
	}

	// Migrate back to keepalived on the current primary.
	c = startClients(t, h, systemd.VirtualAddress)
	began = c.Now()
	runOn(t, h, "db3", "apt-get remove -y baton")
	runOn(t, h, "db1", "apt-get remove -y baton")
	runOn(t, h, "db2", `systemctl stop baton && baton clean --open
		mariadb -e 'SET GLOBAL rpl_semi_sync_master_enabled = OFF; SET GLOBAL read_only = OFF'
		systemctl enable --now keepalived`)
	waitForWrites(t, c)
	j := c.Stop()
	t.Logf("migration back to keepalived: clients could not write for %v", load.LongestGap(j, began, j.Length).Length().Round(time.Millisecond))
	if err := h.VerifyWrites(testContext(t), "db2", j); err != nil {
		t.Error(err)
	}
	runOn(t, h, "db2", checkVIPScript)
}

// migrationDocCommand returns the first command in docs/migration.md that contains the given text.
func migrationDocCommand(t *testing.T, with string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/migration.md")
	if err != nil {
		t.Fatal(err)
	}
	return findDocCommand(t, string(text), with)
}

// findDocCommand returns the first command in a part of docs/migration.md that contains with.
func findDocCommand(t *testing.T, text, with string) string {
	t.Helper()
	for l := range strings.Lines(text) {
		if strings.HasPrefix(l, "       ") && strings.Contains(l, with) {
			return strings.TrimSpace(l)
		}
	}
	t.Fatalf("docs/migration.md has no command with %q", with)
	return ""
}

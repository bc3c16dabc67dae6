//go:build lab

package e2e_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/lab/released"
	"github.com/baton-db/baton/test/systemd"
)

// TestUpgrade_KeepsPrimaryAndHistory installs the package over an older version, node by node. The
// primary must not change, no connection attempt may fail, and the cluster history must be
// preserved. Further clusters are then added next to the upgraded one.
func TestUpgrade_KeepsPrimaryAndHistory(t *testing.T) {
	first := released.Require(t, released.First)
	h := newHosts(t, systemd.Bookworm, nodes...)
	installLegacyCluster(t, h, filepath.Join(first, "baton"), filepath.Join(first, "baton.service"))
	primary := waitSteady(t, h)
	if err := h.CreateAppSchemaAndUser(testContext(t), primary); err != nil {
		t.Fatal(err)
	}

	copyPackageToNodes(t, h, packagePath(t))
	c := startSlowClients(t, h, systemd.VirtualAddress)
	for _, n := range nodes {
		runOn(t, h, n, "apt-get install -y ./baton_*_amd64.deb")
		runOn(t, h, n, `[ "$(readlink /proc/$(systemctl show -P MainPID baton)/exe)" = /usr/bin/baton ]`) // the agent must not be running the deleted old binary
		if now := waitSteady(t, h); now != primary {
			t.Errorf("upgrading %s changed the primary from %s to %s", n, primary, now)
		}
	}
	// The old version supports only leases in the store. After the upgrade, the voters must grant
	// the lease.
	runOn(t, h, primary, `for i in $(seq 60); do baton status -o json | grep -q '"voters"' && exit 0; sleep 1; done; exit 1`)
	j, _ := stopClientsAndVerify(t, h, c)
	assertNoFailedConnects(t, j)
	for _, n := range nodes {
		if history := runOn(t, h, n, "baton history"); !strings.Contains(history, "bootstrap") {
			t.Errorf("the history on %s lacks the bootstrap entry: %s", n, history)
		}
	}
	t.Run("MultipleClusters", func(t *testing.T) { testMultipleClusters(t, h) })
}

// legacyOptionFile is the server option file that the old version's manual tells the operator to
// write.
const legacyOptionFile = `[mariadbd]
server_id = %d
bind_address = 0.0.0.0
log_bin = mysql-bin
binlog_format = ROW
log_slave_updates = ON
gtid_strict_mode = ON
read_only = ON
skip_slave_start = ON
`

// installLegacyCluster creates a cluster of three empty servers manually, as was necessary before
// baton setup existed.
func installLegacyCluster(t *testing.T, h *systemd.Hosts, program, unit string) {
	t.Helper()
	forEachNode(t, func(n string) error {
		for file, path := range map[string]string{program: "/usr/bin/baton", unit: "/usr/lib/systemd/system/baton.service"} {
			if err := h.CopyFile(testContext(t), n, file, path); err != nil {
				return err
			}
		}
		_, err := h.Run(testContext(t), n, "chmod 755 /usr/bin/baton; systemctl daemon-reload; systemctl disable --now mariadb.socket; systemctl restart mariadb")
		return err
	})

	setUpRootSSH(t, h)
	runOn(t, h, "db1", "baton init --cluster shop --data db1="+h.Address("db1")+" --data db2="+h.Address("db2")+
		" --data db3="+h.Address("db3")+" --address "+systemd.VirtualAddress+"@eth0")
	for i, n := range nodes {
		runOn(t, h, "db1", "scp -r baton-shop/"+n+" baton-shop/accounts.sql root@"+h.Address(n)+":")
		runOn(t, h, n, fmt.Sprintf("cp -rT %s /etc/baton; (echo 'SET sql_log_bin = 0;'; cat accounts.sql) | mariadb; echo '%s' >/etc/mysql/mariadb.conf.d/90-baton.cnf; systemctl restart mariadb",
			n, fmt.Sprintf(legacyOptionFile, i+1)))
	}

	forEachNode(t, func(n string) error {
		_, err := h.Run(testContext(t), n, "systemctl enable --now baton")
		return err
	})
}

package e2e_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/lab/released"
	"github.com/baton-db/baton/test/systemd"
)

// TestTheUpgrade: the package is installed over an older version, node by node. No role
// moves, no connect fails, and what the cluster knew it still knows.
func TestTheUpgrade(t *testing.T) {
	first := released.Build(t)
	h := hosts(t, systemd.Bookworm, nodes...)
	clusterByHand(t, h, filepath.Join(first, "baton"), filepath.Join(first, "packaging/systemd/baton.service"))
	primary := steady(t, h)
	if err := h.CreateAppSchemaAndUser(inTime(t), primary); err != nil {
		t.Fatal(err)
	}

	download(t, h, thePackage(t))
	c := clients(t, h, systemd.VirtualAddress)
	for _, n := range nodes {
		on(t, h, n, "apt-get install -y ./baton_*_amd64.deb")
		on(t, h, n, `[ "$(readlink /proc/$(systemctl show -P MainPID baton)/exe)" = /usr/bin/baton ]`) // not a deleted one
		if now := steady(t, h); now != primary {
			t.Errorf("with the upgrade of %s the role went from %s to %s", n, primary, now)
		}
	}
	// Agents of that version know no other way than to have the store keep the lease.
	on(t, h, primary, `for i in $(seq 60); do baton status -o json | grep -q '"voters"' && exit 0; sleep 1; done; exit 1`)
	j, _ := kept(t, h, c)
	unfailing(t, j)
	for _, n := range nodes {
		if history := on(t, h, n, "baton history"); !strings.Contains(history, "bootstrap") {
			t.Errorf("%s has forgotten how the cluster began: %s", n, history)
		}
	}
}

// optionFile is what the manual of that time has an administrator write for a server.
const optionFile = `[mariadbd]
server_id = %d
bind_address = 0.0.0.0
log_bin = mysql-bin
binlog_format = ROW
log_slave_updates = ON
gtid_strict_mode = ON
read_only = ON
skip_slave_start = ON
`

// clusterByHand makes a cluster of three empty servers, as it was done before there was
// baton setup.
func clusterByHand(t *testing.T, h *systemd.Hosts, program, unit string) {
	t.Helper()
	all(t, func(n string) error {
		for file, path := range map[string]string{program: "/usr/bin/baton", unit: "/usr/lib/systemd/system/baton.service"} {
			if err := h.CopyFile(inTime(t), n, file, path); err != nil {
				return err
			}
		}
		_, err := h.Run(inTime(t), n, "chmod 755 /usr/bin/baton; systemctl daemon-reload; systemctl disable --now mariadb.socket; systemctl restart mariadb")
		return err
	})

	login(t, h)
	on(t, h, "db1", "baton init --cluster shop --data db1="+h.Address("db1")+" --data db2="+h.Address("db2")+
		" --data db3="+h.Address("db3")+" --address "+systemd.VirtualAddress+"@eth0")
	for i, n := range nodes {
		on(t, h, "db1", "scp -r baton-shop/"+n+" baton-shop/accounts.sql root@"+h.Address(n)+":")
		on(t, h, n, fmt.Sprintf("cp -rT %s /etc/baton; (echo 'SET sql_log_bin = 0;'; cat accounts.sql) | mariadb; echo '%s' >/etc/mysql/mariadb.conf.d/90-baton.cnf; systemctl restart mariadb",
			n, fmt.Sprintf(optionFile, i+1)))
	}

	all(t, func(n string) error {
		_, err := h.Run(inTime(t), n, "systemctl enable --now baton")
		return err
	})
}

package e2e_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// releasedDropIn is the drop-in that earlier versions have copied to the units of other servers.
const releasedDropIn = `[Service]
ExecStop=-+/bin/sh -c '[ -n "$$MAINPID" ] && /usr/bin/baton check primary >/dev/null 2>&1 && exec /usr/bin/baton switchover --timeout 1m --why "the database server is being stopped"'
`

// TestDropIn_IgnoresOtherUnits stops a unit that has the drop-in and does not run the cluster's server.
func TestDropIn_IgnoresOtherUnits(t *testing.T) {
	h := shared(t)
	primary := steady(t, h)
	on(t, h, primary, "cat >/run/systemd/system/billing.service <<'END'\n"+releasedDropIn+`ExecStart=/bin/sleep infinity
END
		systemctl daemon-reload && systemctl start billing && systemctl stop billing && rm /run/systemd/system/billing.service`)
	if now := steady(t, h); now != primary {
		t.Fatalf("the role went from %s to %s", primary, now)
	}
	waitFor(t, h, primary, "journalctl -u billing | grep -F 'does not run the server of cluster shop'")
}

// TestSetup_RefusesAConfigurationThatNoUnitRuns gives setup the files of a second cluster.
func TestSetup_RefusesAConfigurationThatNoUnitRuns(t *testing.T) {
	h := shared(t)
	steady(t, h)
	out := on(t, h, "db1", `baton init --cluster billing --data db1=10.0.0.11 --data db2=10.0.0.12 --data db3=10.0.0.13 --server-unit absent
		! baton setup baton-billing --config /etc/baton/billing/baton.yaml 2>&1 && rm -r baton-billing && test ! -e /etc/baton/billing`)
	for _, want := range []string{"no unit would start an agent", "absent.service: systemd does not know", "store.peer_port: another program"} {
		if !strings.Contains(out, want) {
			t.Errorf("setup does not say %q: %s", want, out)
		}
	}
	on(t, h, "db1", "baton setup") // the first cluster's is still accepted
}

// TestPackageRemoval_OnThePrimary: the removal is refused while no other node can take over, and
// otherwise switches over first. Only purge deletes the files.
func TestPackageRemoval_OnThePrimary(t *testing.T) {
	h := shared(t)
	primary := steady(t, h)
	maintenance := func(onOff string) {
		for _, n := range []string{replicaOf(primary), replicaOf(replicaOf(primary))} {
			on(t, h, primary, "baton maintenance "+n+" "+onOff)
		}
	}

	maintenance("on")
	if out := on(t, h, primary, "! apt-get remove -y baton 2>&1"); !strings.Contains(out, "no other server can take the role") {
		t.Errorf("the removal fails for another reason: %s", out)
	}
	on(t, h, primary, "systemctl is-active baton && baton check primary")
	maintenance("off")
	steady(t, h)
	waitFor(t, h, primary, "baton switchover --dry-run")

	c := clients(t, h, systemd.VirtualAddress)
	on(t, h, primary, "apt-get remove -y baton")
	if readOnly, err := h.QuerySQL(inTime(t), primary, "SELECT @@read_only"); readOnly != "1" || err != nil {
		t.Errorf("without Baton the former primary has read_only = %s (%v)", readOnly, err)
	}
	on(t, h, primary, `set -e
		tar -cf /root/saved.tar /etc/baton /var/lib/baton
		apt-get purge -y baton
		test ! -e /etc/baton
		test ! -e /var/lib/baton
		test -e /etc/mysql/mariadb.conf.d/zz-baton.cnf
		tar -xf /root/saved.tar -C /
		apt-get install -y ./baton_*_amd64.deb
		systemctl enable --now baton`)
	j, now := kept(t, h, c)
	wantPlanned(t, h, primary, now, j)
}

//go:build lab

package e2e_test

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// The host runs Debian's MySQL with a replaced binary, which needrestart restarts as it does on Ubuntu.
func TestPackageInstallation_KeepsDebianMySQLRunning(t *testing.T) {
	h := newHosts(t, systemd.MySQLHost, "db1")
	for to, from := range map[string]string{"baton_1_amd64.deb": packagePath(t), "apt-install.sh": "../../../scripts/apt-install.sh"} {
		if err := h.CopyFile(testContext(t), "db1", from, "/root/"+to); err != nil {
			t.Fatal(err)
		}
	}
	runOn(t, h, "db1", `systemctl start mysql
		echo 'APT::Install-Recommends "true";' >/etc/apt/apt.conf.d/zz-recommends
		echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/automatic.conf
		cp -p /usr/sbin/mysqld /usr/sbin/mysqld.new; mv /usr/sbin/mysqld.new /usr/sbin/mysqld`)
	const describeServer = "systemctl show -p MainPID mysql; dpkg -l | awk '$2 ~ /mysql|mariadb/ { print $1, $2, $3 }'; readlink -f /etc/mysql/my.cnf"
	before := runOn(t, h, "db1", describeServer)

	runOn(t, h, "db1", readPageBlocks(t, "start/install.md")[0].Commands[0]+"; baton version")
	if out := runOn(t, h, "db1", "! bash apt-install.sh --dry-run mariadb-server 2>&1"); !strings.Contains(out, "remove mysql-server") {
		t.Errorf("apt-install.sh did not name the server that apt would remove: %s", out)
	}
	runOn(t, h, "db1", "NEEDRESTART_SUSPEND=1 apt-get purge -y baton; mysql -e 'SELECT 1'")
	if after := runOn(t, h, "db1", describeServer); after != before {
		t.Fatalf("the server changed from\n%s\nto\n%s", before, after)
	}

	out := runOn(t, h, "db1", "apt-get install -y ./baton_1_amd64.deb 2>&1")
	if runOn(t, h, "db1", describeServer) == before {
		t.Errorf("needrestart is not active, so the test cannot detect a restart:\n%s", out)
	}
}

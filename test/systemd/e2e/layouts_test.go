//go:build lab

package e2e_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/test/systemd"
)

// mysqlBaseDir contains a MySQL that runs from any directory. scripts/setup.sh unpacks it.
const mysqlBaseDir = "../../../.cache/mysql-8.0"

const initCommand = "baton init --cluster shop --data db1=10.0.0.11 --data db2=10.0.0.12 --data db3=10.0.0.13 --address 10.0.0.50@eth0"

// newLayoutHosts returns hosts with Baton's package and the given layouts of testdata/layout.sh, or
// with Debian's own for an empty name. The first three have their directories from `baton init`.
func newLayoutHosts(t *testing.T, flavor string, layouts map[string]string) *systemd.Hosts {
	t.Helper()
	h := newHostsWithServers(t, flavor, layouts, "dpkg -i baton.deb")
	setUpRootSSH(t, h)
	runOn(t, h, "db1", initCommand+" --flavor "+flavor+"; cp -a baton-shop/db1 .; scp -r baton-shop/db2 db2:; scp -r baton-shop/db3 db3:")
	return h
}

// newHostsWithServers returns hosts with the given layouts. script runs first, and finds Baton's
// package in baton.deb.
func newHostsWithServers(t *testing.T, flavor string, layouts map[string]string, script string) *systemd.Hosts {
	t.Helper()
	if _, err := os.Stat(mysqlBaseDir); err != nil && flavor == "mysql" {
		t.Skipf("NOT TESTED: run scripts/setup.sh test-system to unpack MySQL 8.0: %v", err)
	}
	h := newHosts(t, systemd.Bookworm, slices.Sorted(maps.Keys(layouts))...)
	files := map[string]string{"/root/baton.deb": packagePath(t), "/root/layout.sh": "testdata/layout.sh"}
	if flavor == "mysql" {
		files["/root/mysql.tar"] = filepath.Join(t.TempDir(), "mysql.tar")
		runLocal(t, "tar", "-cf", files["/root/mysql.tar"], "-C", mysqlBaseDir, "lib", "share/mysql", "mysql/support-files",
			"bin/mysqld", "bin/mysqld_safe", "bin/mysql", "bin/mysqladmin", "bin/mysqlbinlog", "bin/my_print_defaults")
		script += "; mkdir /opt/mysql; tar -xf mysql.tar -C /opt/mysql --no-same-owner; rm mysql.tar"
	}
	forEachHost(t, h.Names, func(n string) error {
		for to, from := range files {
			if err := h.CopyFile(testContext(t), n, from, to); err != nil {
				return err
			}
		}
		if _, err := h.Run(testContext(t), n, script); err != nil || layouts[n] == "" {
			return err
		}
		_, err := h.Run(testContext(t), n, "bash layout.sh "+layouts[n])
		return err
	})
	for _, n := range h.Names {
		waitForScript(t, h, n, "mariadb-admin ping") // it also succeeds if the server rejects the login
	}
	return h
}

// assertRefusesWithoutChanges checks that a command fails with all the given messages, and leaves
// /etc unchanged. It returns the output.
func assertRefusesWithoutChanges(t *testing.T, h *systemd.Hosts, host, command string, want ...string) string {
	t.Helper()
	const checksum = "find /etc -type f -exec sha256sum {} + | sort | sha256sum"
	before := runOn(t, h, host, checksum)
	out := runOn(t, h, host, "! "+command+" 2>&1")
	assertContainsAll(t, out, want...)
	if runOn(t, h, host, checksum) != before {
		t.Errorf("%s changed /etc on %s", command, host)
	}
	t.Logf("%s# %s\n%s", host, command, out)
	return out
}

// closeOnePort makes a node drop the packets to one of Baton's ports. It returns the message that the
// other nodes must print beside their own problems, and a function that opens the port.
func closeOnePort(t *testing.T, h *systemd.Hosts, node string) (message string, open func()) {
	t.Helper()
	runOn(t, h, node, `nft 'add table inet closed; add chain inet closed input { type filter hook input priority 0; }; add rule inet closed input tcp dport 7481 drop'`)
	return "node " + node + ": this host cannot reach TCP port 7481", func() { runOn(t, h, node, "nft delete table inet closed") }
}

func assertContainsAll(t *testing.T, out string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

// setUpAndRepeat runs baton setup twice on each host. The first run must print the text for that
// host, and the second must find the files complete.
func setUpAndRepeat(t *testing.T, h *systemd.Hosts, want map[string][]string) {
	t.Helper()
	forEachNode(t, func(n string) error {
		out, err := h.Run(testContext(t), n, "baton setup "+n)
		if err != nil {
			return err
		}
		t.Logf("%s# baton setup\n%s", n, out)
		assertContainsAll(t, out, want[n]...)
		if out, err = h.Run(testContext(t), n, "baton setup --dry-run "+n); regexp.MustCompile(`record this|write the server's|restart the`).MatchString(out) {
			return fmt.Errorf("a second setup on %s repeats steps:\n%s", n, out)
		}
		return err
	})
}

// waitForNodes waits until the given nodes are steady, and returns their primary.
func waitForNodes(t *testing.T, h *systemd.Hosts, names ...string) string {
	t.Helper()
	st, err := h.WaitSteady(waitContext(t), names...)
	if err != nil {
		t.Fatal(err)
	}
	return string(st.Primary)
}

// switchOverTo makes a node the primary.
func switchOverTo(t *testing.T, h *systemd.Hosts, node string) {
	t.Helper()
	waitForScript(t, h, node, "baton check primary || baton switchover --to "+node)
}

func TestLayouts_SetupSupportsDifferentMariaDBInstallations(t *testing.T) {
	h := newLayoutHosts(t, "mariadb", map[string]string{"db1": "redhat-mariadb", "db2": "mariadb-rpm", "db3": "mariadb-tarball"})

	closedPort, openPort := closeOnePort(t, h, "db1")
	runOn(t, h, "db2", `install -d -o mysql /var/lib/other; mariadb-install-db --no-defaults --user=mysql --datadir=/var/lib/other
		systemd-run --unit other -p User=mysql -p Type=notify /usr/sbin/mariadbd --no-defaults --datadir=/var/lib/other --port=3307 --socket=/var/lib/other/s.sock`)
	for _, command := range []string{"baton setup --dry-run db2", "baton config check --config db2/baton.yaml"} {
		assertRefusesWithoutChanges(t, h, "db2", command, "/var/lib/mysql/mysql.sock (PID", "port 3307, other.service)", "baton setup --server-socket SOCKET", closedPort)
	}
	assertRefusesWithoutChanges(t, h, "db2", "baton setup db2 --server-socket /var/lib/other/s.sock", "it listens on port 3307, not 3306")
	runOn(t, h, "db2", "baton setup db2 --dry-run --server-socket /var/lib/mysql/mysql.sock; systemctl stop other")

	runOn(t, h, "db3", `mv /etc/my.cnf .; mkdir /etc/systemd/system/database.service.d
		printf '[Service]\nExecStart=\nExecStart=/usr/local/mysql/bin/mariadbd --no-defaults --basedir=/usr --datadir=/var/lib/mysql --socket=/tmp/mysql.sock\n' \
			>/etc/systemd/system/database.service.d/options.conf
		systemctl daemon-reload; systemctl restart database`)
	assertRefusesWithoutChanges(t, h, "db3", "baton setup --dry-run db3", "because it reads no option file; create /etc/my.cnf", closedPort)
	assertRefusesWithoutChanges(t, h, "db3", "baton config check --config db3/baton.yaml", "create /etc/my.cnf", "socket: /tmp/mysql.sock", closedPort)
	openPort()
	runOn(t, h, "db3", "mv my.cnf /etc/; rm -r /etc/systemd/system/database.service.d; systemctl daemon-reload; systemctl restart database")

	rpm := []string{"server: {socket: /var/lib/mysql/mysql.sock}", "options to /etc/my.cnf.d/zz-baton.cnf\n"}
	setUpAndRepeat(t, h, map[string][]string{"db1": rpm, "db2": rpm, "db3": {"socket: /tmp/mysql.sock", "[systemctl, stop, database]",
		"binlog_program: /usr/local/mysql/bin/mariadb-binlog", "/etc/zz-baton.cnf, and include that file at the end of /etc/my.cnf"}})
	assertClusterServes(t, h)

	c := startClients(t, h, systemd.VirtualAddress)
	switchOverTo(t, h, "db3")
	runOn(t, h, "db3", "systemctl restart database")
	waitSteady(t, h)
	runOn(t, h, "db3", "baton rejoin db3 --reclone --yes")
	stopClientsAndVerify(t, h, c)
	for _, n := range nodes {
		waitForScript(t, h, n, "baton config check")
	}
}

func TestLayouts_SetupSupportsDifferentMySQLInstallations(t *testing.T) {
	h := newLayoutHosts(t, "mysql", map[string]string{"db1": "oracle", "db2": "redhat-mysql", "db3": "mysql-tarball", "db4": "percona"})

	assertRefusesWithoutChanges(t, h, "db1", "baton setup --dry-run db1", "grep 'temporary password' /var/log/mysqld.log")
	const credentials = `printf '[client]\nuser=root\npassword="%s"\n' `
	runOn(t, h, "db1", `sed -n 's/.*temporary password.*root@localhost: //p' /var/log/mysqld.log >temporary; `+credentials+`"$(cat temporary)" >.my.cnf`)
	closedPort, openPort := closeOnePort(t, h, "db2")
	for _, command := range []string{"baton setup --dry-run db1", "baton config check --config db1/baton.yaml"} {
		assertRefusesWithoutChanges(t, h, "db1", command, "password has expired: set a new one with `/usr/bin/mysql --socket=/var/lib/mysql/mysql.sock", closedPort)
	}
	openPort()
	runOn(t, h, "db1", `mysql --connect-expired-password -e "ALTER USER USER() IDENTIFIED BY 'chosen'"; `+credentials+"chosen >.my.cnf")
	for _, n := range []string{"db2", "db3", "db4"} { // a clone also copies root's password
		runOn(t, h, n, `mariadb -e "ALTER USER USER() IDENTIFIED BY 'chosen'"; `+credentials+"chosen >.my.cnf")
	}

	setUpAndRepeat(t, h, map[string][]string{
		"db1": {"socket: /var/lib/mysql/mysql.sock", "[systemctl, stop, mysqld]", "/etc/my.cnf.d/zz-baton.cnf, and include that file"},
		"db2": {"program: [/usr/libexec/mysqld]", "options to /etc/my.cnf.d/zz-baton.cnf\n"},
		"db3": {"socket: /tmp/mysql.sock", "binlog_program: /usr/local/mysql/bin/mysqlbinlog", "causes a failover instead of a switchover"},
	})
	waitForNodes(t, h, nodes...)
	switchOverTo(t, h, "db3")
	if err := h.CreateAppSchemaAndUser(testContext(t), "db3"); err != nil {
		t.Fatal(err)
	}

	// The new node receives its data from the others.
	out := runOn(t, h, "db4", inviteNode(t, h, "db1", "db4=10.0.0.14"))
	assertContainsAll(t, out, "socket: /var/lib/mysql/mysql.sock", "options to /etc/percona-server.conf.d/zz-baton.cnf\n")
	waitSteady(t, h)

	// Baton kills the frozen primary, and mysqld_safe starts it again. It must return read-only. It is
	// held if it restarts with unacknowledged transactions.
	switchOverTo(t, h, "db3")
	c := startClientsWithInterval(t, h, systemd.VirtualAddress, 100*time.Millisecond)
	supervisor, frozen := runOn(t, h, "db3", "pgrep -x mysqld_safe"), strings.TrimSpace(runOn(t, h, "db3", "pgrep -x mysqld"))
	runOn(t, h, "db3", "kill -STOP "+frozen)
	waitForScript(t, h, "db3", "test ! -e /proc/"+frozen+" && { baton check replica || { baton check replica || true; } 2>&1 | grep 'is held'; }")
	if readOnly := querySQL(t, h, "db3", "SELECT @@super_read_only"); readOnly != "1" {
		t.Errorf("super_read_only is %s after the restart", readOnly)
	}
	if now := runOn(t, h, "db3", "pgrep -x mysqld_safe"); now != supervisor {
		t.Errorf("mysqld_safe was process %s and is now %s", supervisor, now)
	}
	runOn(t, h, "db3", "baton rejoin db3 --reclone --yes")
	if _, primary := stopClientsAndVerify(t, h, c); primary == "db3" {
		t.Error("the frozen server is the primary again")
	}
}

func TestFirewalls_AreReportedAndOpenedOnRequest(t *testing.T) {
	h := newLayoutHosts(t, "mariadb", map[string]string{"db1": "", "db2": "", "db3": "", "other": ""})
	installDebianPackages(t, h, []string{"db1", "db3"}, "firewalld", "netbase") // firewalld needs /etc/protocols
	installDebianPackages(t, h, []string{"db2"}, "ufw")
	forEachNode(t, func(n string) error {
		_, err := h.Run(testContext(t), n, "if command -v ufw; then ufw --force enable; else systemctl start firewalld; fi")
		return err
	})
	runOn(t, h, "other", "ip addr add 10.0.0.50/24 dev eth0")

	// Each host reports its own firewall and the closed ports of the others.
	var printed string
	for _, command := range []string{"baton config check --config db1/baton.yaml", "baton setup --dry-run db1"} {
		printed = assertRefusesWithoutChanges(t, h, "db1", command, "firewalld: it does not open TCP ports 3306, 7480, 7481 for db2, db3",
			"node db2: this host cannot reach TCP ports 3306, 7480, 7481 of 10.0.0.12", "node db3: this host cannot reach")
	}
	assertRefusesWithoutChanges(t, h, "db2", "baton setup db2", "ufw prepend allow proto tcp from 10.0.0.11 to any port 3306,7480,7481",
		"VIP 10.0.0.50: a host that is not a node already uses it")
	if err := h.ShutDown(testContext(t), "other"); err != nil {
		t.Fatal(err)
	}

	// The printed commands, the flag and the packaged service each open the ports.
	rules := regexp.MustCompile(`(?m)or run: (firewall-cmd .*)$`).FindStringSubmatch(printed)
	if rules == nil {
		t.Fatalf("the output contains no commands:\n%s", printed)
	}
	runOn(t, h, "db1", rules[1]+"; firewall-cmd --reload; baton setup db1")
	assertContainsAll(t, runOn(t, h, "db2", "baton setup db2 --open-firewall"), "if no rule admits your clients yet, run: ufw prepend allow proto tcp from NETWORK")
	runOn(t, h, "db3", "firewall-cmd --add-service=baton")
	assertRefusesWithoutChanges(t, h, "db3", "baton setup db3", "it does not open TCP port 3306 for db1, db2")
	runOn(t, h, "db3", "baton setup db3 --open-firewall")
	primary := waitForNodes(t, h, nodes...)

	runOn(t, h, "db1", "firewall-cmd --add-service=mysql")
	runOn(t, h, "db2", "ufw allow from 10.0.0.0/24 to any port 3306 proto tcp")
	runOn(t, h, "db3", "firewall-cmd --add-service=mysql")
	if err := h.CreateAppSchemaAndUser(testContext(t), primary); err != nil {
		t.Fatal(err)
	}
	c := startClients(t, h, systemd.VirtualAddress)
	for _, n := range []string{"db2", "db3"} {
		switchOverTo(t, h, n)
		waitForWrites(t, c)
	}
	waitForScript(t, h, "db2", "baton config check >checked; ! grep -E 'ufw|cannot reach|not a node' checked")
	journal := c.Stop()
	if err := h.VerifyWrites(testContext(t), waitForNodes(t, h, nodes...), journal); err != nil {
		t.Error(err)
	}
}

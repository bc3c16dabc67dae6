//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/systemd"
	"github.com/baton-db/baton/test/systemd/page"
)

const (
	containerMySQLDir     = "../../../.cache/mysql-8.4"
	containerRootPassword = "of-the-$root"
)

var containerNodes = []string{"db1", "db2"}

// engineSetupScripts prepare an engine. A test host may have no cgroup controller for a PID limit,
// and it cannot raise the machine's resource limits.
var engineSetupScripts = map[string]string{
	"docker": "systemctl enable --now docker",
	"podman": `printf '%s\n' '[containers]' pids_limit=0 'default_ulimits=["nofile=4096:4096", "nproc=4096:4096"]' \
		'[engine]' 'compose_providers=["podman-compose"]' >/etc/containers/containers.conf
		mkdir -p /var/lib/mysql /run/mysqld`,
}

// containerPair is two database hosts with a container engine, and a witness. The hosts have no route
// to a registry.
type containerPair struct {
	*systemd.Hosts
	engine, flavor string
}

// newContainerPair returns hosts that have a locally built image under the name that the example
// uses, and the example in compose.yaml. No container exists yet.
func newContainerPair(t *testing.T, engine, flavor string) containerPair {
	t.Helper()
	p := containerPair{newHosts(t, systemd.ContainerHost, "db1", "db2", "w1"), engine, flavor}
	p.SQLClient = []string{engine, "exec", "--env=MYSQL_PWD=" + containerRootPassword, "db", flavor}
	dir := t.TempDir()
	runLocal(t, "bash", "testdata/container-image.sh", flavor, dir, containerMySQLDir)
	files := map[string]string{"/tmp/image.tar": filepath.Join(dir, "image.tar"), "/root/compose.yaml": "../../../docs/examples/containers/" + flavor + "/compose.yaml"}
	if flavor == "mysql" {
		files["/root/mysqlbinlog"] = containerMySQLDir + "/bin/mysqlbinlog"
	}
	forEachHost(t, p.Names, func(n string) error { return p.CopyFile(testContext(t), n, packagePath(t), "/root/baton_1_amd64.deb") })
	for to, from := range files {
		forEachHost(t, containerNodes, func(n string) error { return p.CopyFile(testContext(t), n, from, to) })
	}
	p.runOnBoth(t, engineSetupScripts[engine]+fmt.Sprintf(`
		%s import -c 'ENTRYPOINT ["docker-entrypoint.sh"]' -c 'CMD ["%sd"]' -c 'VOLUME /var/lib/mysql' /tmp/image.tar $(sed -n 's/.*image: //p' compose.yaml)
		rm /tmp/image.tar; mkdir -p /etc/mysql/conf.d; [ ! -e mysqlbinlog ] || chmod +x mysqlbinlog
		echo '%s' >root-password; cp compose.yaml example.yaml`, engine, flavor, containerRootPassword))
	for _, n := range p.Names {
		runOn(t, p.Hosts, n, "rm -f /var/lib/apt/lists/*_Packages*") // apt-get would spend most of its time on them
	}
	allowRootSSH(t, p.Hosts, "db1", p.Names[1:])
	return p
}

func (p containerPair) runOnBoth(t *testing.T, script string) {
	t.Helper()
	forEachHost(t, containerNodes, func(n string) error {
		_, err := p.Run(testContext(t), n, script)
		return err
	})
}

// guide returns the commands of docs/start/containers.md, with the replacements that the page asks for.
func (p containerPair) guide(t *testing.T) (startServers, installBaton []page.Block) {
	t.Helper()
	blocks, distinct := readPageBlocks(t, "start/containers.md"), map[string]bool{}
	for _, b := range blocks {
		for i, c := range b.Commands {
			b.Commands[i] = strings.NewReplacer("docker ", p.engine+" ", "--flavor mysql", "--flavor "+p.flavor, "gtid enable", "gtid enable --watch 3s").Replace(c)
			distinct[c] = true
		}
	}
	if len(distinct) > 10 {
		t.Errorf("the guide has %d distinct commands, want at most 10", len(distinct))
	}
	return blocks[:2], blocks[2:]
}

// waitForScript polls slowly, because the scripts would take much CPU time from the servers.
func (p containerPair) waitForScript(t *testing.T, node, script string) {
	t.Helper()
	waitForScript(t, p.Hosts, node, script+" || { sleep 0.5; false; }")
}

// waitForSQL waits until a statement succeeds with the given output.
func (p containerPair) waitForSQL(t *testing.T, node, statement, want string) {
	t.Helper()
	p.waitForScript(t, node, "nsenter --net --target $(pgrep -nx "+p.flavor+"d) ss -ltn | grep :3306") // cheaper than a login
	err := lab.WaitUntil(waitContext(t), "on "+node+": "+statement, func(ctx context.Context) error {
		got, err := p.QuerySQL(ctx, node, statement)
		if err == nil && got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (p containerPair) waitForServers(t *testing.T) {
	t.Helper()
	for _, n := range containerNodes {
		p.waitForSQL(t, n, "SELECT 1", "1")
	}
}

// waitSteady waits until all agents agree that one server is the primary and the other its replica.
func (p containerPair) waitSteady(t *testing.T) (primary, replica string) {
	t.Helper()
	p.waitForServers(t)
	err := lab.WaitUntil(waitContext(t), "the cluster is steady", func(ctx context.Context) error {
		st, err := lab.CheckAgreement(ctx, p.Names, p.Status)
		primary = string(st.Primary)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return primary, map[string]string{"db1": "db2", "db2": "db1"}[primary]
}

// assertEqualData waits until the replica has the primary's rows. No client may be writing.
func (p containerPair) assertEqualData(t *testing.T) {
	t.Helper()
	const checksum = "CHECKSUM TABLE app.writes, app.notes"
	primary, replica := p.waitSteady(t)
	p.waitForSQL(t, replica, checksum, querySQL(t, p.Hosts, primary, checksum))
}

func (p containerPair) createTables(t *testing.T, primary string) {
	t.Helper()
	if err := p.CreateAppSchemaAndUser(testContext(t), primary); err != nil {
		t.Fatal(err)
	}
	querySQL(t, p.Hosts, primary, "CREATE TABLE app.notes (id INT PRIMARY KEY, note TEXT); INSERT INTO app.notes VALUES (1, 'original')")
}

// writeOnReplica changes a row only on a replica. It retries, because the agent restores super_read_only.
func (p containerPair) writeOnReplica(t *testing.T, replica string, isLogged bool) {
	t.Helper()
	statement := fmt.Sprintf("SET sql_log_bin = %t; UPDATE app.notes SET note = 'errant'; SELECT note FROM app.notes", isLogged)
	if p.flavor == "mysql" {
		statement = "SET GLOBAL super_read_only = OFF; " + statement
	}
	p.waitForSQL(t, replica, statement, "errant")
}

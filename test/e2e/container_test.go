//go:build lab

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// publishPortScript connects the network namespace $1, and forwards the database port to it.
const publishPortScript = `ip link add veth0 type veth peer name eth0 netns $1
ip address add 172.17.0.1/24 dev veth0; ip link set veth0 up; echo 1 >/proc/sys/net/ipv4/ip_forward
ip -n $1 address add 172.17.0.2/24 dev eth0; ip -n $1 link set eth0 up; ip -n $1 link set lo up; ip -n $1 route add 10.77.0.0/24 via 172.17.0.1
nft 'table ip container {
	chain pre { type nat hook prerouting priority -100; iifname != veth0 tcp dport 3306 dnat to 172.17.0.2; }
	chain post { type nat hook postrouting priority 100; ip saddr 172.17.0.2 masquerade; }
}'`

// The scripts run in the node's directory and in a new mount namespace, before $server starts.
const (
	sandboxScript    = "mount --bind -o ro /etc /etc; mount --bind $data $data"
	ownOptionsScript = "grep -v ^read_only my.cnf >container.cnf; mount --bind container.cnf my.cnf"
	ownDataScript    = "[ -d volume ] || cp -a $data volume; mount --bind volume $data"
)

// restartInContainer restarts a node's server after a script that prepares its namespaces.
func (l adoptionLab) restartInContainer(t *testing.T, node, script string) {
	t.Helper()
	data, err := l.Servers.QueryValue(testContext(t), node, "SELECT @@datadir")
	noError(t, err)
	file := filepath.Join(l.HostDir(node), "container.sh")
	noError(t, os.WriteFile(file, fmt.Appendf(nil, "#!/bin/sh\nexec unshare --mount sh -ec 'cd %s; data=%s; server=%s; %s; exec $server \"$@\"' - \"$@\"\n",
		l.HostDir(node), data, l.Program, script), 0o755))
	noError(t, os.WriteFile(l.Servers.ProgramFile(node), []byte(file), 0o644))
	l.restartServer(t, node)
}

func TestContainers_AreRefusedOrReported(t *testing.T) {
	t.Parallel()
	l, ctx := startAdoptionLab(t, lab.Options{}), testContext(t)
	network := l.Network.Namespace("container")
	noError(t, process.Run(ctx, "ip", "netns", "add", network))
	ownNetworkScript := `server="nsenter --net=/run/netns/` + network + ` $server"`
	assertRefused := func(prefix, text string) {
		t.Helper()
		l.assertCommand(t, "db2", prefix+"baton setup", false, text)
		l.assertCommand(t, "db2", prefix+"baton config check", false, text)
	}

	assertRefused("unshare --pid --fork --mount-proc ", "another PID namespace")
	l.restartInContainer(t, "db2", ownOptionsScript)
	assertRefused("", "has its own option files")
	l.assertCommand(t, "db2", "baton config check", false, "it would be writable after a restart")
	l.restartInContainer(t, "db2", ownNetworkScript)
	assertRefused("", "another network namespace")
	l.activate(t, l.Nodes()...) // as in a manual setup
	l.waitForBootstrapRefusal(t, "another network namespace")

	l.restartInContainer(t, "db2", sandboxScript)
	waitSteady(t, l.Lab)
	l.assertCommand(t, "db2", "baton setup --dry-run", true)
	l.assertCommand(t, "db2", "baton config check", true)

	// The server of a running cluster moves into a container, and its agent restarts, as in an upgrade.
	noError(t, process.Run(ctx, "ip", "netns", "exec", l.Network.Namespace("db2"), "sh", "-ec", publishPortScript, "-", network))
	l.restartInContainer(t, "db2", ownDataScript+"; "+ownOptionsScript+"; "+ownNetworkScript)
	waitForConditionDetail(t, l.Lab, "db2", cluster.FirewallGateUnavailable, "another network namespace")
	l.activate(t, "db2")
	waitSteady(t, l.Lab)
	waitForConditionDetail(t, l.Lab, "db2", cluster.ServerFilesDiffer, "has its own data")
	assertRefused("", "has its own data")
	l.assertCommand(t, "db2", "baton rejoin db2 --reclone --yes", false, "the wrong directory")

	noError(t, l.Agents.Switchover(ctx, "db2"))
	waitSteady(t, l.Lab)
	l.assertCommand(t, "db2", "baton switchover --to db1 --dry-run", false, "cannot be fenced")
	l.assertCommand(t, "db2", "baton switchover --to db1", false, "cannot be fenced")
	noError(t, waitStatus(ctx, l.Lab, "the status admits that writes may be lost", l.Nodes(), func(st api.Status) error {
		if st.Readiness == nil || !st.Readiness.MayLoseWrites {
			return fmt.Errorf("the readiness is %+v", st.Readiness)
		}
		return nil
	}))
	l.assertCommand(t, "db2", "baton switchover --to db1 --force", true, "possibl")
}

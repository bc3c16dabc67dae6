package generate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/flavor"
)

// InstanceFileName is the file in a node's directory that marks a cluster with an instance number.
// `baton setup` never installs such a cluster as the default cluster, so that it has the same
// directory and unit on every host.
const InstanceFileName = "instance"

// MaxInstance is the highest instance number.
const MaxInstance = 999

// instanceAgentPorts returns the keys and values of the ports that the agents of an instance use.
func instanceAgentPorts(instance int, hasExternalStore bool) map[string]string {
	ports := map[string]string{"peer.port": strconv.Itoa(7481 + 10*instance)}
	if !hasExternalStore {
		ports["store.peer_port"] = strconv.Itoa(7480 + 10*instance)
	}
	return ports
}

// instanceServerPort returns the port of the database servers of an instance.
func (o Options) instanceServerPort() int { return 3306 + o.Instance }

// instanceSocket returns the unix socket of the database servers of an instance.
func (o Options) instanceSocket() string {
	return cmp.Or(o.Socket, "/run/mysqld/mysqld-"+o.Cluster+".sock")
}

// groupSuffix returns the suffix of the option group that the servers' template unit selects, or ""
// if the servers are not instances of such a unit.
func (o Options) groupSuffix() string {
	switch {
	case o.Instance == 0 || o.isService() || len(o.Existing.Text) > 0 || !strings.HasSuffix(o.ServerUnit, "@"+o.Cluster):
		return ""
	case o.Flavor == flavor.MySQL:
		return "@" + o.Cluster
	}
	return "." + o.Cluster
}

// IsDefaultServerUnit reports whether a systemd unit runs a distribution's default database server.
func IsDefaultServerUnit(unit string) bool {
	return slices.Contains([]string{"mariadb", "mysql", "mysqld"}, strings.TrimSuffix(unit, ".service"))
}

// addInstanceKeys adds the ports and the socket of an instance, if the cluster is one.
func (o Options) addInstanceKeys(keys map[string]string) {
	if o.Instance == 0 {
		return
	}
	maps.Copy(keys, instanceAgentPorts(o.Instance, len(o.Etcd.Endpoints) > 0))
	if !IsDefaultServerUnit(o.ServerUnit) { // otherwise the cluster shares only its witness hosts
		keys["server.port"], keys["server.socket"] = strconv.Itoa(o.instanceServerPort()), Quote(o.instanceSocket())
	}
}

// applyInstance validates the instance number, and sets the agent ports in an existing
// configuration. The server settings in it are kept, because they describe servers that exist.
func (o *Options) applyInstance() config.Findings {
	if o.Instance < 0 || o.Instance > MaxInstance {
		problem := fmt.Sprintf("%d is not between 1 and %d", o.Instance, MaxInstance)
		o.Instance = 0 // the ports that it would give need no further findings
		return config.Findings{{Key: "--instance", Problem: problem, Severity: config.Error,
			Remedy: "use a number that no other cluster on these hosts has"}}
	}
	existing, _ := config.Parse("baton.yaml", o.Existing.Text)
	if o.Instance == 0 || existing == nil {
		return nil
	}
	ports := instanceAgentPorts(o.Instance, existing.Store.IsExternal())
	for _, key := range slices.Sorted(maps.Keys(ports)) {
		text, err := config.SetSharedKey(string(o.Existing.Text), key, ports[key])
		if err != nil {
			return config.Findings{{Key: "--instance", Problem: err.Error(), Remedy: "set the ports in the file instead", Severity: config.Error}}
		}
		o.Existing.Text = []byte(text)
	}
	return nil
}

// instanceServerStep returns the instruction for creating the database servers of an instance.
func (o Options) instanceServerStep() string {
	return fmt.Sprintf("On every data node, start the server %s with port = %d, socket = %s and its own datadir and pid_file in the option group [mysqld%s] (docs/multiple-clusters.md).",
		o.ServerUnit, o.instanceServerPort(), o.instanceSocket(), o.groupSuffix())
}

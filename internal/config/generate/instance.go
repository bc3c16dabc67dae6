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

// InstanceFileName is the name of a file in a node's directory that shows that the cluster was
// generated with --instance. `baton setup` never installs such a cluster as the host's default
// cluster. The cluster therefore has the same directory and systemd unit on every host.
const InstanceFileName = "instance"

// MaxInstance is the highest value of --instance, the number that distinguishes clusters on the
// same hosts.
const MaxInstance = 999

// instanceAgentPorts returns the configuration keys and values of the agent ports for the given
// --instance number.
func instanceAgentPorts(instance int, hasExternalStore bool) map[string]string {
	ports := map[string]string{"peer.port": strconv.Itoa(7481 + 10*instance)}
	if !hasExternalStore {
		ports["store.peer_port"] = strconv.Itoa(7480 + 10*instance)
	}
	return ports
}

// instanceServerPort returns the database port that is derived from the --instance number.
func (o Options) instanceServerPort() int { return 3306 + o.Instance }

// instanceSocket returns the database servers' unix socket for a cluster that is generated with
// --instance.
func (o Options) instanceSocket() string {
	return cmp.Or(o.Socket, "/run/mysqld/mysqld-"+o.Cluster+".sock")
}

// optionGroupSuffix returns the suffix of the [mysqld] option group that a server reads when a
// systemd template unit starts it. It returns "" if the servers do not use a template unit.
func (o Options) optionGroupSuffix() string {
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

// addInstanceKeys adds the configuration keys for separate ports and a separate server socket, if
// --instance is set.
func (o Options) addInstanceKeys(keys map[string]string) {
	if o.Instance == 0 {
		return
	}
	maps.Copy(keys, instanceAgentPorts(o.Instance, len(o.Etcd.Endpoints) > 0))
	if !IsDefaultServerUnit(o.ServerUnit) { // the distribution's default server keeps the default port and socket
		keys["server.port"], keys["server.socket"] = strconv.Itoa(o.instanceServerPort()), QuoteYAML(o.instanceSocket())
	}
}

// applyInstancePorts validates the --instance number, and sets the agent ports in an existing
// configuration. It keeps the database server settings, because those servers already exist.
func (o *Options) applyInstancePorts() config.Findings {
	if o.Instance < 0 || o.Instance > MaxInstance {
		problem := fmt.Sprintf("%d is not between 1 and %d", o.Instance, MaxInstance)
		o.Instance = 0 // avoid further errors about ports derived from the invalid number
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

// describeInstanceServerSetup returns the instruction that tells the operator how to create the
// database servers of a cluster generated with --instance.
func (o Options) describeInstanceServerSetup() string {
	return fmt.Sprintf("On every data node, start the server %s with port = %d, socket = %s and its own datadir and pid_file in the option group [mysqld%s] (docs/scale/multiple-clusters.md).",
		o.ServerUnit, o.instanceServerPort(), o.instanceSocket(), o.optionGroupSuffix())
}

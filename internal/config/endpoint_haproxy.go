package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// HAProxy is a backend of a HAProxy, or of several.
type HAProxy struct {
	Sockets  []string `key:"sockets"`
	Backend  string   `key:"backend"`
	Server   string   `key:"server"`
	Servers  []string `key:"servers"`
	Shutdown bool     `key:"shutdown_sessions"`
}

func haproxyKeys() []Key {
	return []Key{
		key("endpoints[].haproxy.sockets", Words).same().like("[/run/haproxy/admin.sock]").
			required("write where the runtime API is, such as [/run/haproxy/admin.sock]").once("name every HAProxy once").
			fits(isSocket, "is neither a path nor an address with a port", "write it like /run/haproxy/admin.sock or 10.77.0.60:9999").
			doc("A backend of HAProxy, changed at once over the runtime API: where that is, the path of a `stats socket … level admin`, or an address with a port. Several are set at the same time, and all must be right. Whoever reaches such a port may do anything with HAProxy: bind it to loopback or to a network of your own.",
				"With nodes: it is that of each of these hosts, which its own agent sets; without, the primary's agent sets it."),
		key("endpoints[].haproxy.backend", Text).same().like("mysql-write").
			required("write the name of the backend, such as mysql-write").
			fits(haproxyName.MatchString, "is no name of a backend", haproxyMend).
			doc("The backend, or listen section."),
		key("endpoints[].haproxy.server", Text).same().like("current").
			fits(haproxyName.MatchString, "is no name of a server", haproxyMend).
			doc("Its one server, whose address is changed. Empty: it has a server for each data node, of which one is ready and the others are in maintenance."),
		key("endpoints[].haproxy.servers", Words).same().like("[db1=mysql1, db2=mysql2]").
			doc("The names of those servers, where they are not the nodes'."),
		key("endpoints[].haproxy.shutdown_sessions", YesNo).byDefault("true").same().
			doc("End the sessions to a server that clients shall leave. Those to a dead host would hang otherwise."),
	}
}

var haproxyName = regexp.MustCompile(`^[A-Za-z0-9_.:-]+$`)

const haproxyMend = "write it as HAProxy's configuration has it"

func isSocket(text string) bool { return strings.HasPrefix(text, "/") || isAddressWithPort(text) }

func (l *loader) judgeHAProxy(block string, endpoint Endpoint) {
	e := endpoint.HAProxy
	if e.Server != "" && len(e.Servers) > 0 {
		l.report(block+".servers", "the backend's one server is named already",
			"give server for one whose address is changed, or servers for one of each node")
		return
	}
	l.judgeByNode(block+".servers", e.Servers, "server", "db1=mysql1",
		shaped(haproxyName.MatchString, "is no name of a server", haproxyMend))
}

// judgeByNode: words such as db1=mysql1 name something of data nodes, each once.
func (l *loader) judgeByNode(block string, words []string, what, like string, judge wrong) {
	names, nodes := map[string]int{}, map[string]int{}
	for i, s := range words {
		path := at(block, i, "")
		node, name, ok := strings.Cut(s, "=")
		if !ok || name == "" {
			l.report(path, fmt.Sprintf("%q does not say which node has which %s", s, what), "write it as "+like)
			continue
		}
		l.check(path, name, judge)
		l.once(names, path, name, fmt.Sprintf("give every node a %s of its own", what))
		l.once(nodes, path, node, "name every node once")
		if n, ok := l.cfg.NodeNamed(cluster.NodeName(node)); !ok || n.Role != cluster.DataRole {
			l.report(path, fmt.Sprintf("%q is no data node", node), "use "+orList(l.cfg.dataNodes()))
		}
	}
}

// byNode takes such words apart.
func byNode(words []string) map[cluster.NodeName]string {
	names := map[cluster.NodeName]string{}
	for _, s := range words {
		node, name, _ := strings.Cut(s, "=")
		names[cluster.NodeName(node)] = name
	}
	return names
}

// dataNodes are the names of the nodes that have a server.
func (c *Config) dataNodes() []string {
	return slices.Sorted(slices.Values(c.nodeNames(cluster.DataRole)))
}

// ServerNames are the names of the servers by node, where they are not the nodes'.
func (h HAProxy) ServerNames() map[cluster.NodeName]string {
	return byNode(h.Servers)
}

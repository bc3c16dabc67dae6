package config

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Routes configures kernel routes on witness hosts. The routes lead to the VIPs, which are bound on
// the loopback interface of a data node.
type Routes struct {
	Paths []RoutePath `key:"ways"`
}

// RoutePath is one network path to a data node.
type RoutePath struct {
	Node    cluster.NodeName `key:"node"`
	Gateway netip.Addr       `key:"gateway"`
	Metric  int              `key:"metric"`
	Weight  int              `key:"weight"`
}

func routeKeys() []Key {
	return []Key{
		newKey("endpoints[].route.ways", BlockList).sameOnAllNodes().
			withDoc("The paths for routes to the VIPs on lo. Baton installs the routes on the witness hosts listed in nodes:, which act as routers or clients, and points them to the current primary. If a node has no path here, its own address is the gateway for VIPs of the same address family."),
		newKey("endpoints[].route.ways[].node", Text).asRequiredWithHint("specify the data node that this path reaches").sameOnAllNodes().withExample("db1").
			withDoc("The data node that this path reaches."),
		newKey("endpoints[].route.ways[].gateway", IP).asRequiredWithHint(
			"specify the node's address in a network that the router is connected to").sameOnAllNodes().withExample("10.77.0.11").
			withDoc("The node's address in a network that the witness host is connected to."),
		newKey("endpoints[].route.ways[].metric", Integer).withDefault("100").withRange("1", "1000000").sameOnAllNodes().
			withDoc("The paths with the lowest metric are used. The others are floating static routes, used when the interfaces of the preferred paths are down."),
		newKey("endpoints[].route.ways[].weight", Integer).withDefault("1").withRange("1", "256").sameOnAllNodes().
			withDoc("This path's share of the connections among the paths to the same node with the same metric (ECMP)."),
	}
}

// RoutedVIPs returns the VIPs for which the route endpoint e sets routes: the VIPs on the loopback
// interface that have the endpoint's site. Each route therefore belongs to one endpoint and leads
// only to nodes that bind the VIP.
func (c *Config) RoutedVIPs(e Endpoint) []netip.Addr {
	return c.loopbackVIPs(func(a Address) bool { return a.Site == e.Site })
}

// RoutePathsTo returns the configured paths to a data node. If there are none, it returns one path
// through the node's own address.
func (c *Config) RoutePathsTo(n Node, r Routes) []RoutePath {
	var all []RoutePath
	for _, w := range r.Paths {
		if w.Node == n.Name {
			all = append(all, w)
		}
	}
	if len(all) == 0 {
		all = []RoutePath{{Node: n.Name, Gateway: n.Address, Metric: 100, Weight: 1}}
	}
	return all
}

func (l *loader) validateRoutes(block string, e Endpoint) {
	c := l.cfg
	l.requireLoopbackVIP(block, "routes to", e, c.RoutedVIPs(e))
	witness := len(e.Nodes) > 0
	for _, name := range e.Nodes {
		n, ok := c.NodeByName(cluster.NodeName(name))
		witness = witness && (!ok || n.Role == cluster.WitnessRole)
	}
	if !witness {
		l.reportError(block, "is only for hosts without a database server",
			"list the witnesses whose hosts get the routes, such as nodes: [w1]")
	}
	seen := map[string]int{}
	for i, w := range e.Route.Paths {
		path := listEntryPath(block+".ways", i, "")
		if n, ok := c.NodeByName(w.Node); w.Node != "" && (!ok || n.Role != cluster.DataRole) {
			l.reportError(listEntryPath(block+".ways", i, "node"), fmt.Sprintf("%q is not a data node", w.Node), "specify the data node that this path reaches")
		}
		if w.Gateway.IsValid() {
			l.requireUnique(seen, path, fmt.Sprintf("%s via %s with metric %d", w.Node, w.Gateway, w.Metric), "list each path only once")
		}
	}

	for _, n := range c.Nodes {
		for _, a := range c.RoutedVIPs(e) {
			if n.Role == cluster.DataRole && e.IsActiveIn(n.Site) &&
				!slices.ContainsFunc(c.RoutePathsTo(n, e.Route), func(w RoutePath) bool { return addressFamilyMatcher(a)(w.Gateway) }) {
				l.reportError(block+".ways", fmt.Sprintf("there is no path to %s for %s", n.Name, a),
					"add one: {node: "+string(n.Name)+", gateway: …}, with a gateway of the same address family")
			}
		}
	}
}

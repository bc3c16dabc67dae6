// Package route points this host's kernel routes for the cluster's loopback VIPs to a node, and
// reports which node they point to. It is for routers and client hosts that have no routing
// protocol such as BGP.
//
// It sends no traffic to test a path. It replaces a route of another program only if that route has
// the same address and metric, and leaves all other routes alone. Every change is atomic in the
// kernel, so during a change no packet is dropped or sent over a less specific route.
package route

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	routes "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Protocol is the number that marks Baton's routes (rtm_protocol) and nexthop objects
// (nh_protocol), as shown by `ip route` and `ip nexthop`. The kernel, iproute2 and FRR do not use
// this number.
const Protocol = 183

// NextHop is one gateway through which a node is reached.
type NextHop struct {
	Gateway netip.Addr // the gateway must be directly connected to this host
	// Metric is the route priority. Among the next hops whose interface is up, the kernel uses
	// those with the lowest metric.
	Metric int
	// Weight is the traffic share among next hops with the same metric, from 1 to 256.
	Weight int
}

// Options configure the addresses and the gateways through which each node is reached.
type Options struct {
	// Owner identifies the endpoint and must be unique on this host. The IDs of its nexthop objects
	// are derived from it.
	Owner     string
	Addresses []netip.Addr
	NextHops  map[cluster.NodeName][]NextHop // next hops to every node that can become the primary
	Table     int                            // routing table; 0 means main
	// Namespace is a file descriptor of the network namespace. 0 means the namespace of this
	// process.
	Namespace int
}

// Endpoint manages this host's routes to the VIPs. It implements endpoint.Endpoint and
// endpoint.PeriodicMaintainer, and is not safe for concurrent use. The caller must close it.
//
// The next hops with the same metric form one nexthop group. The routes to all VIPs of an address
// family share that group. A failover or switchover replaces the group's members, which changes all
// routes at once.
type Endpoint struct {
	o      Options
	tables *routingTables
	guard  endpoint.EpochGuard
	// lastTarget is the node that the last update routed to. If the routes match several nodes
	// because they share the same gateways, Observe reports this node.
	lastTarget  cluster.NodeName
	statusParts []string
	// disableGroups turns off nexthop groups, as on a kernel that does not support them.
	disableGroups bool
}

// Open returns an endpoint without changing any routes.
func Open(name string, o Options) (*Endpoint, error) {
	if o.Table == 0 {
		o.Table = unix.RT_TABLE_MAIN
	}
	t, err := openRoutingTables(o.Namespace)
	if err != nil {
		return nil, err
	}
	return &Endpoint{guard: endpoint.EpochGuard{Endpoint: name}, o: o, tables: t}, nil
}

// Close closes the netlink socket. The routes remain.
func (e *Endpoint) Close() error { return e.tables.conn.Close() }

// Set implements endpoint.Endpoint.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	if err := e.guard.CheckEpoch(ctx, target.Epoch); err != nil {
		return err
	}
	return e.applyRoutes(target.Node)
}

// DoPeriodicWork implements endpoint.PeriodicMaintainer. It restores next hops that the kernel
// removed while their interface was down.
func (e *Endpoint) DoPeriodicWork(_ context.Context, target endpoint.Target) error {
	return e.applyRoutes(target.Node)
}

// kernelState is a snapshot of the kernel's routes and nexthop objects.
type kernelState struct {
	routes   []hostRoute              // routes to the VIPs, and other routes that use a nexthop object
	nexthops map[uint32]nexthopObject // nil if the kernel does not support nexthop objects
}

func (e *Endpoint) readKernelState() (kernelState, error) {
	var h kernelState
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		paths, err := e.tables.listRoutes(family, e.o.Table, e.o.Addresses)
		if errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOENT) {
			continue // IPv6 is disabled or the table does not exist, so there are no routes
		}
		if err != nil {
			return kernelState{}, err
		}
		h.routes = append(h.routes, paths...)
	}

	objects, has, err := e.tables.listNexthops()
	if err != nil {
		return kernelState{}, err
	}
	if has && !e.disableGroups {
		h.nexthops = objects
	}
	return h, nil
}

// routesTo returns all routes to an address, including those of other programs, sorted by metric.
func (h kernelState) routesTo(a netip.Addr) []hostRoute {
	var all []hostRoute
	for _, p := range h.routes {
		if p.dest == a {
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(x, y hostRoute) int { return x.metric - y.metric })
	return all
}

// A nextHopsWithMetric holds the next hops that share one metric.
type nextHopsWithMetric struct {
	metric int
	hops   []hop
}

// nextHopsByMetric returns the node's next hops for one address family, grouped by metric. The
// lowest metric comes first, so replacing the first route already moves the traffic.
func (e *Endpoint) nextHopsByMetric(node cluster.NodeName, is4 bool) []nextHopsWithMetric {
	var tiers []nextHopsWithMetric
	for _, w := range e.o.NextHops[node] {
		if w.Gateway.Is4() != is4 {
			continue
		}
		i := slices.IndexFunc(tiers, func(t nextHopsWithMetric) bool { return t.metric == w.Metric })
		if i < 0 {
			i, tiers = len(tiers), append(tiers, nextHopsWithMetric{metric: w.Metric})
		}
		tiers[i].hops = append(tiers[i].hops, hop{gateway: w.Gateway, weight: max(w.Weight, 1)})
	}
	slices.SortFunc(tiers, func(a, b nextHopsWithMetric) int { return a.metric - b.metric })
	return tiers
}

// isSameRoute reports whether an existing route equals the desired route.
func isSameRoute(existing, want hostRoute) bool {
	return existing.protocol == want.protocol && existing.nexthopID == want.nexthopID &&
		(want.nexthopID != 0 || len(existing.hops) == len(want.hops) && isSubsetOfHops(existing.hops, want.hops))
}

// isSubsetOfHops reports whether every next hop of the first list is also in the second list. The
// weights must match, unless the first list has only one hop. The interfaces must match if both are
// known.
func isSubsetOfHops(some, all []hop) bool {
	return !slices.ContainsFunc(some, func(s hop) bool {
		return !slices.ContainsFunc(all, func(h hop) bool {
			return h.gateway == s.gateway && (h.weight == s.weight || len(some) == 1) &&
				(h.ifIndex == s.ifIndex || h.ifIndex == 0 || s.ifIndex == 0)
		})
	})
}

// Observe implements endpoint.Endpoint. It reads the routing table and returns the node that all of
// Baton's routes point to. Some of that node's next hops may be missing, because an interface may
// be down.
func (e *Endpoint) Observe(context.Context) (endpoint.Target, error) {
	var nodes []cluster.NodeName
	e.statusParts = nil
	h, err := e.readKernelState()
	if err != nil {
		return endpoint.Target{}, err
	}
	for _, a := range e.o.Addresses {
		node, err := e.nodeRoutedTo(h, a)
		if err != nil || node == "" {
			return endpoint.Target{}, err
		}
		nodes = append(nodes, node)
	}

	if slices.ContainsFunc(nodes, func(n cluster.NodeName) bool { return n != nodes[0] }) {
		return endpoint.Target{}, nil // the addresses point to different nodes, so there is no valid target
	}
	if h.nexthops == nil {
		e.statusParts = append(e.statusParts, "using multipath routes because this kernel has no nexthop objects (added in Linux 5.3)")
	}
	return endpoint.Target{Node: nodes[0]}, nil
}

// StatusText implements endpoint.StatusReporter. It lists the gateways that the kernel uses for
// each address.
func (e *Endpoint) StatusText() string { return strings.Join(e.statusParts, "; ") }

// nodeRoutedTo returns the node that the routes to an address point to.
func (e *Endpoint) nodeRoutedTo(state kernelState, a netip.Addr) (cluster.NodeName, error) {
	present := state.routesTo(a)
	if len(present) == 0 {
		return "", nil
	}
	if first := present[0]; first.protocol != Protocol {
		return "", fmt.Errorf("another route to %s (metric %d, protocol %s) takes precedence: %w", a, first.metric,
			routes.RouteProtocol(first.protocol), endpoint.ErrUnmanagedTarget)
	}
	present = slices.DeleteFunc(present, func(p hostRoute) bool { return p.protocol != Protocol })
	first := formatGateways(resolveHops(present[0], state.nexthops))
	nodes := []cluster.NodeName{e.lastTarget}
	for node := range e.o.NextHops {
		nodes = append(nodes, node)
	}
	slices.Sort(nodes[1:])
	for _, node := range nodes {
		tiers := e.nextHopsByMetric(node, a.Is4())
		if len(tiers) > 0 && !slices.ContainsFunc(present, func(p hostRoute) bool {
			hops := resolveHops(p, state.nexthops)
			return len(hops) == 0 || !slices.ContainsFunc(tiers,
				func(t nextHopsWithMetric) bool { return t.metric == p.metric && isSubsetOfHops(hops, t.hops) })
		}) {
			e.statusParts = append(e.statusParts, fmt.Sprintf("%s goes via %s", a, first))
			return node, nil
		}
	}

	return "", fmt.Errorf("the route to %s goes via %s, which is not a gateway of any node: %w",
		a, first, endpoint.ErrUnmanagedTarget)
}

func formatGateways(hops []hop) string {
	all := make([]string, 0, len(hops))
	for _, h := range hops {
		all = append(all, h.gateway.String())
	}
	slices.Sort(all)
	return strings.Join(all, " and ")
}

// describeKernelError turns a netlink error into a message for the operator.
func describeKernelError(err error) string {
	var errno syscall.Errno
	switch {
	case errors.Is(err, syscall.ENETDOWN):
		return "the interface is down or has no carrier"
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		return errGatewayNotOnLink.Error()
	case errors.As(err, &errno):
		return strings.TrimSuffix(err.Error(), ": "+errno.Error()) // prefer the kernel's extended error message, if there is one
	}
	return err.Error()
}

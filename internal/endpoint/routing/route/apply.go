package route

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// applyRoutes points this host's routes for the VIPs to a node. It installs all routes that it can,
// even if some fail.
func (e *Endpoint) applyRoutes(node cluster.NodeName) error {
	if len(e.o.NextHops[node]) == 0 {
		return fmt.Errorf("no gateway to %s is configured on this host", node)
	}
	for _, a := range e.o.Addresses {
		if len(e.nextHopsByMetric(node, a.Is4())) == 0 {
			return fmt.Errorf("no gateway to %s is configured on this host for %s", node, a)
		}
	}

	e.lastTarget = node
	current, err := e.readKernelState()
	if err != nil {
		return err
	}
	c := &routeUpdate{
		endpoint: e, kernel: current,
		groups: nexthopGroupManager{tables: e.tables, firstID: firstNexthopIDForOwner(e.o.Owner), nexthops: current.nexthops, idsToKeep: map[uint32]bool{}},
	}

	// The address families are independent, so a failure in one does not stop the other.
	for _, is4 := range []bool{true, false} {
		if err := c.applyForAddressFamily(node, is4); err != nil {
			c.failures = append(c.failures, err.Error())
		}
	}

	if current.nexthops != nil && len(c.failures) == 0 {
		c.failures = append(c.failures, c.pruneNexthops()...)
	}
	if all := slices.Concat(c.failures, c.unavailableGateways); len(all) > 0 {
		return errors.New(strings.Join(all, "; ")) // the error must fit on one line of the status table
	}
	return nil
}

// routeUpdate holds the state of one update from the current routes to the desired routes.
type routeUpdate struct {
	endpoint            *Endpoint
	kernel              kernelState
	groups              nexthopGroupManager
	failures            []string // operations that failed
	unavailableGateways []string // gateways that are currently unusable, with the reason
}

// applyForAddressFamily updates the routes to the addresses of one address family.
func (c *routeUpdate) applyForAddressFamily(node cluster.NodeName, is4 bool) error {
	var addresses []netip.Addr
	for _, a := range c.endpoint.o.Addresses {
		if a.Is4() == is4 {
			addresses = append(addresses, a)
		}
	}

	if len(addresses) == 0 {
		return nil
	}
	var metrics []int
	for _, t := range c.endpoint.nextHopsByMetric(node, is4) {
		want, err := c.buildRoute(t, addresses)
		if err != nil {
			return fmt.Errorf("gateways with metric %d: %s", t.metric, describeKernelError(err))
		}
		if want.nexthopID == 0 && len(want.hops) == 0 {
			continue // no gateway with this metric is usable
		}
		metrics = append(metrics, t.metric)
		if err := c.installRoutes(want, addresses); err != nil {
			return err
		}
	}

	if len(metrics) == 0 {
		return nil // no gateway is usable, so keep the old routes instead of removing all
	}
	return c.removeRoutesWithOtherMetrics(addresses, metrics)
}

// buildRoute returns the desired route for one metric, using the gateways that are available.
func (c *routeUpdate) buildRoute(t nextHopsWithMetric, addresses []netip.Addr) (hostRoute, error) {
	want := hostRoute{table: c.endpoint.o.Table, metric: t.metric, protocol: Protocol}
	var members []groupMember
	for _, h := range t.hops {
		var id uint32
		link, err := c.endpoint.tables.interfaceForGateway(h.gateway)
		h.ifIndex = link
		if err == nil && c.kernel.nexthops != nil {
			id, err = c.groups.ensureGatewayNexthop(h)
		}
		if err != nil {
			c.unavailableGateways = append(c.unavailableGateways, fmt.Sprintf("gateway %s: %s", h.gateway, describeKernelError(err)))
			continue
		}
		if c.kernel.nexthops != nil {
			if err := c.endpoint.tables.checkGatewayResponds(h); err != nil {
				c.unavailableGateways = append(c.unavailableGateways, fmt.Sprintf("gateway %s: %s", h.gateway, describeKernelError(err)))
			}
		}

		want.hops = append(want.hops, h)
		members = append(members, groupMember{id, h.weight})
	}

	if c.kernel.nexthops == nil || len(members) == 0 {
		return want, nil
	}
	var present []hostRoute
	for _, a := range addresses {
		for _, p := range c.kernel.routesTo(a) {
			if p.metric == t.metric {
				present = append(present, p)
			}
		}
	}

	var err error
	want.nexthopID, err = c.groups.ensureGroup(members, present)
	return want, err
}

// installRoutes installs the desired route for each address, unless it already exists.
func (c *routeUpdate) installRoutes(want hostRoute, addresses []netip.Addr) error {
	for _, a := range addresses {
		want.dest = a
		if slices.ContainsFunc(c.kernel.routesTo(a), func(p hostRoute) bool { return p.metric == want.metric && isSameRoute(p, want) }) {
			continue
		}
		if err := c.endpoint.tables.putRoute(want); err != nil {
			return fmt.Errorf("route %s via %s: %s", a, formatGateways(want.hops), describeKernelError(err))
		}
	}
	return nil
}

// removeRoutesWithOtherMetrics removes Baton's routes whose metric is not in metrics.
func (c *routeUpdate) removeRoutesWithOtherMetrics(addresses []netip.Addr, metrics []int) error {
	for _, a := range addresses {
		for _, p := range c.kernel.routesTo(a) {
			if p.protocol != Protocol || slices.Contains(metrics, p.metric) {
				continue
			}
			if err := c.endpoint.tables.removeRoute(p); err != nil {
				return fmt.Errorf("remove the route %s via %s: %s", a, formatGateways(resolveHops(p, c.kernel.nexthops)), describeKernelError(err))
			}
		}
	}
	return nil
}

// pruneNexthops removes nexthop objects that are no longer used, and returns a message for each
// failed removal.
func (c *routeUpdate) pruneNexthops() []string {
	var used []uint32
	var others []hostRoute
	for _, p := range c.kernel.routes {
		if p.protocol != Protocol || !slices.Contains(c.endpoint.o.Addresses, p.dest) {
			others = append(others, p)
			continue
		}
		used = append(used, p.nexthopID)
		for _, m := range c.kernel.nexthops[p.nexthopID].group {
			used = append(used, m.id)
		}
	}
	return c.groups.pruneNexthops(used, others)
}

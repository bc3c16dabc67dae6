package endpointmgr

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/frr"
	"github.com/baton-db/baton/internal/endpoint/routing/route"
)

func newBGPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	b := o.BGP
	communities, large := b.ParsedCommunities()
	options := bgp.Options{AS: uint32(b.AS), RouterID: o.config.EffectiveRouterID(b), ListenPort: b.Listen,
		Addresses: o.config.AnnouncedVIPs(), HasAddress: isLocalAddress, NextHops: b.NextHopAddresses(), Communities: communities,
		LocalPref: uint32(b.LocalPref), Self: o.config.Node}
	for _, l := range large {
		options.LargeCommunities = append(options.LargeCommunities, l)
	}

	for i, n := range b.Neighbors {
		to := bgp.Neighbor{Address: n.Address, AS: uint32(n.AS), Port: n.Port, LocalAddress: n.LocalAddress, Hops: n.Hops,
			TTLSecurity: n.TTLSecurity, HoldTime: n.HoldTime}
		if i < len(o.neighborPasswords) {
			to.Password = o.neighborPasswords[i].Reveal()
		}
		if n.BFD > 0 {
			to.BFD = bfd.Settings{Interval: n.BFD, Multiplier: uint8(n.BFDMultiplier)}
		}
		options.Neighbors = append(options.Neighbors, to)
	}

	return bgp.Open(o.Name, bgp.New(options, o.log)), nil
}

func newFRREndpoint(o endpointParams) (endpoint.Endpoint, error) {
	f := o.FRR
	return frr.Open(o.Name, frr.Options{Vtysh: f.Command(), Addresses: o.config.AnnouncedVIPs(), HasAddress: isLocalAddress,
		RouteMap: f.RouteMap, Neighbors: f.NeighborAddresses(), Self: o.config.Node, Timeout: o.Timeout}), nil
}

func newKernelRouteEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	r := route.Options{Owner: o.config.Cluster + "/" + o.Name, Addresses: o.config.RoutedVIPs(o.Endpoint),
		NextHops: map[cluster.NodeName][]route.NextHop{}}
	for _, n := range o.config.Nodes {
		if n.Role != cluster.DataRole {
			continue
		}
		for _, w := range o.config.RoutePathsTo(n, o.Route) {
			r.NextHops[n.Name] = append(r.NextHops[n.Name], route.NextHop{Gateway: w.Gateway, Metric: w.Metric, Weight: w.Weight})
		}
	}
	return route.Open(o.Name, r)
}

package record

import (
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// SiteVIPs tells a name which nodes it reaches through the VIP of their site. With the zero value,
// the name points to the nodes' own addresses.
type SiteVIPs struct {
	// ByNode has the VIP that the name points to while a node is the primary.
	ByNode map[cluster.NodeName]netip.Addr
	// Self is the node that manages the name, which it does only while it is the primary.
	Self cluster.NodeName
}

// publishedTarget returns target with the address that the name must point to.
func (s SiteVIPs) publishedTarget(target endpoint.Target) endpoint.Target {
	if vip, ok := s.ByNode[target.Node]; ok {
		target.Addresses = []netip.Addr{vip}
	}
	return target
}

// nodeBehind returns the node that clients reach at a site VIP. In the local site, that is this
// node. In another site, only the node that last wrote the name is known.
func (s SiteVIPs) nodeBehind(address netip.Addr, lastWriter cluster.NodeName) (cluster.NodeName, bool) {
	for _, n := range []cluster.NodeName{s.Self, lastWriter} {
		if s.ByNode[n] == address {
			return n, true
		}
	}
	return "", false
}

// interchangeableNodes returns the nodes that share the target's site VIP, if the previous primary
// was one of them. A primary that takes over from another site gets none: that site may have an
// update in flight, which only a newer epoch in the TXT record rejects.
func (s SiteVIPs) interchangeableNodes(target endpoint.Target) (nodes []cluster.NodeName) {
	for n, vip := range s.ByNode {
		if vip == s.ByNode[target.Node] {
			nodes = append(nodes, n)
		}
	}
	if !slices.Contains(nodes, target.Previous) {
		return nil
	}
	return nodes
}

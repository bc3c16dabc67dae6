package record

import (
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// SiteVIPs describes which nodes a DNS name reaches through the VIP of their site. With the zero
// value, the DNS name points to each node's own address.
type SiteVIPs struct {
	// ByNode maps a node to the VIP that the DNS name points to while that node is the primary.
	ByNode map[cluster.NodeName]netip.Addr
	// Self is the local node. It manages the DNS name only while it is the primary.
	Self cluster.NodeName
}

// withPublishedAddress returns target with the address to publish in DNS: the site VIP of the
// target's node, if the node has one.
func (s SiteVIPs) withPublishedAddress(target endpoint.Target) endpoint.Target {
	if vip, ok := s.ByNode[target.Node]; ok {
		target.Addresses = []netip.Addr{vip}
	}
	return target
}

// nodeReachedAtVIP returns the node that clients reach at a site VIP. For the VIP of the local
// site, it returns the local node. For the VIP of another site, it returns lastWriter, the node
// that last wrote the DNS records, if that node uses this VIP.
func (s SiteVIPs) nodeReachedAtVIP(address netip.Addr, lastWriter cluster.NodeName) (cluster.NodeName, bool) {
	for _, n := range []cluster.NodeName{s.Self, lastWriter} {
		if s.ByNode[n] == address {
			return n, true
		}
	}
	return "", false
}

// nodesSharingSiteVIP returns the nodes that share the target's site VIP. An existing epoch TXT
// record of one of these nodes need not be rewritten.
//
// It returns nil unless the previous primary was one of these nodes. After a failover from another
// site, a DNS update from that site may still be in flight, and only a newer epoch in the TXT
// record makes that update fail.
func (s SiteVIPs) nodesSharingSiteVIP(target endpoint.Target) (nodes []cluster.NodeName) {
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

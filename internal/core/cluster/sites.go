package cluster

import "slices"

// IsAtPrimarySite reports whether n is at the primary's site. It is always false unless
// RequiresRemoteAck is true. Nodes without a configured site together form one site.
func (s Settings) IsAtPrimarySite(primary, n NodeName) bool {
	return s.RequiresRemoteAck() && s.siteOf(n) == s.siteOf(primary)
}

// RequiresRemoteAck reports whether commits need an acknowledgement from another site. That needs
// lossless mode, AcrossSites, and data nodes at more than one site.
func (s Settings) RequiresRemoteAck() bool {
	if s.Durability != Lossless || !s.AcrossSites {
		return false
	}
	data := s.NonCascadingDataNodes()
	return slices.ContainsFunc(data, func(n NodeName) bool { return s.siteOf(n) != s.siteOf(data[0]) })
}

func (s Settings) siteOf(n NodeName) string {
	node, _ := s.Node(n)
	return node.Site
}

// SelectAckSet chooses the replicas that should acknowledge the primary's commits, among those that
// are able to. A server counts acknowledgements from any replica. So if a commit needs k
// acknowledgements, the set has at most k-1 replicas from the primary's site, which ensures that
// every confirmed commit has reached another site. If no replica at another site is able, all able
// replicas are returned, because a commit on two servers of one site is safer than on one.
func (s Settings) SelectAckSet(primary NodeName, able []NodeName) []NodeName {
	near := func(n NodeName) bool { return s.IsAtPrimarySite(primary, n) }
	if !slices.ContainsFunc(able, func(n NodeName) bool { return !near(n) }) {
		return able
	}
	room := s.Acks - 1
	return slices.DeleteFunc(slices.Clone(able), func(n NodeName) bool {
		if !near(n) {
			return false
		}
		room--
		return room < 0
	})
}

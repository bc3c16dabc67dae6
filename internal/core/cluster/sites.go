package cluster

import "slices"

// IsAtPrimarySite reports whether n is at the primary's site. It is always false unless
// RequiresRemoteAck is true. Nodes without a configured site together form one site.
func (s Settings) IsAtPrimarySite(primary, n NodeName) bool {
	return s.RequiresRemoteAck() && s.AreAtSameSite(primary, n)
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

// IsStrictAcrossSites reports whether commits wait for another site without a time limit
// (durability.across_sites: strict).
func (s Settings) IsStrictAcrossSites() bool { return s.StrictAcrossSites && s.RequiresRemoteAck() }

// IsAckRestrictedBySite reports whether n may never acknowledge in place of a replica at another site.
func (s Settings) IsAckRestrictedBySite(primary, n NodeName) bool {
	return s.IsStrictAcrossSites() && s.AreAtSameSite(primary, n)
}

// WaitsOnEmptyAckSet reports whether commits wait while no replica acknowledges.
func (s Settings) WaitsOnEmptyAckSet() bool {
	return s.OnEmptyAckSet == EmptyAckSetWait || s.IsStrictAcrossSites()
}

// DescribeWaitSetting names the setting that makes WaitsOnEmptyAckSet true, and the one that lets
// commits continue.
func (s Settings) DescribeWaitSetting() (current, relaxed string) {
	if s.IsStrictAcrossSites() {
		return "durability.across_sites: strict", "durability.across_sites to true"
	}
	return "durability.alone: wait", "durability.alone to continue"
}

// AreAtSameSite reports whether two nodes are at the same site.
func (s Settings) AreAtSameSite(a, b NodeName) bool { return s.siteOf(a) == s.siteOf(b) }

// IsAtMajoritySite reports whether the site of n is a majority of the nodes by itself, although
// another site has a data node on which the cluster could be recovered.
func (s Settings) IsAtMajoritySite(n NodeName) bool {
	site := s.siteOf(n)
	return s.countNodesAt(site) >= s.Majority() &&
		slices.ContainsFunc(s.Nodes, func(o Node) bool { return o.Role == DataRole && o.Site != site })
}

func (s Settings) countNodesAt(site string) (count int) {
	for _, n := range s.Nodes {
		if n.Site == site {
			count++
		}
	}
	return count
}

func (s Settings) siteOf(n NodeName) string {
	node, _ := s.Node(n)
	return node.Site
}

// SelectAckSet chooses the replicas that should acknowledge the primary's commits, among those that
// are able to. A server counts acknowledgements from any replica. So if a commit needs k
// acknowledgements, the set has at most k-1 replicas from the primary's site, which ensures that
// every confirmed commit has reached another site. If no replica at another site is able, all able
// replicas are returned, because a commit on two servers of one site is safer than on one. That
// exception does not apply with IsStrictAcrossSites.
func (s Settings) SelectAckSet(primary NodeName, able []NodeName) []NodeName {
	near := func(n NodeName) bool { return s.IsAtPrimarySite(primary, n) }
	if !s.IsStrictAcrossSites() && !slices.ContainsFunc(able, func(n NodeName) bool { return !near(n) }) {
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

// ForbiddenAckMembers returns the members at the primary's site that must leave the ack set, because
// IsStrictAcrossSites does not allow them. Such members exist only after the setting has changed.
func (s Settings) ForbiddenAckMembers(q AckQuorum) []NodeName {
	if !s.IsStrictAcrossSites() {
		return nil
	}
	allowed := s.SelectAckSet(q.Primary, q.Members)
	return slices.DeleteFunc(slices.Clone(q.Members), func(m NodeName) bool { return slices.Contains(allowed, m) })
}

// MustKeepLastAckMembers reports whether the ack set must not become empty, because commits wait for
// whichever of its members returns first.
func (s Settings) MustKeepLastAckMembers(q AckQuorum) bool {
	forbidden := len(s.ForbiddenAckMembers(q))
	return s.WaitsOnEmptyAckSet() && (forbidden == 0 || forbidden < len(q.Members))
}

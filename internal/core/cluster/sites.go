package cluster

import "slices"

// IsAtPrimarySite reports whether n is at the primary's site. It always returns false if commits
// need no acknowledgement from another site (see RequiresRemoteAck). All nodes without a configured
// site count as one site.
func (s Settings) IsAtPrimarySite(primary, n NodeName) bool {
	return s.RequiresRemoteAck() && s.AreAtSameSite(primary, n)
}

// RequiresRemoteAck reports whether commits need an acknowledgement from another site. That is the
// case if the mode is lossless, AcrossSites is set, and the data nodes are at more than one site.
// Cascading replicas do not count.
func (s Settings) RequiresRemoteAck() bool {
	if s.Durability != Lossless || !s.AcrossSites {
		return false
	}
	data := s.NonCascadingDataNodes()
	return slices.ContainsFunc(data, func(n NodeName) bool { return s.siteOf(n) != s.siteOf(data[0]) })
}

// IsStrictAcrossSites reports whether commits wait without a time limit for an acknowledgement from
// another site (durability.across_sites: strict).
func (s Settings) IsStrictAcrossSites() bool { return s.StrictAcrossSites && s.RequiresRemoteAck() }

// IsLocalReplicaInStrictMode reports whether n is at the primary's site while
// durability.across_sites is strict. In that mode, n may never acknowledge commits in place of a
// replica at another site.
func (s Settings) IsLocalReplicaInStrictMode(primary, n NodeName) bool {
	return s.IsStrictAcrossSites() && s.AreAtSameSite(primary, n)
}

// WaitsOnEmptyAckSet reports whether commits on the primary block while no replica is available to
// acknowledge them.
func (s Settings) WaitsOnEmptyAckSet() bool {
	return s.OnEmptyAckSet == EmptyAckSetWait || s.IsStrictAcrossSites()
}

// DescribeSettingThatBlocksCommits returns two phrases for messages. current names the setting that
// makes commits wait while no replica acknowledges them (see WaitsOnEmptyAckSet). relaxed names the
// change that would let commits continue.
func (s Settings) DescribeSettingThatBlocksCommits() (current, relaxed string) {
	if s.IsStrictAcrossSites() {
		return "durability.across_sites: strict", "durability.across_sites to true"
	}
	return "durability.alone: wait", "durability.alone to continue"
}

// AreAtSameSite reports whether two nodes are at the same site.
func (s Settings) AreAtSameSite(a, b NodeName) bool { return s.siteOf(a) == s.siteOf(b) }

// IsAtMajoritySite reports whether the site of n alone has a majority of the nodes. It returns
// false if no other site has a data node, because the cluster then cannot be recovered at another
// site.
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

// SelectAckSet chooses, from the eligible replicas, those that should acknowledge the primary's
// commits.
//
// A server counts acknowledgements from any replica, regardless of its site. So if a commit needs k
// acknowledgements, the result has at most k-1 replicas from the primary's site. Every confirmed
// commit has then reached another site.
//
// If no eligible replica is at another site, all eligible replicas are returned, because a commit
// on two servers of one site is safer than on one server. That exception does not apply if
// IsStrictAcrossSites is true.
func (s Settings) SelectAckSet(primary NodeName, eligible []NodeName) []NodeName {
	near := func(n NodeName) bool { return s.IsAtPrimarySite(primary, n) }
	if !s.IsStrictAcrossSites() && !slices.ContainsFunc(eligible, func(n NodeName) bool { return !near(n) }) {
		return eligible
	}
	room := s.Acks - 1
	return slices.DeleteFunc(slices.Clone(eligible), func(n NodeName) bool {
		if !near(n) {
			return false
		}
		room--
		return room < 0
	})
}

// LocalAckMembersForbiddenByStrictMode returns the ack set members at the primary's site that must
// leave the ack set, because durability.across_sites: strict does not allow them. Such members
// exist only after that setting has changed.
func (s Settings) LocalAckMembersForbiddenByStrictMode(q AckQuorum) []NodeName {
	if !s.IsStrictAcrossSites() {
		return nil
	}
	allowed := s.SelectAckSet(q.Primary, q.Members)
	return slices.DeleteFunc(slices.Clone(q.Members), func(m NodeName) bool { return slices.Contains(allowed, m) })
}

// MustKeepLastAckMembers reports whether the last members must stay in the ack set even if they
// stop acknowledging commits. Commits then wait until any one of these members returns.
func (s Settings) MustKeepLastAckMembers(q AckQuorum) bool {
	forbidden := len(s.LocalAckMembersForbiddenByStrictMode(q))
	return s.WaitsOnEmptyAckSet() && (forbidden == 0 || forbidden < len(q.Members))
}

// DataNodesWithoutSite returns the data nodes that have no site although another data node has one.
// They count as a site of their own, but may really be at any site.
func (s Settings) DataNodesWithoutSite() (names []NodeName) {
	if !slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Role == DataRole && n.Site != "" }) {
		return nil
	}
	return slices.DeleteFunc(s.DataNodes(), func(n NodeName) bool { return s.siteOf(n) != "" })
}

package cluster

import "slices"

// NeedsOperatorToPromote reports whether n may replace oldPrimary only when an operator requests n
// by name. That is the case if n is at a site in ManualSites and oldPrimary is at another site. If
// there is no old primary, a node at such a site needs an operator too, unless all nodes that can
// be promoted are at sites in ManualSites.
func (s Settings) NeedsOperatorToPromote(n, oldPrimary NodeName) bool {
	if !slices.Contains(s.ManualSites, s.siteOf(n)) {
		return false
	}
	if _, known := s.Node(oldPrimary); known {
		return s.siteOf(oldPrimary) != s.siteOf(n)
	}
	return slices.ContainsFunc(s.Nodes, func(o Node) bool {
		return o.Role == DataRole && !o.NeverPromote && !slices.Contains(s.ManualSites, o.Site)
	})
}

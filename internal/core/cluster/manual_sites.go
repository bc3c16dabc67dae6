package cluster

import "slices"

// NeedsOperatorToPromote reports whether n may replace oldPrimary only if an operator names it. That
// is the case if n is at a manual site and oldPrimary is at another site. If all nodes that can be
// promoted are at manual sites, the first primary needs no operator.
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

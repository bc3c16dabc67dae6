package config

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// validateManualSites checks automation.manual_sites. A misspelled site is an error, because Baton
// would otherwise fail over to the site that the operator wanted to exclude.
func (l *loader) validateManualSites() {
	c := l.cfg
	known := slices.Clone(c.Sites)
	for _, n := range c.Nodes {
		if n.Site != "" && !slices.Contains(known, n.Site) {
			known = append(known, n.Site)
		}
	}
	for i, site := range c.Automation.ManualSites {
		if slices.Contains(known, site) {
			continue
		}
		remedy := "remove it, or assign the nodes to sites with nodes[].site"
		if len(known) > 0 {
			remedy = "use " + joinWithOr(known)
		}
		l.reportError(listEntryPath("automation.manual_sites", i, ""), fmt.Sprintf("there is no site %q", site), remedy)
	}
}

// validateCascadingReplicas validates nodes[].follows, which makes a node replicate from another
// replica.
func (l *loader) validateCascadingReplicas() {
	c := l.cfg
	for i, n := range c.Nodes {
		if n.Follows == "" {
			continue
		}
		path := listEntryPath("nodes", i, "follows")
		if n.Role != cluster.DataRole {
			l.reportError(path, "a witness has no database server", "remove this key, or set role: data")
			continue
		}
		if !n.Never {
			l.reportError(path, "a cascading replica cannot be promoted", "add never: true to this node, or remove follows")
		}
		switch source, _ := c.NodeByName(n.Follows); {
		case source.Name == n.Name:
			l.reportError(path, "a node cannot follow itself", "name another data node")
		case source.Role != cluster.DataRole:
			l.reportError(path, fmt.Sprintf("%q is not a data node", n.Follows), "use "+joinWithOr(c.dataNodeNames()))
		case source.Follows != "":
			l.reportError(path, fmt.Sprintf("%s is a cascading replica itself", source.Name), "name a node without follows")
		}
	}
	if direct := c.ProtocolSettings().NonCascadingDataNodes(); len(direct) == 1 && len(c.dataNodeNames()) > 1 && c.Durability.Mode == cluster.Lossless {
		l.reportError("nodes", fmt.Sprintf("all data nodes except %s are cascading replicas, so none can acknowledge commits", direct[0]),
			"remove follows from one of them")
	}
}

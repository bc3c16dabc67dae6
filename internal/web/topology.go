package web

import (
	"cmp"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// topologyRow is one row of the topology graph: a site, or the whole cluster if it has only one
// site. From left to right it has the clients' routes, the primary and the witnesses, and the
// replicas.
type topologyRow struct {
	Site     api.SiteStatus
	IsSite   bool
	Routes   []routeView
	Centre   []*nodeView
	Replicas []*nodeView
}

// Lanes returns the rows of the topology graph, beginning with the primary's site.
func (c *clusterView) Lanes() []topologyRow {
	if len(c.Nodes) == 0 {
		return nil
	}
	root := c.centerNode()
	lanes := make([]topologyRow, max(1, len(c.Sites)))
	for i, site := range c.Sites {
		lanes[i] = topologyRow{Site: site, IsSite: true}
		if slices.Contains(site.Nodes, root) {
			lanes = slices.Insert(slices.Delete(lanes, i, i+1), 0, topologyRow{Site: site, IsSite: true})
		}
	}
	laneOf := func(site string) *topologyRow {
		return &lanes[max(0, slices.IndexFunc(lanes, func(l topologyRow) bool { return l.Site.Name == site }))]
	}
	for _, status := range c.Nodes {
		switch l, n := laneOf(status.Site), c.findNode(status.Name); {
		case n.Name == root:
			l.Centre = slices.Insert(l.Centre, 0, n)
		case n.Role == cluster.WitnessRole:
			l.Centre = append(l.Centre, n)
		default:
			l.Replicas = append(l.Replicas, n)
		}
	}
	for _, r := range c.Routes {
		l := &lanes[0]
		if r.Site != "" {
			l = laneOf(r.Site)
		}
		l.Routes = append(l.Routes, routeView{r, r.Target != "" && r.Target == root && l == &lanes[0]})
	}
	return lanes
}

// centerNode returns the node in the middle of the topology graph: the primary, or the previous
// primary during an election.
func (c *clusterView) centerNode() cluster.NodeName {
	if !c.HasRecord && c.ObservePlan != nil {
		return c.ObservePlan.Primary
	}
	return cmp.Or(c.Primary, c.Previous)
}

// routeView is a VIP, proxy or DNS name in the topology graph.
type routeView struct {
	api.ClientRoute
	// HasEdge is true if the graph draws a line from the route to its target node. Otherwise it
	// shows only the target's name, because a line would cross the node cards.
	HasEdge bool
}

// IsWrong reports whether the route does not lead to the node that it should.
func (r routeView) IsWrong() bool { return r.State == api.RouteWrong }

// IsUnknown reports whether the route's target could not be verified.
func (r routeView) IsUnknown() bool { return r.State == api.RouteUnknown }

// Tone returns the color class of the route in the topology graph.
func (r routeView) Tone() string {
	switch {
	case r.IsWrong():
		return "bad"
	case r.IsUnknown() || r.Target == "":
		return ""
	}
	return "info"
}

// Icon returns the name of the route's icon, which is also the code of its label.
func (r routeView) Icon() string {
	if r.Kind == api.RouteOther {
		return "info"
	}
	return string(r.Kind)
}

// Product returns the endpoint type, such as haproxy, or "" if the type is the same as the route's
// kind.
func (r routeView) Product() string {
	if string(r.Type) == r.Icon() {
		return ""
	}
	return string(r.Type)
}

// nodeView is the template data for a node: its card and replication line in the topology graph,
// and its detail page.
type nodeView struct {
	api.NodeStatus
	cluster *clusterView
}

func (c *clusterView) findNode(name cluster.NodeName) *nodeView {
	if i := slices.IndexFunc(c.Nodes, func(n api.NodeStatus) bool { return n.Name == name }); i >= 0 {
		return &nodeView{c.Nodes[i], c}
	}
	return nil
}

// IsPrimary reports whether the cluster record names the node as the primary, even if it is down.
func (n *nodeView) IsPrimary() bool { return n.Name == n.cluster.Primary }

// IsDatabase reports whether the node runs a database server.
func (n *nodeView) IsDatabase() bool { return n.Role == cluster.DataRole && !n.cluster.Service }

// IsCurrent reports whether the node's values are current, and not only the last known ones.
func (n *nodeView) IsCurrent() bool {
	return n.RuntimeRole != api.RoleUnreachable && n.State != api.NodeUnreachable && n.State != api.NodeUnknown
}

// RoleCode returns the node's role according to the cluster record.
func (n *nodeView) RoleCode() string {
	switch {
	case n.Role == cluster.WitnessRole:
		return "witness"
	case n.IsPrimary():
		return n.cluster.RoleName(api.RolePrimary)
	}
	return n.cluster.RoleName(api.RoleReplica)
}

// RoleLabel returns the role code for the node's badge. Unlike RoleCode, it also returns temporary
// roles, such as candidate.
func (n *nodeView) RoleLabel() string {
	switch {
	case n.RuntimeRole == api.RolePromoting, n.RuntimeRole == api.RoleCandidate, n.RuntimeRole == api.RoleHeld:
		return string(n.RuntimeRole)
	case n.Name == n.cluster.centerNode() && !n.cluster.HasRecord:
		return n.cluster.RoleName(api.RolePrimary)
	case n.Name == n.cluster.centerNode() && !n.IsPrimary():
		return "previous"
	}
	return n.RoleCode()
}

// HostPort returns the address of the node's server, or of its host if it has no database.
func (n *nodeView) HostPort() string {
	if n.Address == "" || n.Port == 0 || !n.IsDatabase() {
		return n.Address
	}
	return net.JoinHostPort(n.Address, strconv.Itoa(n.Port))
}

// ProductName returns the product name of the node's database server, such as MariaDB or MySQL.
func (n *nodeView) ProductName() string {
	return cmp.Or(map[string]string{"mariadb": "MariaDB", "mysql": "MySQL"}[n.Flavor], n.Flavor)
}

// ShortVersion returns the product and its version without the build suffix.
func (n *nodeView) ShortVersion() string {
	version, _, _ := strings.Cut(n.ServerVersion, "-")
	return strings.TrimSpace(n.ProductName() + " " + version)
}

// HasUnusualServerState reports whether the server is not up, is a read-only primary, or is a
// writable replica.
func (n *nodeView) HasUnusualServerState() bool {
	return n.Server != cluster.ServerUp || n.ReadOnly == (n.Name == n.cluster.centerNode())
}

// FollowsPrimary reports whether the node replicates from the primary, or from the previous primary
// during an election.
func (n *nodeView) FollowsPrimary() bool { return n.Source == string(n.cluster.centerNode()) }

// LineStyle returns the style of the node's replication line in the topology graph: solid, dashed
// or dotted.
func (n *nodeView) LineStyle() string {
	switch {
	case n.Replication != api.Replicating && n.Replication != api.ReplicationLagging:
		return "dotted"
	case n.SemiSync:
		return "solid"
	}
	return "dashed"
}

// Maintenance returns the node's maintenance entry, or nil.
func (n *nodeView) Maintenance() *cluster.Maintenance {
	return cluster.Record{Maintenance: n.cluster.Maintenance}.MaintenanceOf(n.Name)
}

// MayOperate reports whether the user is offered operations.
func (n *nodeView) MayOperate() bool { return n.cluster.mayOperate() }

// HasActions reports whether the page shows action buttons for the node. The primary has none
// unless it is in maintenance, because a switchover must precede its maintenance.
func (n *nodeView) HasActions() bool {
	return n.MayOperate() && (!n.IsPrimary() || n.Maintenance() != nil)
}

// CanSwitchOver reports whether the user is offered a switchover to the node.
func (n *nodeView) CanSwitchOver() bool {
	c := n.cluster
	if !n.MayOperate() || !n.IsCurrent() || n.State == api.NodeFailed || c.Health.ReachablePrimary() == "" || c.Preview == nil {
		return false
	}
	plan := c.Preview.Switchover
	return plan.Candidate == n.Name || slices.ContainsFunc(plan.Rejected, func(r api.RejectedCandidate) bool { return r.Node == n.Name && r.Eligible })
}

// CanRejoin reports whether the user is offered a rejoin of the node.
func (n *nodeView) CanRejoin() bool {
	return n.IsDatabase() && (n.RuntimeRole == api.RoleHeld || n.RuntimeRole == api.RoleStandalone || n.NeedsReclone())
}

// NeedsReclone reports whether the node's applier has stopped with an error. Of Baton's operations,
// only a reclone repairs that.
func (n *nodeView) NeedsReclone() bool {
	return n.RuntimeRole == api.RoleReplica && n.Replication == api.ReplicationBroken && n.ApplierStopped && n.cluster.Health.ReachablePrimary() != ""
}

var serverUUID = regexp.MustCompile(`([0-9a-f]{8})(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// ShortGTIDs returns the node's position with abbreviated server UUIDs.
func (n *nodeView) ShortGTIDs() string {
	return strings.ReplaceAll(serverUUID.ReplaceAllString(n.GTIDs, "$1…"), ",", ", ")
}

// IsCaughtUp reports whether the node replicates and has all that the primary has reported. Its card
// then shows no position: the nodes report at different times, so it could seem ahead of the primary.
func (n *nodeView) IsCaughtUp() bool {
	return n.IsCurrent() && n.Replication == api.Replicating && n.Errant == "" && n.Behind != nil && *n.Behind == 0 &&
		n.cluster.Health.ReachablePrimary() != ""
}

package node

import "github.com/baton-db/baton/internal/core/cluster"

// updateAdoptionConditions sets the conditions about a server that `baton setup` would refuse, or
// whose GTID position is unverified.
func (n *Node) updateAdoptionConditions(srv cluster.ServerFact) {
	n.Conditions.Set(cluster.ServerFilesDiffer, n.Isolation.DescribeFiles())
	if srv.State != cluster.ServerUp {
		return // a failover needs the last known state
	}
	n.Conditions.setIf(cluster.GTIDsDisabled, srv.GTIDsDisabled, "gtid_mode is not ON")
	why := n.Cache.Record.DescribeUnverifiedPosition(n.Self, srv)
	n.Conditions.setIf(cluster.PositionUnverified, why != "" && !srv.IsVerifyingPosition(), "%s. To repair: baton rejoin %s", why, n.Self)
}

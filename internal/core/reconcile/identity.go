package reconcile

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// yieldsServerID reports that this replica is to take another server_id, because a node that
// keeps its own has the same: the primary, or the replica whose name sorts first. A replica skips
// events with its own server_id, and a source disconnects a replica when another has its id.
func yieldsServerID(in Input) bool {
	r, srv := in.Record, in.Own.Server
	if r.Phase == cluster.PhaseHandoff || r.MaintenanceOf(in.Self) != nil || !srv.ReadOnly ||
		srv.ID == 0 || srv.ID == in.Settings.SpareServerID(in.Self) {
		return false
	}
	return slices.ContainsFunc(in.Settings.DataNodes(), func(n cluster.NodeName) bool {
		return n != in.Self && in.Peers[n].Server.ID == srv.ID && (n == r.Primary || n < in.Self)
	})
}

// alignsPosition reports that the primary is to drop the replica position that it kept from
// before a reset. The operator has started the repair, and no repaired replica could reach it.
func alignsPosition(in Input) bool {
	r := in.Record
	return r.Reset != nil && r.Rejoin != nil && r.Rejoin.By != "" && !in.Own.Server.StrayPosition.IsZero()
}

package reconcile

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// mustChangeServerID reports whether this replica must change its server_id because another node
// has the same one and keeps it. The primary always keeps its ID. Among replicas, the one whose
// name sorts first keeps it.
//
// Duplicate IDs break replication: a replica skips events with its own server_id, and a source
// disconnects a replica when another one has the same ID.
func mustChangeServerID(in Input) bool {
	r, srv := in.Record, in.LocalFact.Server
	if r.Phase == cluster.PhaseHandoff || r.MaintenanceOf(in.Self) != nil || !srv.ReadOnly ||
		srv.ID == 0 || srv.ID == in.Settings.FallbackServerID(in.Self) {
		return false
	}
	return slices.ContainsFunc(in.Settings.DataNodes(), func(n cluster.NodeName) bool {
		return n != in.Self && in.Peers[n].Server.ID == srv.ID && (n == r.Primary || n < in.Self)
	})
}

// mustAlignGTIDSlavePos reports whether the primary must drop a gtid_slave_pos that remains from
// before a reset of its GTID history. It must do so once the operator has started to repair the
// replicas, because no repaired replica could reach that position.
func mustAlignGTIDSlavePos(in Input) bool {
	r := in.Record
	return r.Reset != nil && r.Rejoin != nil && r.Rejoin.By != "" && !in.LocalFact.Server.StrayPosition.IsZero()
}

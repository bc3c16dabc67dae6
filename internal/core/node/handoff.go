package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// switchoverStartPosition holds the primary's GTID position, as read by the first status query
// after a switchover started.
type switchoverStartPosition struct {
	epoch            cluster.Epoch // the epoch of the switchover; 0 if none is in progress
	readCountAtStart uint64        // the number of status queries when the switchover started
	captured         bool
	position         gtid.Set
}

func (h switchoverStartPosition) update(n *Node) switchoverStartPosition {
	r := n.Cache.Record
	if r.Phase != cluster.PhaseHandoff || r.Primary != n.Self {
		return switchoverStartPosition{}
	}
	if h.epoch != r.Epoch {
		h = switchoverStartPosition{epoch: r.Epoch, readCountAtStart: n.Server.ReadCount}
	}
	if !h.captured && n.Server.ReadCount > h.readCountAtStart {
		h.captured, h.position = true, n.Server.Executed
	}
	return h
}

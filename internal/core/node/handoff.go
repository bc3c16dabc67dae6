package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// handoffStart captures the primary's position from the first reading after a handoff started.
type handoffStart struct {
	epoch            cluster.Epoch // 0 if no handoff is in progress
	readCountAtStart uint64        // the server's ReadCount when the handoff started
	captured         bool
	position         gtid.Set
}

func (h handoffStart) update(n *Node) handoffStart {
	r := n.Cache.Record
	if r.Phase != cluster.PhaseHandoff || r.Primary != n.Self {
		return handoffStart{}
	}
	if h.epoch != r.Epoch {
		h = handoffStart{epoch: r.Epoch, readCountAtStart: n.Server.ReadCount}
	}
	if !h.captured && n.Server.ReadCount > h.readCountAtStart {
		h.captured, h.position = true, n.Server.Executed
	}
	return h
}

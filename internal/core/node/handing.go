package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// handing is what a primary had when it had begun to hand its role over.
type handing struct {
	epoch cluster.Epoch // 0: it hands nothing over
	since uint64        // the reading of the server that was known then
	read  bool
	has   gtid.Set
}

func (h handing) look(n *Node) handing {
	r := n.Board.Record
	if r.Phase != cluster.PhaseHandoff || r.Primary != n.Self {
		return handing{}
	}
	if h.epoch != r.Epoch {
		h = handing{epoch: r.Epoch, since: n.Server.ReadCount}
	}
	if !h.read && n.Server.ReadCount > h.since {
		h.read, h.has = true, n.Server.Executed
	}
	return h
}

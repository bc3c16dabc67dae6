package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// reconnectNotice is how long a replica must have been next in line before it interrupts
// its channel. The other replicas see its fact in that time, and it sees theirs.
const reconnectNotice = time.Second

// hasReconnectTurn reports whether this replica may interrupt its channel for a repair.
// Replicas take turns so that the primary keeps receiving acknowledgements.
func (n *Node) hasReconnectTurn(own cluster.Fact, now cluster.Instant) bool {
	next := reconcile.WantsReconnect(n.Board.Record, own)
	stale := max(3*n.Settings.HeartbeatInterval, n.Settings.AckLeaveTimeout)
	for _, seen := range n.Board.Facts {
		next = next && (now.Sub(seen.At) > stale || !reconcile.ReconnectsFirst(n.Board.Record, n.Self, seen.Value))
	}
	if !next {
		n.nextToReconnect = 0
	} else if n.nextToReconnect == 0 {
		n.nextToReconnect = now
	}
	return next && now.Sub(n.nextToReconnect) >= reconnectNotice
}

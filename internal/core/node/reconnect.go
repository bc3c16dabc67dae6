package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// reconnectNotice is how long a replica must be next in line before it interrupts its channel. In
// that time, it and the other replicas see each other's facts.
const reconnectNotice = time.Second

// hasReconnectTurn reports whether this replica may interrupt its channel for a repair.
// Replicas take turns so that the primary keeps receiving acknowledgements.
func (n *Node) hasReconnectTurn(own cluster.Fact, now cluster.Instant) bool {
	next := reconcile.WantsReconnect(n.Cache.Record, own)
	stale := max(3*n.Settings.HeartbeatInterval, n.Settings.AckLeaveTimeout)
	for _, seen := range n.Cache.Facts {
		next = next && (now.Sub(seen.At) > stale || !reconcile.ReconnectsFirst(n.Cache.Record, n.Self, seen.Value))
	}
	if !next {
		n.nextToReconnect = 0
	} else if n.nextToReconnect == 0 {
		n.nextToReconnect = now
	}
	return next && now.Sub(n.nextToReconnect) >= reconnectNotice
}

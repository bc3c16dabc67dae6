package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// reconnectTurnDelay is how long a replica waits after its turn to reconnect begins, before it
// interrupts its replication channel. The delay lets the replicas see each other's published state.
const reconnectTurnDelay = time.Second

// isTurnToReconnect reports whether this replica may interrupt its replication channel to update the
// connection settings. Replicas take turns so that the primary keeps receiving acknowledgements.
func (n *Node) isTurnToReconnect(own cluster.Fact, now cluster.Instant) bool {
	next := reconcile.ChannelNeedsReconnect(n.Cache.Record, own)
	stale := max(3*n.Settings.HeartbeatInterval, n.Settings.AckLeaveTimeout)
	for _, seen := range n.Cache.Facts {
		next = next && (now.Sub(seen.At) > stale || !reconcile.MustWaitForPeerToReconnect(n.Cache.Record, n.Self, seen.Value))
	}
	if !next {
		n.reconnectTurnSince = 0
	} else if n.reconnectTurnSince == 0 {
		n.reconnectTurnSince = now
	}
	return next && now.Sub(n.reconnectTurnSince) >= reconnectTurnDelay
}

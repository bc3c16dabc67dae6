package node

import (
	"maps"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// FailoverForecastInput returns a copy of w for the failover readiness check and for dry runs. The
// copy has extra data that real decisions do not use: this node's unpublished state, an earlier
// GTID position of the primary, and the nodes that report having no contact with the store.
func (n *Node) FailoverForecastInput(w decide.World, own cluster.Fact, now cluster.Instant) decide.World {
	w.Facts, w.Views = maps.Clone(w.Facts), maps.Clone(w.Views)
	if seen, published := w.Facts[n.Self]; published && own.Node != "" {
		seen.Value = own
		w.Facts[n.Self] = seen
	}

	// A reported GTID position, of the primary or of a replica, can be as old as one heartbeat
	// interval plus one poll interval.
	w.PrimaryPositions.Recently, _ = n.PrimaryHistory.PositionAt(now.Add(-n.Settings.MaxPositionAge()))

	for from, beat := range n.links.heartbeats {
		if beat.StoreUnavailable && from != n.Self && beat.Agent == w.Facts[from].Value.Agent && slices.Contains(own.Links, from) {
			w.NodesWithoutStore = append(w.NodesWithoutStore, from)
		}
	}
	return w
}

package node

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// roundTripWindow is the number of recent heartbeats from which a round trip is determined.
const roundTripWindow = 10

// roundTrips measures the round trips to the nodes in other sites.
type roundTrips struct {
	samples map[cluster.NodeName][]time.Duration
	// published is replaced and never modified, because published facts refer to it.
	published map[cluster.NodeName]time.Duration
}

// RecordRoundTrip records how long a node took to answer a heartbeat. The round trip is the shortest
// recent time, because longer ones include waiting for a CPU or a connection. A change of up to a
// tenth or one millisecond is not published, because each change is a write to the store.
func (n *Node) RecordRoundTrip(to cluster.NodeName, took time.Duration) {
	self, _ := n.Settings.Node(n.Self)
	if peer, known := n.Settings.Node(to); !known || peer.Site == self.Site {
		return
	}
	r := &n.links.roundTrips
	if r.samples == nil {
		r.samples = map[cluster.NodeName][]time.Duration{}
	}
	recent := append(r.samples[to], took)
	r.samples[to] = recent[max(0, len(recent)-roundTripWindow):]
	shortest := slices.Min(r.samples[to])
	if before, known := r.published[to]; known && (shortest-before).Abs() <= max(before/10, time.Millisecond) {
		return
	}
	next := map[cluster.NodeName]time.Duration{}
	maps.Copy(next, r.published)
	next[to] = shortest
	r.published = next
}

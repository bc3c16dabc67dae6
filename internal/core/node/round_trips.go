package node

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// roundTripWindow is the number of recent heartbeats from which the round-trip time to a node is
// computed.
const roundTripWindow = 10

// roundTripTracker measures the network round-trip times to the nodes in other sites.
type roundTripTracker struct {
	samples map[cluster.NodeName][]time.Duration
	// published holds the round-trip times that this node reports. The map is replaced instead of
	// modified, because node states that were already published refer to it.
	published map[cluster.NodeName]time.Duration
}

// RecordRoundTrip records how long a node took to answer a heartbeat. The shortest recent time
// counts as the round-trip time, because longer times include waiting for a CPU or a connection. A
// change of at most 10 % or at most one millisecond is not published, because each published change
// is a write to the store.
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

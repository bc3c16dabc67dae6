package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// RecordStoreContact records when the store last sent valid data, which could be decoded and was
// not rolled back. sinceContact is the time since the store's last response.
func (n *Node) RecordStoreContact(in reconcile.Input, w decide.World, sinceContact time.Duration) {
	if in.Rev != 0 && w.DecodeError == "" && w.StoreRollback == "" { // unreadable or rolled-back data does not count
		n.StoreContactAt = in.Now.Add(-sinceContact)
	}
}

// latestFactOf returns the latest published state of a node, and when this node received it.
func (n *Node) latestFactOf(of cluster.NodeName, in reconcile.Input) (f cluster.Fact, at cluster.Instant, ok bool) {
	if of == in.Self {
		return in.LocalFact, in.Now, true
	}
	seen, ok := n.Cache.Facts[of]
	return seen.Value, seen.At, ok
}

// DNSTarget returns the node that the primary's DNS name should resolve to. That is the serving
// primary or, during a failover or switchover, the previous one until the new one serves. Clients
// retry a refused connection, whereas they cache a name without an address.
func (n *Node) DNSTarget(in reconcile.Input) cluster.NodeName {
	r := in.Record
	switch r.Phase {
	case cluster.PhaseSteady, cluster.PhaseHandoff:
		return r.Primary
	case cluster.PhasePromoting:
		if f, _, ok := n.latestFactOf(r.Primary, in); ok && f.ServingEpoch >= r.Epoch {
			return r.Primary
		}
	}
	return r.Previous
}

// maxMissedHeartbeatsForReads is the number of heartbeat intervals that a node may miss, while the
// store responds, before reads are no longer routed to it.
const maxMissedHeartbeatsForReads = 4

// CanServeReads reports whether reads may be routed to a node, and returns its lag. A replica that
// receives nothing qualifies while its lag is within maxLag, because no replica receives anything
// when the primary fails.
func (n *Node) CanServeReads(of cluster.NodeName, in reconcile.Input, maxLag time.Duration) (behind time.Duration, ok bool) {
	f, at, ok := n.latestFactOf(of, in)
	if !ok || n.StoreContactAt.Sub(at) > maxMissedHeartbeatsForReads*n.Settings.HeartbeatInterval ||
		reconcile.WhyNotReadable(of, f, reconcile.GateMode(f.Gate), in) != "" {
		return 0, false
	}
	// This node knows the primary's GTID position only up to its last contact with the store, so it
	// measures the lag at that time at the latest.
	behind, known := n.LagForReadRouting(of, f.Server.Executed, min(at, n.StoreContactAt))
	return behind, known && behind <= maxLag
}

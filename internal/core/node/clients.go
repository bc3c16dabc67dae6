package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// RecordStoreContact records when the store last sent valid data. Data is valid if it can be
// decoded and the store has not gone back to an older epoch. sinceContact is the time since the
// store's last response.
func (n *Node) RecordStoreContact(in reconcile.Input, w decide.World, sinceContact time.Duration) {
	if in.Rev != 0 && w.DecodeError == "" && w.StoreRollback == "" { // unreadable or rolled-back data does not count
		n.StoreContactAt = in.Now.Add(-sinceContact)
	}
}

// latestFactOf returns the latest published state of a node, and when this node received it.
func (n *Node) latestFactOf(name cluster.NodeName, in reconcile.Input) (f cluster.Fact, receivedAt cluster.Instant, ok bool) {
	if name == in.Self {
		return in.LocalFact, in.Now, true
	}
	seen, ok := n.Cache.Facts[name]
	return seen.Value, seen.At, ok
}

// DNSTarget returns the node that the primary's DNS name should resolve to. That is the serving
// primary. During a failover or switchover, it is the previous primary until the new one serves.
// The name keeps an address because clients retry a refused connection, but cache a DNS answer
// without an address.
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

// maxMissedHeartbeatsForReads is how many heartbeats a node may miss before reads are no longer
// routed to it. Only time in which the store responds is counted.
const maxMissedHeartbeatsForReads = 4

// CanServeReads reports whether reads may be routed to a node, and returns its replication lag. A
// replica that currently receives no transactions still qualifies while its lag is within maxLag.
// Otherwise a failure of the primary would disqualify all replicas.
func (n *Node) CanServeReads(name cluster.NodeName, in reconcile.Input, maxLag time.Duration) (lag time.Duration, ok bool) {
	f, at, ok := n.latestFactOf(name, in)
	if !ok || n.StoreContactAt.Sub(at) > maxMissedHeartbeatsForReads*n.Settings.HeartbeatInterval ||
		reconcile.WhyCannotServeReads(name, f, reconcile.GateMode(f.Gate), in) != "" {
		return 0, false
	}
	// This node knows the primary's GTID position only up to its last contact with the store. So it
	// does not measure the lag for any time after that contact.
	lag, known := n.LagForReadRouting(name, f.Server.Executed, min(at, n.StoreContactAt))
	return lag, known && lag <= maxLag
}

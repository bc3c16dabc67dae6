package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// HeardStore notes when the store was heard last with something that can be believed. It
// has said nothing since silent.
func (n *Node) HeardStore(in reconcile.Input, w decide.World, silent time.Duration) {
	if in.Rev != 0 && w.DecodeError == "" && w.StoreRollback == "" { // what cannot be believed is no news
		n.Heard = in.Now.Add(-silent)
	}
}

// saidBy is what a node last said of itself, and when this node heard it.
func (n *Node) saidBy(of cluster.NodeName, in reconcile.Input) (f cluster.Fact, at cluster.Instant, ok bool) {
	if of == in.Self {
		return in.Own, in.Now, true
	}
	seen, ok := n.Board.Facts[of]
	return seen.Value, seen.At, ok
}

// LedByName is where the primary's name leads: to the node that serves, and during a
// switch to the one before until the next one does. A connection that is refused is
// tried again; a name without an address is not found, and that is remembered.
func (n *Node) LedByName(in reconcile.Input) cluster.NodeName {
	r := in.Record
	switch r.Phase {
	case cluster.PhaseSteady, cluster.PhaseHandoff:
		return r.Primary
	case cluster.PhasePromoting:
		if f, _, ok := n.saidBy(r.Primary, in); ok && f.ServingEpoch >= r.Epoch {
			return r.Primary
		}
	}
	return r.Previous
}

// quietFor is for how many beats a node may have said nothing, while others were
// heard, before readers are not led to it any more.
const quietFor = 4

// Readable reports whether clients that read may be led to a node, and how far it is
// behind. One that receives nothing may while it is not too far behind: when the primary
// dies, no replica receives anything.
func (n *Node) Readable(of cluster.NodeName, in reconcile.Input, maxLag time.Duration) (behind time.Duration, ok bool) {
	f, at, ok := n.saidBy(of, in)
	if !ok || n.Heard.Sub(at) > quietFor*n.Settings.HeartbeatInterval ||
		reconcile.NotReadable(of, f, reconcile.GateMode(f.Gate), in) != "" {
		return 0, false
	}
	// Where the primary is was heard from the store, too.
	behind, known := n.ReadLag(of, f.Server.Executed, min(at, n.Heard))
	return behind, known && behind <= maxLag
}

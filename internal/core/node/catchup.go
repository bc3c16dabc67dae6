package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// trackCatchUp starts the catch-up that a requested switchover waits for, and completes the input
// of reconcile with it.
func (n *Node) trackCatchUp(w decide.World, in *reconcile.Input) {
	awaited, ok := decide.PendingCatchUp(w, in.Now)
	if ok && awaited != n.CatchUp {
		n.CatchUp, n.Progress = awaited, ""
	}
	n.catchingUp = ok
	in.CatchUp, in.CatchingUp = n.CatchUp, ok
}

// finishCatchUp records the result of a CatchUp step, unless another one is awaited by now.
func (n *Node) finishCatchUp(s reconcile.Step, refusal string) {
	if c := &n.CatchUp; c.Request == s.Asked && c.Candidate == s.Node {
		c.Done, c.Refusal = true, refusal
	}
}

// catchUpProgress returns nil for a catch-up that is done at once, which saves a write to the store.
func (n *Node) catchUpProgress() *cluster.CatchUpProgress {
	if !n.catchingUp || n.Progress == "" {
		return nil
	}
	return &cluster.CatchUpProgress{Request: n.CatchUp.Request, Detail: n.Progress}
}

// MaySlowWriters reports whether a switchover that may delay commits on this node is under way.
// Whenever it is false, the agent restores the server's own commit delay.
func (n *Node) MaySlowWriters(storeSilent bool) bool {
	c, r := n.CatchUp, n.Board.Record
	if !c.SlowWriters || c.Refusal != "" || r.Primary != n.Self || n.Leaving || storeSilent {
		return false
	}
	if r.Phase == cluster.PhaseHandoff {
		return r.Request == c.Request
	}
	q, pending := n.Board.Requests[c.Request]
	return r.Phase == cluster.PhaseSteady && pending && q.Value.Refused == ""
}

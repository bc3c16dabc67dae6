package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// trackSwitchoverCatchUp checks whether a requested switchover is waiting for its candidate to
// catch up, and records the answer in the input for package reconcile.
func (n *Node) trackSwitchoverCatchUp(w decide.World, in *reconcile.Input) {
	awaited, ok := decide.FindSwitchoverAwaitingCatchUp(w, in.Now)
	if ok && awaited != n.CatchUp {
		n.CatchUp, n.Progress = awaited, ""
	}
	in.CatchUp, in.CatchingUp = n.CatchUp, ok
}

// recordCatchUpResult records whether the candidate of a switchover has caught up. It ignores the
// result if a different switchover is pending by now.
func (n *Node) recordCatchUpResult(step reconcile.Step, refusal string) {
	if c := &n.CatchUp; c.Request == step.RequestID && c.Candidate == step.Node {
		c.Done, c.Refusal = true, refusal
	}
}

// switchoverCatchUpProgress returns the progress of a switchover candidate that is catching up with
// the primary. It returns nil if the candidate catches up immediately, which saves a write to the
// store.
//
// The progress stays published until the request has ended. Without it, the other nodes would
// refuse the request by their lag estimate, in place of the result that the primary has measured.
func (n *Node) switchoverCatchUpProgress() *cluster.CatchUpProgress {
	if !n.isCatchUpRequestPending() || n.Cache.Record.Phase != cluster.PhaseSteady || n.Progress == "" {
		return nil
	}
	detail := n.Progress
	if n.CatchUp.Done && n.CatchUp.Refusal == "" {
		detail = string(n.CatchUp.Candidate) + " has caught up"
	}
	return &cluster.CatchUpProgress{Request: n.CatchUp.Request, Detail: detail}
}

// isCatchUpRequestPending reports whether the request of the latest catch-up is still in the store
// and has not been refused.
func (n *Node) isCatchUpRequestPending() bool {
	q, isStored := n.Cache.Requests[n.CatchUp.Request]
	return isStored && q.Value.Refused == ""
}

// MayDelayCommits reports whether a switchover is in progress that is allowed to slow down commits
// on this primary (--slow-writers). Whenever the result is false, the agent restores the server's
// original group commit delay.
func (n *Node) MayDelayCommits(storeUnavailable bool) bool {
	return reconcile.MayDelayCommits(reconcile.CommitDelayInput{Self: n.Self, Record: n.Cache.Record, CatchUp: n.CatchUp,
		IsRequestPending: n.isCatchUpRequestPending(), ShuttingDown: n.ShuttingDown, StoreUnavailable: storeUnavailable})
}

package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// lostDiscardedBacklog reports that m became primary after the epoch of q, and has since lost part of
// what it was elected with in a crash. A member that replicates from m may have discarded its own
// copy (reconcile.canDiscard), so the members' promises no longer show every acknowledged write.
func (w World) lostDiscardedBacklog(q cluster.AckQuorum, m cluster.NodeName) bool {
	own := w.fact(m).Promise
	restarted := own != nil && slices.ContainsFunc(w.Record.Quorums, func(later cluster.AckQuorum) bool {
		return later.Epoch > q.Epoch && later.Primary == m && later.PrimaryRestarted(own.Incarnation)
	})
	repointed := slices.ContainsFunc(q.Members, func(n cluster.NodeName) bool { return w.fact(n).Server.Replica.Source == m })
	if !restarted || !repointed {
		return false
	}
	var held gtid.Set
	for _, n := range w.promised() {
		held = held.Union(w.fact(n).Promise.Transactions())
	}
	return !held.Contains(w.Record.Required)
}

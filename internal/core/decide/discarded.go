package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// lostDiscardedBacklog reports whether node m became primary after the epoch of q, and then crashed
// and lost some of the transactions with which it was elected. An ack set member that replicates
// from m may have discarded its own copy (see reconcile.canDiscardRelayLog), so the members'
// election promises no longer cover every acknowledged write.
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
	for _, n := range w.nodesWithPromise() {
		held = held.Union(w.fact(n).Promise.Transactions())
	}
	return !held.Contains(w.Record.Required)
}

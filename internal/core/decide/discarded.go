package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// mayHaveLostDiscardedRelayLog reports whether node m became primary after the epoch of q, and then
// lost required transactions in a crash. The replicas of m may have discarded the same transactions
// from their relay logs (see reconcile.canDiscardRelayLog). Even together, the voting members of q
// may then lack some acknowledged writes.
func (w World) mayHaveLostDiscardedRelayLog(q cluster.AckQuorum, m cluster.NodeName) bool {
	own := w.fact(m).Promise
	restarted := own != nil && slices.ContainsFunc(w.Record.Quorums, func(later cluster.AckQuorum) bool {
		return later.Epoch > q.Epoch && later.Primary == m && later.HasPrimaryRestarted(own.Incarnation)
	})
	repointed := slices.ContainsFunc(q.Members, func(n cluster.NodeName) bool { return w.fact(n).Server.Replica.Source == m })
	if !restarted || !repointed {
		return false
	}
	var held gtid.Set
	for _, n := range w.nodesThatVoted() {
		held = held.Union(w.fact(n).Promise.Transactions())
	}
	return !held.Contains(w.Record.Required)
}

package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxCascadeLead limits when a cascading replica switches back to its configured source: the
// replica may be at most this many transactions ahead of that source. The replica receives nothing
// until the source has applied those transactions.
const maxCascadeLead = 1000

// ChooseCascadingSource returns the replica from which this node should replicate, or "" if this node
// should replicate from the primary. A cascading replica falls back to the primary whenever its
// configured source cannot pass on the primary's transactions.
func ChooseCascadingSource(w World, now cluster.Instant) cluster.NodeName {
	self, _ := w.Settings.Node(w.Self)
	source, own := self.Follows, w.fact(w.Self).Server
	if source == "" || source == w.Record.Primary || w.mustReplicateFromPrimary(w.Self) {
		return ""
	}
	connected := own.Replica.Source == source
	if w.StoreUnavailable && connected {
		return source // the states of the other nodes are outdated, so keep the current source
	}
	theirs := w.fact(source).Server
	switch {
	case !w.isHealthyReplica(source, now), !theirs.BinLog, !theirs.LogUpdates, len(theirs.Filters) > 0,
		w.Record.MaintenanceOf(source) != nil, w.isRejoining(source):
		return ""
	case connected && own.Replica.Purged, !connected && !own.PurgedGTIDsNeededFrom(theirs).IsZero():
		return ""
	case !connected && own.Executed.Union(own.Replica.Received).CountMissingFrom(theirs.Executed) > maxCascadeLead:
		return ""
	}
	return source
}

// mustReplicateFromPrimary reports whether the cascading replica n must temporarily replicate from
// the primary. That is the case if n is still in the ack set or joining it, needs a first copy of
// the data, or must get back lost transactions that originated on it.
func (w World) mustReplicateFromPrimary(n cluster.NodeName) bool {
	return w.Record.Joining == n || slices.Contains(w.Record.CurrentAckQuorum().Members, n) ||
		w.fact(n).Server.Empty || w.hasLostOwnTransactions(n)
}

// mustLeaveAckSetAsCascadingReplica reports whether ack set member m must leave the set because it is
// configured as a cascading replica. The result is false while m still needs semi-sync to get back
// its own lost transactions (see mustRefetchOwnLostTransactions).
func (w World) mustLeaveAckSetAsCascadingReplica(m cluster.NodeName) bool {
	return w.Settings.IsCascading(m) && !w.hasLostOwnTransactions(m)
}

func (w World) hasLostOwnTransactions(n cluster.NodeName) bool {
	return !w.fact(n).Server.LostOwnTransactions(w.Record.Required.Union(w.fact(w.Record.Primary).Server.Transactions())).IsZero()
}

// cascadingReplicasOf returns the cascading replicas whose configured source is n.
func (w World) cascadingReplicasOf(n cluster.NodeName) (names []cluster.NodeName) {
	for _, o := range w.Settings.Nodes {
		if o.Follows == n {
			names = append(names, o.Name)
		}
	}
	return names
}

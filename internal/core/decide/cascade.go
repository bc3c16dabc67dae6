package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxCascadeLead is the maximum number of transactions by which a cascading replica may be ahead of
// the node that it follows when it returns to that node. The replica receives nothing until that
// node has applied them.
const maxCascadeLead = 1000

// CascadeSource returns the replica from which this node should replicate, or "" if it should
// replicate from the primary. A cascading replica falls back to the primary whenever the node that
// it follows cannot pass on the primary's transactions.
func CascadeSource(w World, now cluster.Instant) cluster.NodeName {
	self, _ := w.Settings.Node(w.Self)
	source, own := self.Follows, w.fact(w.Self).Server
	if source == "" || source == w.Record.Primary || w.needsDirectReplication(w.Self) {
		return ""
	}
	connected := own.Replica.Source == source
	if w.StoreUnavailable && connected {
		return source // the states of the other nodes are outdated, so change nothing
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

// needsDirectReplication reports whether the cascading replica n must replicate from the primary
// for now: it is still in the ack set, needs a first copy of the data, or must recover its own lost
// transactions.
func (w World) needsDirectReplication(n cluster.NodeName) bool {
	return w.Record.Joining == n || slices.Contains(w.Record.CurrentAckQuorum().Members, n) ||
		w.fact(n).Server.Empty || w.lacksOwnTransactions(n)
}

// mustLeaveAckSetToCascade reports whether ack set member m is configured as a cascading replica
// and no longer needs to acknowledge (see mustRecoverOwnTransactions).
func (w World) mustLeaveAckSetToCascade(m cluster.NodeName) bool {
	return w.Settings.IsCascading(m) && !w.lacksOwnTransactions(m)
}

func (w World) lacksOwnTransactions(n cluster.NodeName) bool {
	return !w.fact(n).Server.MissingOwnTransactions(w.Record.Required.Union(w.fact(w.Record.Primary).Server.Transactions())).IsZero()
}

// followersOf returns the cascading replicas that follow n.
func (w World) followersOf(n cluster.NodeName) (names []cluster.NodeName) {
	for _, o := range w.Settings.Nodes {
		if o.Follows == n {
			names = append(names, o.Name)
		}
	}
	return names
}

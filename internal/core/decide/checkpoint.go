package decide

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// GTIDCheckpoint is a GTID position that the primary read after the last change of the ack set or of
// its semi-sync settings, or after the last restart of any server. Later commits were acknowledged
// under the current rules, so a replica that has the checkpoint lacks nothing from before the
// change.
//
// The position that the primary publishes is unsuitable for this. It may be older than the change,
// and under load it advances before a replica can report that it has reached it.
type GTIDCheckpoint struct {
	AwaitsRead bool // the primary's position has not been read since the change
	Position   gtid.Set
}

// hasReachedCheckpoint reports whether node n has applied or received all transactions up to the primary's
// checkpoint position.
func (w World) hasReachedCheckpoint(n cluster.NodeName) bool {
	return !w.Checkpoint.AwaitsRead && w.fact(n).Server.Transactions().Contains(w.positionOrLocalGTIDExecuted(w.Checkpoint.Position))
}

// countUnreceivedTransactions counts the transactions that the primary had, and n had not received,
// when n was last observed.
func (w World) countUnreceivedTransactions(n cluster.NodeName) uint64 {
	return w.positionOrLocalGTIDExecuted(w.Lags[n].PrimaryPosition).CountMissingFrom(w.fact(n).Server.Transactions())
}

func (w World) positionOrLocalGTIDExecuted(position gtid.Set) gtid.Set {
	if position.IsZero() {
		return w.fact(w.Self).Server.Executed
	}
	return position
}

package decide

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// GTIDCheckpoint is a GTID position that the primary read after the most recent of these events: a
// change of the ack set, a change of the primary's semi-sync settings, or a restart of any server.
// Commits after the checkpoint were acknowledged under the current rules. A replica that has
// reached the checkpoint has every transaction from before the event.
//
// The GTID position that the primary publishes cannot serve as a checkpoint. That position may be
// older than the event. Also, under load it advances before a replica can report that it has
// reached the position.
type GTIDCheckpoint struct {
	AwaitsRead bool // the primary's GTID position has not been read since the latest change or restart
	Position   gtid.Set
}

// hasReachedCheckpoint reports whether node n has applied or received all transactions up to the primary's
// checkpoint position.
func (w World) hasReachedCheckpoint(n cluster.NodeName) bool {
	return !w.Checkpoint.AwaitsRead && w.fact(n).Server.Transactions().Contains(w.positionOrOwnExecutedGTIDs(w.Checkpoint.Position))
}

// countUnreceivedTransactions returns how many of the primary's transactions n had not received
// when n was last observed.
func (w World) countUnreceivedTransactions(n cluster.NodeName) uint64 {
	return w.positionOrOwnExecutedGTIDs(w.Lags[n].PrimaryPosition).CountMissingFrom(w.fact(n).Server.Transactions())
}

func (w World) positionOrOwnExecutedGTIDs(position gtid.Set) gtid.Set {
	if position.IsZero() {
		return w.fact(w.Self).Server.Executed
	}
	return position
}

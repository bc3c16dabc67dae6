package decide

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Checkpoint is a position that the primary read after the last change of the ack set, of its
// semi-sync settings, or of any server's start. Later commits were acknowledged under the present
// rules, so a replica that holds the checkpoint lacks nothing from before the change.
//
// The position in the primary's fact cannot serve for this. It may be older than the change, and
// under load it moves on before a replica can report that it holds it.
type Checkpoint struct {
	Pending  bool // the server has not been read since the change
	Position gtid.Set
}

// holdsCheckpoint reports whether n has applied or received the primary's checkpoint.
func (w World) holdsCheckpoint(n cluster.NodeName) bool {
	return !w.Checkpoint.Pending && w.fact(n).Server.Transactions().Contains(w.orOwnPosition(w.Checkpoint.Position))
}

// unreceived counts the transactions that the primary had when n was last read, and n had not received.
func (w World) unreceived(n cluster.NodeName) uint64 {
	return w.orOwnPosition(w.Lags[n].PrimaryPosition).Ahead(w.fact(n).Server.Transactions())
}

func (w World) orOwnPosition(position gtid.Set) gtid.Set {
	if position.IsZero() {
		return w.fact(w.Self).Server.Executed
	}
	return position
}

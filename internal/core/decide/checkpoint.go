package decide

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Checkpoint is a position that the primary read after the last change of the ack set, of its
// semi-sync settings, or of any server's incarnation. Later commits were acknowledged under the
// current rules, so a replica that has the checkpoint lacks nothing from before the change.
//
// The position in the primary's fact is unsuitable for this. It may be older than the change, and
// under load it advances before a replica can report that it has reached it.
type Checkpoint struct {
	Pending  bool // the server has not been read since the change
	Position gtid.Set
}

// hasCheckpoint reports whether n has applied or received the primary's checkpoint.
func (w World) hasCheckpoint(n cluster.NodeName) bool {
	return !w.Checkpoint.Pending && w.fact(n).Server.Transactions().Contains(w.orOwnPosition(w.Checkpoint.Position))
}

// countUnreceived counts the transactions that the primary had, and n had not received, when n was
// last observed.
func (w World) countUnreceived(n cluster.NodeName) uint64 {
	return w.orOwnPosition(w.Lags[n].PrimaryPosition).CountAhead(w.fact(n).Server.Transactions())
}

func (w World) orOwnPosition(position gtid.Set) gtid.Set {
	if position.IsZero() {
		return w.fact(w.Self).Server.Executed
	}
	return position
}

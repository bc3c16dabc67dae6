package node

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// checkpoint tracks decide.Checkpoint on the primary.
type checkpoint struct {
	decide.Checkpoint
	state string          // everything that determines which servers hold an acknowledged commit
	since cluster.Instant // when state last changed
}

// update discards the checkpoint when the ack set, the semi-sync settings or the start of a
// server have changed, and takes a new one from the first reading that began after that.
func (c checkpoint) update(n *Node, now cluster.Instant) checkpoint {
	r, semi := n.Board.Record, n.Server.SemiSyncSource
	if r.Primary != n.Self {
		return checkpoint{Checkpoint: decide.Checkpoint{Pending: true}}
	}
	state := fmt.Sprint(r.Epoch, r.CurrentAckQuorum().Members, r.Joining, semi.IsEnforced(), semi.Active, semi.WaitCount)
	for _, name := range n.Settings.DataNodes() {
		state += " " + n.Board.Facts[name].Value.Server.Incarnation
	}

	switch {
	case state != c.state:
		return checkpoint{Checkpoint: decide.Checkpoint{Pending: true}, state: state, since: now}
	case c.Pending && n.readAt > c.since:
		c.Checkpoint = decide.Checkpoint{Position: n.Server.Executed}
	}
	return c
}

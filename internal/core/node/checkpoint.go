package node

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// checkpointTracker maintains the checkpoint (decide.GTIDCheckpoint) on the primary. The checkpoint
// is the primary's GTID position, read after the last change of the ack set or the semi-sync
// settings, or the last server restart.
type checkpointTracker struct {
	decide.GTIDCheckpoint
	state string          // a summary of everything that decides which servers have an acknowledged commit
	since cluster.Instant // when the ack set, semi-sync settings or a server process last changed
}

// update discards the checkpoint position when the ack set or the semi-sync settings have changed,
// or a server has restarted. It takes a new checkpoint from the first status query that started
// after the change.
func (c checkpointTracker) update(n *Node, now cluster.Instant) checkpointTracker {
	r, semi := n.Cache.Record, n.Server.SemiSyncSource
	if r.Primary != n.Self {
		return checkpointTracker{GTIDCheckpoint: decide.GTIDCheckpoint{AwaitsRead: true}}
	}
	state := fmt.Sprint(r.Epoch, r.CurrentAckQuorum().Members, r.Joining, semi.IsEnforced(), semi.Active, semi.WaitCount)
	for _, name := range n.Settings.DataNodes() {
		state += " " + n.Cache.Facts[name].Value.Server.Incarnation
	}

	switch {
	case state != c.state:
		return checkpointTracker{GTIDCheckpoint: decide.GTIDCheckpoint{AwaitsRead: true}, state: state, since: now}
	case c.AwaitsRead && n.readAt > c.since:
		c.GTIDCheckpoint = decide.GTIDCheckpoint{Position: n.Server.Executed}
	}
	return c
}

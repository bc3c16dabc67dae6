package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// While clients wait for a new primary, much changes on every host that nobody waits for. Each
// write of it costs all hosts an fsync, and holds up the write that is awaited. So for a moment
// such news only go along with those that are. To the others that looks like a slow store.

// rushLasts is how long news are kept back at most, from the beginning of a phase.
const rushLasts = 75 * time.Millisecond

// rush is until when news are kept back; 0 if they are not.
func (n *Node) rush(now cluster.Instant) cluster.Instant {
	r, end := n.Board.Record, n.Board.PhaseAt.Add(min(rushLasts, n.Settings.PollInterval()))
	waiting := r.Phase == cluster.PhaseElecting ||
		r.Phase == cluster.PhasePromoting && n.Board.Facts[r.Primary].Value.MarkerAckedEpoch != r.Epoch
	// Where nobody acknowledges, what a replica says before its promise may be all that is ever known of it.
	if !waiting || now >= end || r.Phase == cluster.PhaseElecting && len(r.CurrentAckQuorum().Members) == 0 {
		return 0
	}
	return end
}

// awaited is that part of a fact by which a usual switch gets on. An old primary lets its clients go
// once the new one serves and has the addresses, which come a moment later: both go in one write.
func (n *Node) awaited(f cluster.Fact) cluster.Fact {
	if len(f.Addresses) < n.Host.Addresses {
		f.ServingEpoch = 0
	}
	return cluster.Fact{
		Agent: f.Agent, Promise: f.Promise, FencedEpoch: f.FencedEpoch, ClientsReset: f.ClientsReset,
		ServingEpoch: f.ServingEpoch, MarkerAckedEpoch: f.MarkerAckedEpoch, Server: cluster.ServerFact{State: f.Server.State, Incarnation: f.Server.Incarnation},
	}
}

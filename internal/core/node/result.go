package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// Result is what a step found on this host, and what it has done: all that a look
// after it rests on. What is nil or zero, the step says nothing of.
type Result struct {
	Gate      *GateSeen
	Addresses *AddressesSeen

	Promise *cluster.Promise
	Drained *cluster.Position
	// CaughtUp is why the switchover must be refused after its catch-up; empty if it may begin.
	CaughtUp *string
	// CutAt is the position that was read after the nodes in Gate.Cut had been cut off.
	CutAt *gtid.Set

	// Changed is when the server had done as it was told, if it was not read since.
	Changed cluster.Instant

	// Done says that a one-time step has succeeded for its epoch.
	Done         bool
	Fenced       cluster.Epoch
	ClientsReset cluster.Epoch
	Muted        cluster.Epoch
	Marked       cluster.Epoch

	// Unbound is why the addresses could not be bound; empty: they could.
	Unbound *string
	// UnknownEvents are scheduled events of which nobody knows whether they were enabled.
	UnknownEvents *string
	// Stopped says who has stopped the server and wants it to stay so.
	Stopped string
	Rejoin  *RejoinSeen
}

// GateSeen is the gate as the kernel has it.
type GateSeen struct {
	Mode    reconcile.GateMode
	Cut     []cluster.NodeName
	Blocked []cluster.NodeName
}

// AddressesSeen are the cluster's addresses that are bound here, and whether they are muted.
type AddressesSeen struct {
	Bound []string
	Muted bool
}

// RejoinSeen is how far a rejoin has come: over, if Over is there.
type RejoinSeen struct {
	Over      *cluster.RejoinResult
	Rewinding string // a rewind that was begun and is not over
	Undone    bool   // nothing is left of what only this server had
}

// Take takes in what came of a step.
func (n *Node) Take(s reconcile.Step, r Result) {
	if g := r.Gate; g != nil {
		n.SawGate(g.Mode, g.Cut, g.Blocked)
	}
	if a := r.Addresses; a != nil {
		n.SawAddresses(a.Bound, a.Muted)
		if s.Kind == reconcile.VerifyPaths && len(a.Bound) >= n.Host.Addresses && !a.Muted {
			n.Endpoints = s.Epoch
		}
	}
	if r.CutAt != nil && r.Gate != nil {
		n.HasCut(r.Gate.Cut, *r.CutAt)
	}
	if r.Promise != nil {
		n.Promise = r.Promise
	}
	if r.CaughtUp != nil {
		n.finishCatchUp(s, *r.CaughtUp)
	}
	if r.Drained != nil {
		n.Drained = r.Drained
		if n.Host.Gate == reconcile.GateOpenLeased {
			n.Host.Gate = reconcile.GateHeld // so it was left, and it is not read once more
		}
	}

	if r.Changed != 0 {
		n.changed(effect{r.Changed, s})
	}
	if r.Done {
		n.HasDone(s.Kind, s.Epoch)
	}
	if r.Fenced != 0 {
		n.HasFenced(r.Fenced)
	}
	n.ClientsReset = max(n.ClientsReset, r.ClientsReset)
	if r.Muted != 0 {
		n.Muted = r.Muted
	}
	if r.Marked != 0 {
		n.Marked = r.Marked
	}

	if r.Unbound != nil {
		n.Unbound = *r.Unbound
	}
	if r.UnknownEvents != nil {
		n.Conditions.Put(cluster.EventsUnknown, *r.UnknownEvents)
	}
	if r.Stopped != "" {
		n.Host.Stopped = r.Stopped
	}
	if j := r.Rejoin; j != nil {
		n.Rejoining, n.Host.Rewinding = "", j.Rewinding
		if j.Over != nil {
			n.Rejoined = j.Over
		}
		if j.Undone {
			n.Divergence = n.Divergence.Undone() // there may be no primary to compare with
		}
	}
}

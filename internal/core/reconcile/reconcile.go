package reconcile

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Next returns what the host of in.Self has to do now.
func Next(in Input) Plan {
	var plan Plan
	n, ok := in.Settings.Node(in.Self)
	switch {
	case !ok || n.Role != cluster.DataRole:
		return plan // a witness has nothing to do on its host
	case in.Rev == 0:
		noRecord(in, &plan)
	case in.Record.SchemaVersion > cluster.MaxSchemaVersion:
		plan.Waits = "the record was written by a newer version: this host keeps what it holds"
	case in.Record.Primary == in.Self:
		primary(in, &plan)
	default:
		secondary(in, &plan)
	}
	return plan
}

// noRecord: nothing is decided yet. A gate that is there already stays shut for
// a server that is not read-only; where none is, an unmanaged server goes on as
// it is until it is adopted.
func noRecord(in Input, plan *Plan) {
	plan.Waits = "there is no record yet"
	switch in.Host.Gate {
	case "", GateMissing:
		return
	case GateOpenLeased, GateHeld:
		// What is left of the lease of the agent before this one: the kernel
		// ends it, unless the record lets this one renew it first.
		return
	}
	readersGate(in, plan)
}

// readersGate keeps the gate of a server that must not take writes.
func readersGate(in Input, plan *Plan) {
	srv := in.Own.Server
	// While the addresses are here, muted or not, clients that write may still be led
	// here, and read_only does not bind each of them.
	readable := srv.State == cluster.ServerUp && srv.ReadOnly && in.Own.HoldReason == "" && in.Host.Bound == 0

	// A step that an earlier record asked for may make it writable yet, or may
	// have done so since it was read: an agent that stood still comes back to a
	// lease that is over, and to a reading from before. The kernel has shut the
	// gate; it stays so until no such step is on its way.
	settled := in.Own.RecordRev == in.Rev
	switch {
	case readable && !settled:
		plan.Waits = "steps of an earlier record are to end first"
	case readable && in.Host.Gate != GateOpenRead:
		plan.add(LaneGate, Step{Kind: GateReadOnly})
	case !readable && in.Host.Gate != GateClosed:
		plan.add(LaneGate, Step{Kind: GateClose})
	}
}

// Serving is the epoch under which this host serves clients; 0 if it does not.
func Serving(in Input) cluster.Epoch {
	r, srv := in.Record, in.Own.Server
	if r.Primary != in.Self || !in.Lease.IsValid(r.Epoch, in.Now) || in.Host.Gate != GateOpenLeased {
		return 0
	}
	if srv.State != cluster.ServerUp || srv.ReadOnly || fed(in) {
		return 0
	}
	return r.Epoch
}

// follows reports that a server is set up as somebody's replica.
func follows(s cluster.ServerFact) bool { return s.Replica.Source != "" || s.Replica.Foreign != "" }

// fed reports that something may still come in from this server's source. Once its receiver has
// stopped or the path is blocked, it may take writes, although it is still set up as a replica.
func fed(in Input) bool {
	rep := in.Own.Server.Replica
	return rep.Foreign != "" || rep.Source != "" && rep.Started && !slices.Contains(in.Host.Blocked, rep.Source)
}

// CommitsWait reports whether commits on the record's primary must wait for an
// acknowledgement.
func CommitsWait(r cluster.Record, s cluster.Settings) bool {
	if s.Durability != cluster.Lossless {
		return false
	}
	return len(r.CurrentAckQuorum().Members) > 0 || r.Joining != "" || s.OnEmptyAckSet == cluster.EmptyAckSetWait
}

// peer is what is known of a node, this one included.
func (in Input) peer(n cluster.NodeName) cluster.Fact {
	if n == in.Self {
		return in.Own
	}
	return in.Peers[n]
}

// Acknowledges reports whether node's acknowledgement counts, or is about to.
func Acknowledges(r cluster.Record, s cluster.Settings, node cluster.NodeName) bool {
	return s.Durability == cluster.Lossless && (r.Joining == node || slices.Contains(r.CurrentAckQuorum().Members, node))
}

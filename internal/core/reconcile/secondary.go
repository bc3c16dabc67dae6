package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// secondary: the record names another host, or none. First make sure that
// nobody can write here, then take part in the election, then follow.
func secondary(in Input, plan *Plan) {
	if handedOver(in) {
		release(in, plan)
		if !holdsOn(in, plan) {
			readersGate(in, plan)
			letIn(in, plan)
		}
		if !rejoin(in, plan) {
			follow(in, plan)
		}
		return
	}

	if open(in) || in.Own.FencedEpoch < owedFence(in) {
		plan.Waits = "it is being fenced"
		plan.add(LaneGate, Step{Kind: Fence, Epoch: endedEpoch(in), Urgent: true})
		return
	}

	release(in, plan)
	readersGate(in, plan)
	letIn(in, plan)
	if in.Leaving || rejoin(in, plan) {
		return
	}
	switch in.Record.Phase {
	case cluster.PhaseElecting:
		promise(in, plan)
	case cluster.PhaseSteady, cluster.PhasePromoting:
		foresee(in, plan)
		follow(in, plan)
	case cluster.PhaseHandoff:
		handoffSecondary(in, plan)
	}
}

// foresee asks who has the addresses once the primary has been silent for half of its lease:
// if that runs out, the answer is there when the next primary needs it. The question harms
// nobody.
func foresee(in Input, plan *Plan) {
	next := in.Record.Epoch + 1
	if in.Record.Phase != cluster.PhaseSteady || in.Bound == 0 || in.Host.Bound == in.Host.Addresses ||
		in.Host.Done[ProbeAddresses] == next {
		return
	}
	if half := in.Bound.Add(-in.Settings.Lease / 2); in.Now < half {
		plan.wake(half)
		return
	}
	plan.add(LaneAddress, Step{Kind: ProbeAddresses, Epoch: next})
}

// letIn ends what this host cut off as a primary: no client hears of what this server
// commits any more, whoever acknowledges it. Left as it is, the cut would keep the others
// from looking at this server, and from following it once it is primary again.
func letIn(in Input, plan *Plan) {
	if len(in.Host.Cut) > 0 {
		plan.add(LaneGate, Step{Kind: Uncut, Nodes: in.Host.Cut})
	}
}

// endedEpoch is the newest term that this host surely has no part in.
func endedEpoch(in Input) cluster.Epoch {
	switch in.Record.Phase {
	case cluster.PhaseFencing, cluster.PhaseElecting:
		// This epoch's primary is not chosen yet: it may still be this host.
		return in.Record.Epoch - 1
	}
	return in.Record.Epoch
}

// owedFence is the epoch that this host must have reported as fenced: the one
// that it was primary of, while others wait for it.
func owedFence(in Input) cluster.Epoch {
	r := in.Record
	waited := r.Phase == cluster.PhaseFencing || r.Phase == cluster.PhaseElecting
	if waited && r.Previous == in.Self && r.Epoch > 0 {
		return r.Epoch - 1
	}
	return 0
}

// open reports that clients could write here, or that this host still thinks
// it has a lease.
func open(in Input) bool {
	srv := in.Own.Server
	// A fence that waits for a busy server has cut the other nodes off. If the server then hangs,
	// the fence must go on, or they would be let in again.
	hangsBehindCut := srv.State == cluster.ServerHung && len(in.Host.Cut) > 0
	writable := (srv.State == cluster.ServerUp || hangsBehindCut) && !srv.ReadOnly
	leased := in.Lease.IsValid(in.Lease.Epoch, in.Now)
	return writable || leased || in.Host.Gate == GateOpenLeased || in.Host.Gate == GateHeld ||
		in.Host.Bound > 0 && !in.Host.Muted
}

// handedOver reports that this host is the old primary of a planned switch: it
// drained and is read-only, so it may keep its clients until the new one serves.
func handedOver(in Input) bool {
	r, srv := in.Record, in.Own.Server
	return r.Planned && r.Previous == in.Self && srv.State == cluster.ServerUp && srv.ReadOnly &&
		(r.Phase == cluster.PhasePromoting || r.Phase == cluster.PhaseSteady)
}

// holdsOn reports whether the old primary of a planned switch still has its clients
// wait: until the new one serves and the addresses are there. Those whom read_only does
// not bind would write here, and whoever comes would find nobody who takes his writes.
func holdsOn(in Input, plan *Plan) bool {
	giveUp := in.PhaseAt.Add(in.Settings.GracePeriod())
	served := in.Peers[in.Record.Primary].ServingEpoch == in.Record.Epoch && in.Host.Bound == 0
	if in.Host.Gate != GateHeld || served || in.Now >= giveUp {
		return false
	}
	plan.wake(giveUp)
	return true
}

// release moves the addresses away make-before-break: mute, wait until the new
// primary has announced them, then reset the clients and drop the addresses. A
// muted address whose gate refuses is better than none: a client that connects
// meanwhile is refused at once, and loses no second to its SYN retransmission.
func release(in Input, plan *Plan) {
	if in.Host.Bound == 0 {
		if in.Host.Muted {
			plan.add(LaneAddress, Step{Kind: Release})
		}
		return
	}

	giveUp := in.PhaseAt.Add(in.Settings.GracePeriod())
	if !in.Host.Muted && in.Now < giveUp {
		plan.add(LaneAddress, Step{Kind: Mute, Epoch: in.Record.Epoch})
		plan.wake(giveUp)
		return
	}

	p := in.Peers[in.Record.Primary]
	taken := in.Record.Primary != "" && p.ServingEpoch == in.Record.Epoch && len(p.Addresses) >= in.Host.Addresses
	if taken || in.Now >= giveUp {
		plan.add(LaneAddress, Step{Kind: Release})
		return
	}
	plan.wake(giveUp)
}

// promise takes part in the election, once per epoch and life of the server.
func promise(in Input, plan *Plan) {
	probeEarly(in, plan)
	srv := in.Own.Server
	switch p := in.Own.Promise; {
	case srv.State != cluster.ServerUp:
		plan.Waits = fmt.Sprintf("the server is %s: it cannot promise", srv.State)
		startServer(in, plan)
	case in.Now < in.Bound:
		plan.Waits = "the primary of the term before may still hold the lease, by this node's own vote"
		plan.wake(in.Bound)
	case in.Own.HoldReason != "" && !lastResort(in):
		plan.Waits = in.Own.HoldReason
	case p == nil || p.Epoch != in.Record.Epoch || p.Incarnation != srv.Incarnation:
		plan.add(LaneServer, Step{Kind: Promise, Epoch: in.Record.Epoch})
	}
}

// lastResort reports that this diverged server may be elected as it is: a person has
// forced the election, and what it alone has cannot be undone. Whoever is sound comes
// first, and whoever can be undone (decide.undoToElect).
func lastResort(in Input) bool {
	own, j := in.Own, in.Record.RejoinOf(in.Self)
	if hold := in.Record.HistoryHoldReason(in.Self, own.Server); hold != "" {
		return in.Record.Force && own.HoldReason == hold // decide.withinHistory chooses whose promises count
	}
	failed := j != nil && j.Method == cluster.RejoinRewind && j.IsDoneOnHost(own) && own.RejoinResult.Failed != ""
	return in.Record.Force && !own.Errant.IsZero() && in.Host.Unfinished == "" && in.Host.Rewinding == "" &&
		(own.Server.Flavor == "mysql" || own.ErrantReport.UndoObstacle != "" || failed)
}

// probeEarly asks for an owner of the addresses while it is not decided yet who
// gets them: waiting for the answer takes longer than the promotion.
func probeEarly(in Input, plan *Plan) {
	if in.Host.Bound < in.Host.Addresses && in.Host.Done[ProbeAddresses] != in.Record.Epoch {
		plan.add(LaneAddress, Step{Kind: ProbeAddresses, Epoch: in.Record.Epoch})
	}
}

// follow makes this server a replica of the primary.
func follow(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	steadyPause := r.Paused != nil && r.Phase == cluster.PhaseSteady
	switch {
	case steadyPause:
		plan.Waits = "paused: replication is left as it is"
		return
	case srv.State != cluster.ServerUp:
		startServer(in, plan)
		return
	case srv.SemiSyncSource.Enabled:
		plan.add(LaneServer, Step{Kind: SemiSource, On: false})
		return
	case in.Own.HoldReason != "":
		plan.Waits = in.Own.HoldReason
		if srv.Replica.Receiver && !stays(in) {
			plan.add(LaneServer, Step{Kind: StopReplication})
		}
		return
	}

	if c, taken := srv.OutsideDefaultChannel(); taken {
		plan.Waits = fmt.Sprintf("replicating from %s would overwrite %s", r.Primary, c)
		return
	}
	if yieldsServerID(in) {
		plan.add(LaneServer, Step{Kind: SetServerID})
		return
	}
	if r.NeedsInitialCopy(in.Self, srv) {
		plan.Waits = fmt.Sprintf("its server is empty: it gets a copy of the data of %s first", r.Primary)
		return
	}
	if keepsEncryption(in, r.Primary, plan) {
		return
	}
	acknowledge := Acknowledges(r, in.Settings, in.Self)
	p := in.Peers[r.Primary].Server
	lost := srv.MissingOwnTransactions(r.Required.Union(p.Transactions()))
	blocked := slices.Contains(in.Host.Blocked, r.Primary)
	if s, under := runningRefetch(in, acknowledge); under {
		plan.add(LaneServer, s)
		return
	}
	if s, under := reconnecting(in, acknowledge); under && srv.Replica.Source == r.Primary && !blocked {
		plan.add(LaneServer, s)
		return
	}
	if srv.Replica.Source == r.Primary && srv.Replica.Started && !blocked {
		if len(in.Host.Blocked) > 0 {
			// The block stood until the next source was set. It would keep this
			// node from looking at the others, too.
			plan.add(LaneGate, Step{Kind: ReleaseBlocked})
		}

		if srv.Replica.SemiSync && !lost.IsZero() && !srv.Replica.Receiver && !acknowledge && mayNotAcknowledge(in) {
			// It was cut off before it had everything. The primary lets it in again
			// once it says that it does not acknowledge, and then into the ack set.
			plan.add(LaneServer, Step{Kind: StopReplication})
		} else if srv.Replica.SemiSync == acknowledge && (acknowledge || lost.IsZero()) && reconnectDue(in) {
			plan.add(LaneServer, Step{Kind: Reconnect, Epoch: r.Epoch, Node: r.Primary, On: acknowledge})
		} else if srv.Replica.SemiSync && !lost.IsZero() {
			plan.Waits = fmt.Sprintf("it receives %s, which it wrote itself and has lost", lost)
		} else if srv.Replica.SemiSync != acknowledge {
			plan.add(LaneServer, Step{Kind: SemiReplica, On: acknowledge})
		} else if acknowledge {
			ackAgain(in, plan)
		}
		return
	}

	if leftAlone(in) {
		plan.Waits = "somebody works on this node: replication is left as it is"
		return
	}
	if why := r.RecloneReason(srv); why != "" && !blocked {
		plan.Waits = why + ": it needs new data (reclone)"
		return
	}
	switch lacking := heldBeyond(in); {
	case !lacking.IsZero():
		plan.Waits = fmt.Sprintf("%s has not got %s yet", r.Primary, lacking)
		if srv.Replica.Started && r.Phase == cluster.PhaseSteady && !stays(in) {
			// It may get it by way of another replica, and always be ahead of what is known of the primary.
			plan.add(LaneServer, Step{Kind: StopReplication})
		}
	case !acknowledge && r.Required.Union(p.Transactions()).CoversBeyond(p.Executed):
		// Some of it may be this server's own, and lost here: it would skip that.
		plan.Waits = fmt.Sprintf("%s has not applied everything yet: whether some of it was written here, and lost, is not known", r.Primary)
	case srv.Replica.Delay > 0 && !p.Executed.Contains(srv.Replica.Received):
		plan.Waits = fmt.Sprintf("it applies late, and %s has not got %s yet, which it has received", r.Primary,
			srv.Replica.Received.Subtract(p.Executed))
	case !srv.Executed.Contains(srv.Replica.Received) && srv.Replica.Delay == 0:
		if action := relayLogAction(in); action != "" {
			plan.add(LaneServer, Step{Kind: Follow, Epoch: r.Epoch, Node: r.Primary, On: acknowledge, RelayLog: action})
			return
		}
		// Changing the source throws received transactions away. A server that applies more
		// slowly than another replica sends would never be done: it stops receiving first.
		if srv.Replica.Started && r.Phase == cluster.PhaseSteady && !stays(in) {
			plan.add(LaneServer, Step{Kind: StopReplication})
			return
		}
		plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: srv.Replica.Received})

	case !lost.IsZero() && !acknowledge && mayNotAcknowledge(in):
		if srv.Replica.SemiSync && !srv.Replica.Started {
			plan.add(LaneServer, Step{Kind: SemiReplica, On: false})
		}
		plan.Waits = fmt.Sprintf("it wrote %s itself and has lost it; it gets it back once it is in the ack set", lost)

	default:
		plan.add(LaneServer, Step{Kind: Follow, Epoch: r.Epoch, Node: r.Primary, On: acknowledge || !lost.IsZero()})
	}
}

// leftAlone reports that replication stands still here by the hand of somebody
// who works on this node. What this agent itself has stopped for an election (its
// path is blocked then), or what another primary asks for, is none of theirs.
func leftAlone(in Input) bool {
	srv, p := in.Own.Server, in.Own.Promise
	stoppedByUs := len(in.Host.Blocked) > 0 || in.Host.NoCut && p != nil && p.Epoch == in.Record.Epoch
	return in.Record.MaintenanceOf(in.Self) != nil && in.Record.Phase == cluster.PhaseSteady && !stoppedByUs &&
		(srv.Replica.Source == in.Record.Primary || srv.Replica.Source == "")
}

// mayNotAcknowledge reports that an acknowledgement of a node that is not in the
// ack set would count on the primary. It would not where commits wait for
// nobody.
func mayNotAcknowledge(in Input) bool {
	return CommitsWait(in.Record, in.Settings)
}

// heldBeyond is what this server has and the primary is not known to have.
func heldBeyond(in Input) gtid.Set {
	held := in.Own.Server.Transactions()
	if in.Record.Required.Contains(held) {
		return gtid.Set{}
	}
	return held.Subtract(in.Record.Required.Union(in.Peers[in.Record.Primary].Server.Transactions()))
}

// startServer starts a stopped server where the configuration says how, unless
// somebody works on it, or an election could still be decided without it.
func startServer(in Input, plan *Plan) {
	stopped := in.Own.Server.State == cluster.ServerStopped
	if !stopped || !in.Host.Startable || in.Record.Paused != nil || in.Record.MaintenanceOf(in.Self) != nil {
		return
	}
	if in.Host.Stopped != "" {
		plan.Waits = "somebody has stopped the server: " + in.Host.Stopped
		return
	}
	if in.Host.DiskUnfit != "" {
		// It could not do its recovery, and would spoil what that needs.
		plan.Waits = "the server is not started: " + in.Host.DiskUnfit
		return
	}

	if in.Record.Phase != cluster.PhaseSteady {
		at := in.PhaseAt.Add(2 * in.Settings.GracePeriod())
		if gives(in) {
			at = in.PhaseAt.Add(in.Settings.BackFill + 2*in.Settings.GracePeriod())
		}
		if in.Now < at {
			plan.wake(at)
			return
		}
	}

	plan.add(LaneServer, Step{Kind: StartServer})
}

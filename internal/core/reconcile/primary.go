package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// primary: the record names this host. It gets there in the order: hold what
// the election was decided on, receive nothing more, hold the lease, open the
// gate for as long as the lease lasts, take writes, lead the clients here.
func primary(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	switch {
	case in.Leaving:
		plan.Waits = "the agent is being stopped"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case in.Lease.IsLost(r.Epoch, in.Now):
		plan.Waits = "the lease has run out"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerStopped, srv.State == cluster.ServerExiting:
		plan.Waits = "the server is gone"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case otherLife(in):
		plan.Waits = "the server has restarted: its replicas may have what it lost"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerUnknown, srv.State == cluster.ServerStarting:
		plan.Waits = "the server does not answer yet"
		if r.Phase != cluster.PhasePromoting {
			plan.Lease = r.Epoch
		}
		return
	}

	// At once, beside everything else: they must be cut before commits wait.
	if cut := strangers(in); len(cut) > 0 && r.Phase != cluster.PhaseHandoff {
		plan.Cutting = cut
		plan.add(LaneGate, Step{Kind: Cut, Nodes: cut})
	}
	if r.Planned {
		// It holds everything that its election was decided on, and the one before
		// it is read-only: taking the lease beside the preparation saves a round
		// trip. A candidate that may still turn out not to hold it all takes the
		// lease last, so that nobody has to wait for its end.
		plan.Lease = r.Epoch
	}

	if !prepared(in, plan) {
		return
	}
	plan.Lease = r.Epoch
	if r.Phase == cluster.PhaseHandoff {
		handOver(in, plan)
		return
	}
	serve(in, plan)
	keepAckSet(in, plan)
	catchUp(in, plan)
}

// otherLife reports that the server is another one than the one that the term
// began with. A server that was killed may lack what its replicas have received:
// the term ends, and the election counts what all of them have; nothing goes on
// under the numbers of before (skipNumbers). So it does in promoting: what was
// acknowledged there, before the marker was, Required says nothing of.
func otherLife(in Input) bool {
	q, srv := in.Record.CurrentAckQuorum(), in.Own.Server
	return srv.State == cluster.ServerUp && q.Primary == in.Self && srv.Incarnation != "" && q.PrimaryRestarted(srv.Incarnation)
}

// prepared brings a candidate's data up to what its election was decided on and
// cuts it off from its source. It reports whether that is done.
func prepared(in Input, plan *Plan) bool {
	r, srv := in.Record, in.Own.Server
	if r.Phase != cluster.PhasePromoting {
		return true
	}
	srv.Replica.Delay = 0 // who is to be primary waits for nothing
	wait := CommitsWait(r, in.Settings)
	if in.Host.Bound < in.Host.Addresses && !probed(in) {
		// Most often it is under way since the election, and goes on.
		plan.add(LaneAddress, Step{Kind: ProbeAddresses, Epoch: r.Epoch})
	}
	if s, wanted := relayFetch(in); wanted {
		plan.Waits = fmt.Sprintf("it fetches %s from the relay log of %s", r.Required.Subtract(srv.Transactions()), r.Source)
		plan.add(LaneServer, s)
		return false
	}
	switch {
	case !srv.Executed.Contains(r.Required) && !srv.Transactions().Contains(r.Required):
		if r.Source == "" {
			plan.Waits = fmt.Sprintf("it lacks %s, and nobody is named to fetch it from", r.Required.Subtract(srv.Transactions()))
			return false
		}
		if keepsEncryption(in, r.Source, plan) {
			return false
		}
		plan.Waits = fmt.Sprintf("it fetches %s from %s", r.Required.Subtract(srv.Transactions()), r.Source)
		if srv.Replica.Source != r.Source || !srv.Replica.Started || slices.Contains(in.Host.Blocked, r.Source) {
			if !srv.Executed.Contains(srv.Replica.Received) {
				plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: srv.Replica.Received})
				return false
			}
			// It skips what it once wrote and has lost, unless it acknowledges: what
			// Required merely covers may be of that kind. The source's commits wait for
			// nobody now, so acknowledging harms nothing.
			own := !srv.MissingOwnTransactions(r.Required).IsZero() || !r.Required.WithoutCovered().Equal(r.Required)
			plan.add(LaneServer, Step{Kind: Follow, Epoch: r.Epoch, Node: r.Source, On: own})
			return false
		}

		plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: r.Required})
		return false

	case !srv.Executed.Contains(srv.Transactions()):
		plan.Waits = fmt.Sprintf("it applies %s", srv.Transactions().Subtract(srv.Executed))
		// What it alone has may have the numbers of what it has received.
		plan.add(LaneServer, Step{Kind: Apply, Epoch: r.Epoch, Position: srv.Transactions(),
			On: !r.PrimaryOnly.IsZero() && r.ForcedEpoch == r.Epoch})
		backFill(in, plan) // under way, it is what brings more to be applied: it goes on
		return false

	case fills(in):
		plan.Waits = fmt.Sprintf("it fetches what the binary log of %s holds", r.PreviousWriter())
		backFill(in, plan)
		return false
	case fed(in) && (in.Host.NoCut || srv.Replica.Foreign != ""):
		plan.add(LaneServer, Step{Kind: Detach, Epoch: r.Epoch}) // there is no other way
		return false
	case fed(in), follows(srv) && srv.ReadOnly && in.Host.Done[Promote] != r.Epoch,
		srv.SemiSyncSource.Enabled != wait && (wait || srv.ReadOnly):
		// One step over one connection: a server that restarts in between
		// comes back as it was configured, and the step begins again. A part of it hangs
		// behind commits that wait, so one that takes writes is told by serve.
		s := Step{Kind: Promote, Epoch: r.Epoch, On: wait}
		if fed(in) {
			s.Node = srv.Replica.Source
		}
		plan.add(LaneServer, s)
		return false
	}

	return true
}

// probed reports whether it was asked for an owner of the addresses since this election
// began, or since a planned switch did, which takes two epochs.
func probed(in Input) bool {
	done := in.Host.Done[ProbeAddresses]
	return done == in.Record.Epoch || in.Record.Planned && done+1 == in.Record.Epoch
}

// serve opens the prepared primary to clients and leads them to it.
func serve(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	// What a promotion has left, unlike what somebody has set up by hand since.
	forgets := follows(srv) && !fed(in) && (r.Phase == cluster.PhasePromoting || in.Host.Done[Promote] == r.Epoch)
	if follows(srv) && !forgets {
		plan.Waits = "the server was made a replica by hand: it must be detached by hand (RESET REPLICA ALL)"
	}
	want, strange := CommitsWait(r, in.Settings) && !awaited(in), len(strangers(in)) > 0
	if (srv.SemiSyncSource.Enabled != want || srv.SemiSyncSource.WeakSetting != "") && !(want && strange) {
		plan.add(LaneServer, Step{Kind: SemiSource, On: want, Extra: in.Foreign.extra})
	} else if want && srv.SemiSyncSource.Enabled && in.Foreign.adjust {
		plan.add(LaneServer, Step{Kind: SemiSource, On: true, Extra: in.Foreign.extra})
	}
	if !in.Lease.IsValid(r.Epoch, in.Now) {
		plan.Waits = "it takes the lease"
		return
	}
	if in.Host.Gate != GateOpenLeased || in.Host.Unextended {
		// Timed before writable, never the other way round.
		plan.add(LaneGate, Step{Kind: GateLease, Epoch: r.Epoch})
		return
	}

	if srv.ReadOnly && strange {
		plan.Waits = "it cuts off those who might acknowledge and are not in the ack set"
		return
	}
	if srv.ReadOnly && want && !srv.SemiSyncSource.IsEnforced() {
		plan.Waits = "its commits are to wait for acknowledgements first"
		return
	}
	if srv.ReadOnly {
		plan.add(LaneServer, Step{Kind: SetWritable, Epoch: r.Epoch, On: skipNumbers(in)})
		return
	}
	switch {
	case in.Host.Bound < in.Host.Addresses && r.Phase == cluster.PhasePromoting && !probed(in):
		plan.Waits = "it asks whether somebody has the addresses" // a second question would take longer
	case in.Host.Bound < in.Host.Addresses || in.Host.Muted:
		plan.add(LaneAddress, Step{Kind: BindAddresses, Epoch: r.Epoch})
	case in.Own.EndpointsEpoch != r.Epoch:
		plan.add(LaneVerify, Step{Kind: VerifyPaths, Epoch: r.Epoch})
	}

	switch late := in.PhaseAt.Add(in.Settings.GracePeriod()); {
	case forgets:
		// Once the first replica follows: clients wait for that, and both cost the disks.
		if in.Own.MarkerAckedEpoch == r.Epoch || in.Now >= late {
			plan.add(LaneServer, Step{Kind: Detach, Epoch: r.Epoch})
		} else {
			plan.wake(late)
		}
	case len(in.Host.Blocked) > 0 && !follows(srv):
		plan.add(LaneGate, Step{Kind: ReleaseBlocked})
	}
	if in.Own.MarkerAckedEpoch != r.Epoch {
		if srv.SemiSyncSource.Enabled != want || want && !srv.SemiSyncSource.IsEnforced() {
			return // a marker that waits for nobody proves nothing
		}
		plan.add(LaneMarker, Step{Kind: WriteMarker, Epoch: r.Epoch})
	} else if in.Host.Done[CarryEvents] != r.Epoch {
		plan.add(LaneServer, Step{Kind: CarryEvents, Epoch: r.Epoch})
	} else if alignsPosition(in) {
		plan.add(LaneServer, Step{Kind: AlignPosition})
	}
}

// awaited reports that commits need not wait yet: for the one that is to join an empty
// ack set, which has still to connect as one that acknowledges. Until then they would
// stand still for nothing.
func awaited(in Input) bool {
	r := in.Record
	if r.Joining == "" || len(r.CurrentAckQuorum().Members) > 0 || in.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait ||
		in.Own.Server.SemiSyncSource.Enabled {
		return false
	}
	rep := in.Peers[r.Joining].Server.Replica
	return !(rep.SemiSync && rep.Receiver && rep.Source == in.Self)
}

// skipNumbers reports that this server may have lost transactions that another one
// has received. It would give their numbers to others, and that one, when it comes
// back, would be taken for a replica that is merely behind. So before it takes
// writes its numbers go on far beyond those, by a transaction that is the marker of
// its term as well: it is prepared, so whoever has that has all that it began with.
//
// Only a server that has restarted loses what it wrote, and where commits wait for
// acknowledgements it shows: it was primary of a term that this election rests on,
// in another life. Elsewhere, and after an election that a person forced, nobody
// knows.
func skipNumbers(in Input) bool {
	r := in.Record
	if !CommitsWait(r, in.Settings) || r.ForcedEpoch == r.Epoch {
		return true
	}
	return slices.ContainsFunc(r.Quorums, func(q cluster.AckQuorum) bool {
		return q.Primary == in.Self && q.Epoch < r.Epoch && q.PrimaryRestarted(in.Own.Server.Incarnation)
	})
}

// strangers are the nodes whose server might acknowledge here although the record
// does not count on them: neither in the ack set nor about to be, and they have
// not said in this term that they do not acknowledge. Their agent may be dead
// while their server goes on as it was last told. A server counts whoever
// acknowledges, so they are cut off until they say so.
func strangers(in Input) []cluster.NodeName {
	if in.Host.NoCut || !CommitsWait(in.Record, in.Settings) {
		return nil
	}
	var names []cluster.NodeName
	for _, n := range in.Settings.DataNodes() {
		f := in.Peers[n]
		innocent := f.Epoch == in.Record.Epoch && !f.Server.Replica.SemiSync
		// One that is being let in is taken out of AckCut first.
		cut := slices.Contains(in.Host.Cut, n) && slices.Contains(in.Own.CutReplicas, n)
		if n != in.Self && !innocent && !cut && !Acknowledges(in.Record, in.Settings, n) {
			names = append(names, n)
		}
	}
	return names
}

// keepAckSet cuts off members that fell silent or need not acknowledge any more, so that
// they can be taken out of the set, and lets nodes replicate again that have left it.
func keepAckSet(in Input, plan *Plan) {
	r := in.Record
	if in.Settings.Durability != cluster.Lossless || Serving(in) == 0 {
		return
	}
	var cut []cluster.NodeName
	leave := in.AckSilent
	if !in.Host.NoCut {
		leave = append(slices.Clone(leave), in.AckSpare...)
	}
	for _, n := range leave {
		// A cut that another agent made, or that was abandoned half-way, is made
		// again: what counts is the position that is read after it.
		if !slices.Contains(in.Host.Cut, n) || !slices.Contains(in.Own.CutReplicas, n) || in.Own.CutPosition.IsZero() {
			cut = append(cut, n)
		}
	}

	members := r.CurrentAckQuorum().Members
	lastOnes := in.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait && !slices.ContainsFunc(members, func(m cluster.NodeName) bool {
		return !slices.Contains(cut, m) && !slices.Contains(in.Host.Cut, m)
	})
	if lastOnes {
		// The last ones stay: commits wait for them.
		cut = slices.DeleteFunc(cut, func(n cluster.NodeName) bool { return slices.Contains(members, n) })
	}
	if len(cut) > 0 {
		// They would take the gate for a server that is gone, and end a term that is well.
		plan.Cutting = append(slices.Clone(plan.Cutting), cut...)
		if slices.ContainsFunc(cut, func(n cluster.NodeName) bool { return !slices.Contains(in.Warned, n) }) {
			plan.wake(in.Now)
			return
		}
		plan.add(LaneGate, Step{Kind: Cut, Nodes: cut})
		return
	}
	var uncut []cluster.NodeName
	for _, n := range in.Host.Cut {
		if slices.Contains(members, n) {
			if lastOnes && !leaving(in) {
				uncut = append(uncut, n) // commits wait for it, whichever of them comes first
			}
			continue
		}

		if r.Joining == n {
			continue
		}

		// It may come back once it says, under this very record, that its
		// acknowledgements are switched off; or while commits wait for none, for
		// then it may acknowledge to get back what it lost.
		f := in.Peers[n]
		silent := !f.Server.Replica.SemiSync || !CommitsWait(r, in.Settings)
		if f.RecordRev == in.Rev && silent && f.Server.State == cluster.ServerUp {
			uncut = append(uncut, n)
		}
	}

	if len(uncut) > 0 {
		plan.add(LaneGate, Step{Kind: Uncut, Nodes: uncut})
	}
}

// leaving reports that the members that were cut off are about to leave the
// record: decide.removeAck goes by the same rule. Until then their gate stays
// shut, for what they acknowledged after the cut nobody else would be asked for.
func leaving(in Input) bool {
	cut := slices.DeleteFunc(slices.Clone(in.Own.CutReplicas),
		func(n cluster.NodeName) bool { return !slices.Contains(in.Host.Cut, n) })
	if len(cut) == 0 || in.Own.CutPosition.IsZero() {
		return false
	}
	rest, may := in.Record.CurrentAckQuorum().WithoutMembers(cut, in.Own.CutPosition,
		func(n cluster.NodeName) gtid.Set { return in.Peers[n].Server.Transactions() })
	return may && len(rest) > 0
}

// fenceUnlessDone fences a primary that must not go on, once.
func fenceUnlessDone(in Input, plan *Plan, epoch cluster.Epoch) {
	if in.Own.FencedEpoch < epoch || in.Host.Gate == GateOpenLeased {
		plan.add(LaneGate, Step{Kind: Fence, Epoch: epoch, Urgent: true})
	}
}

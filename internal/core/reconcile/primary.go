package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// planPrimary plans the steps of the host that the record names as primary. In order, the host gets
// the required transactions, stops receiving, takes the lease, opens the gate for the duration of
// the lease, enables writes, and routes clients to itself.
func planPrimary(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	switch {
	case in.ShuttingDown:
		plan.WaitReason = "the agent is being stopped"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case in.Lease.IsLost(r.Epoch, in.Now):
		plan.WaitReason = "the lease has expired"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerStopped, srv.State == cluster.ServerExiting:
		plan.WaitReason = "the server is gone"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case serverRestarted(in):
		plan.WaitReason = "the server has restarted and may have lost transactions that its replicas have"
		fenceUnlessDone(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerUnknown, srv.State == cluster.ServerStarting:
		plan.WaitReason = "the server does not respond yet"
		if r.Phase != cluster.PhasePromoting {
			plan.Lease = r.Epoch
		}
		return
	}

	// Cut these nodes off immediately, in parallel with the other steps, before commits start to
	// wait.
	if cut := unexpectedAckers(in); len(cut) > 0 && r.Phase != cluster.PhaseHandoff {
		plan.PendingCuts = cut
		plan.add(LaneGate, Step{StepKind: StepCutReplica, Nodes: cut})
	}
	if r.Planned {
		// After a switchover, the candidate has all required transactions and the old primary is
		// read-only. Taking the lease during the preparation then saves a round trip. A candidate
		// that may still lack transactions takes the lease last, so that no node has to wait for
		// its expiry if the promotion fails.
		plan.Lease = r.Epoch
	}

	if !planPromotion(in, plan) {
		return
	}
	plan.Lease = r.Epoch
	if r.Phase == cluster.PhaseHandoff {
		planPrimaryHandoff(in, plan)
		return
	}
	planServing(in, plan)
	planAckSetCuts(in, plan)
	planCatchUp(in, plan)
}

// serverRestarted reports whether the server has restarted since the epoch started. A killed server
// may lack transactions that its replicas have received. So the epoch ends, an election compares
// all nodes, and the old sequence numbers are not reused (see mustSkipSequenceNumbers). This also
// applies during a promotion, because Record.Required does not cover writes that were acknowledged
// there before the marker.
func serverRestarted(in Input) bool {
	q, srv := in.Record.CurrentAckQuorum(), in.Own.Server
	return srv.State == cluster.ServerUp && q.Primary == in.Self && srv.Incarnation != "" && q.PrimaryRestarted(srv.Incarnation)
}

// planPromotion plans the steps that give a candidate the required transactions and disconnect it
// from its source. It reports whether that work is complete.
func planPromotion(in Input, plan *Plan) bool {
	r, srv := in.Record, in.Own.Server
	if r.Phase != cluster.PhasePromoting {
		return true
	}
	srv.Replica.Delay = 0 // a future primary ignores its replication delay
	wait := CommitsNeedAck(r, in.Settings)
	if in.Host.BoundCount < in.Host.AddressCount && !hasProbedVIPs(in) {
		// Usually the probe has been running since the election, and continues.
		plan.add(LaneAddress, Step{StepKind: StepProbeAddresses, Epoch: r.Epoch})
	}
	if s, wanted := relayFetchStep(in); wanted {
		plan.WaitReason = fmt.Sprintf("it fetches %s from the relay log of %s", r.Required.Subtract(srv.Transactions()), r.Source)
		plan.add(LaneServer, s)
		return false
	}
	switch {
	case !srv.Executed.Contains(r.Required) && !srv.Transactions().Contains(r.Required):
		if r.Source == "" {
			plan.WaitReason = fmt.Sprintf("it lacks %s, and the record names no node to fetch them from", r.Required.Subtract(srv.Transactions()))
			return false
		}
		if preventTLSDowngrade(in, r.Source, plan) {
			return false
		}
		plan.WaitReason = fmt.Sprintf("it fetches %s from %s", r.Required.Subtract(srv.Transactions()), r.Source)
		if srv.Replica.Source != r.Source || !srv.Replica.Started || slices.Contains(in.Host.Blocked, r.Source) {
			if !srv.Executed.Contains(srv.Replica.Received) {
				plan.add(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: srv.Replica.Received})
				return false
			}
			// A replica skips its own lost transactions unless it acknowledges, and a range that
			// Required only covers may contain such transactions. The source's commits do not wait
			// for acknowledgements now, so acknowledging is harmless.
			own := !srv.MissingOwnTransactions(r.Required).IsZero() || !r.Required.WithoutCovered().Equal(r.Required)
			plan.add(LaneServer, Step{StepKind: StepReplicate, Epoch: r.Epoch, Node: r.Source, On: own})
			return false
		}

		plan.add(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: r.Required})
		return false

	case !srv.Executed.Contains(srv.Transactions()):
		plan.WaitReason = fmt.Sprintf("it applies %s", srv.Transactions().Subtract(srv.Executed))
		// Its errant transactions may have the same sequence numbers as the received ones.
		plan.add(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: srv.Transactions(),
			On: !r.PrimaryOnly.IsZero() && r.ForcedEpoch == r.Epoch})
		planBackfill(in, plan) // keep a running backfill, which is the source of these transactions
		return false

	case needsBackfill(in):
		plan.WaitReason = fmt.Sprintf("it fetches the remaining transactions from the binary log of %s", r.PreviousWriter())
		planBackfill(in, plan)
		return false
	case canStillReceive(in) && (in.Host.NoFirewall || srv.Replica.Foreign != ""):
		plan.add(LaneServer, Step{StepKind: StepDetach, Epoch: r.Epoch}) // the source cannot be blocked, so it must be removed
		return false
	case canStillReceive(in), hasSource(srv) && srv.ReadOnly && in.Host.Done[StepPromote] != r.Epoch,
		srv.SemiSyncSource.Enabled != wait && (wait || srv.ReadOnly):
		// This is one step on one connection: a server that restarts in between has its original
		// configuration, and the step starts again. Part of the step blocks behind waiting commits,
		// so planServing configures a server that already accepts writes.
		s := Step{StepKind: StepPromote, Epoch: r.Epoch, On: wait}
		if canStillReceive(in) {
			s.Node = srv.Replica.Source
		}
		plan.add(LaneServer, s)
		return false
	}

	return true
}

// hasProbedVIPs reports whether the VIPs were probed for another owner since this election started,
// or since this switchover started, which spans two epochs.
func hasProbedVIPs(in Input) bool {
	done := in.Host.Done[StepProbeAddresses]
	return done == in.Record.Epoch || in.Record.Planned && done+1 == in.Record.Epoch
}

// planServing opens the prepared primary to clients and routes them to it.
func planServing(in Input, plan *Plan) {
	r, srv := in.Record, in.Own.Server
	// Detach only a source that remains from the promotion, not one that an operator configured
	// later.
	mustDetach := hasSource(srv) && !canStillReceive(in) && (r.Phase == cluster.PhasePromoting || in.Host.Done[StepPromote] == r.Epoch)
	if hasSource(srv) && !mustDetach {
		plan.WaitReason = "the server was manually configured as a replica, and must be detached manually (RESET REPLICA ALL)"
	}
	want, hasUnexpectedAckers := CommitsNeedAck(r, in.Settings) && !isJoinerConnecting(in), len(unexpectedAckers(in)) > 0
	if (srv.SemiSyncSource.Enabled != want || srv.SemiSyncSource.WeakSetting != "") && !(want && hasUnexpectedAckers) {
		plan.add(LaneServer, Step{StepKind: StepSemiSyncSource, On: want, Extra: in.Foreign.extra})
	} else if want && srv.SemiSyncSource.Enabled && in.Foreign.adjust {
		plan.add(LaneServer, Step{StepKind: StepSemiSyncSource, On: true, Extra: in.Foreign.extra})
	}
	if !in.Lease.IsValid(r.Epoch, in.Now) {
		plan.WaitReason = "it takes the lease"
		return
	}
	if in.Host.Gate != GateOpenLeased || in.Host.InheritedGate {
		// The gate must have its time limit before the server becomes writable.
		plan.add(LaneGate, Step{StepKind: StepGateLease, Epoch: r.Epoch})
		return
	}

	if srv.ReadOnly && hasUnexpectedAckers {
		plan.WaitReason = "it cuts off replicas that might acknowledge and are not in the ack set"
		return
	}
	if srv.ReadOnly && want && !srv.SemiSyncSource.IsEnforced() {
		plan.WaitReason = "it enables semi-synchronous replication first"
		return
	}
	if srv.ReadOnly {
		plan.add(LaneServer, Step{StepKind: StepSetWritable, Epoch: r.Epoch, On: mustSkipSequenceNumbers(in)})
		return
	}
	switch {
	case in.Host.BoundCount < in.Host.AddressCount && r.Phase == cluster.PhasePromoting && !hasProbedVIPs(in):
		plan.WaitReason = "it checks whether another host has the VIPs" // starting a second probe would take longer
	case in.Host.BoundCount < in.Host.AddressCount || in.Host.Muted:
		plan.add(LaneAddress, Step{StepKind: StepBindAddresses, Epoch: r.Epoch})
	case in.Own.EndpointsEpoch != r.Epoch:
		plan.add(LaneVerify, Step{StepKind: StepVerifyEndpoints, Epoch: r.Epoch})
	}

	switch late := in.PhaseStartedAt.Add(in.Settings.GracePeriod()); {
	case mustDetach:
		// Detach only after the first replica has connected. Clients wait for that connection, and
		// both operations use the disks.
		if in.Own.MarkerAckedEpoch == r.Epoch || in.Now >= late {
			plan.add(LaneServer, Step{StepKind: StepDetach, Epoch: r.Epoch})
		} else {
			plan.wakeBy(late)
		}
	case len(in.Host.Blocked) > 0 && !hasSource(srv):
		plan.add(LaneGate, Step{StepKind: StepUnblockPaths})
	}
	if in.Own.MarkerAckedEpoch != r.Epoch {
		if srv.SemiSyncSource.Enabled != want || want && !srv.SemiSyncSource.IsEnforced() {
			return // a marker that waits for no acknowledgement proves nothing
		}
		plan.add(LaneMarker, Step{StepKind: StepWriteMarker, Epoch: r.Epoch})
	} else if in.Host.Done[StepEnableEvents] != r.Epoch {
		plan.add(LaneServer, Step{StepKind: StepEnableEvents, Epoch: r.Epoch})
	} else if mustAlignPosition(in) {
		plan.add(LaneServer, Step{StepKind: StepAlignPosition})
	}
}

// isJoinerConnecting reports whether a replica is joining an empty ack set but has not connected
// with semi-sync yet. Commits need not wait until it has, because they would stall for no benefit.
func isJoinerConnecting(in Input) bool {
	r := in.Record
	if r.Joining == "" || len(r.CurrentAckQuorum().Members) > 0 || in.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait ||
		in.Own.Server.SemiSyncSource.Enabled {
		return false
	}
	rep := in.Peers[r.Joining].Server.Replica
	return !(rep.SemiSync && rep.Receiver && rep.Source == in.Self)
}

// mustSkipSequenceNumbers reports whether this server may have lost transactions that another
// server has received. It would reuse their sequence numbers, and the other server would then look
// like a replica that merely lags. So before it accepts writes, the server skips far ahead with a
// transaction that is also its epoch marker. The server is fully prepared then, so any node that
// has the marker has everything that the epoch started with.
//
// Only a restarted server loses its own transactions. If commits wait for acknowledgements, that is
// detectable: the server was primary, in another incarnation, of an epoch that this election relies
// on. Otherwise, and after a forced election, a loss cannot be ruled out.
func mustSkipSequenceNumbers(in Input) bool {
	r := in.Record
	if !CommitsNeedAck(r, in.Settings) || r.ForcedEpoch == r.Epoch {
		return true
	}
	return slices.ContainsFunc(r.Quorums, func(q cluster.AckQuorum) bool {
		return q.Primary == in.Self && q.Epoch < r.Epoch && q.PrimaryRestarted(in.Own.Server.Incarnation)
	})
}

// unexpectedAckers returns the nodes whose servers might acknowledge to this primary although the
// record does not rely on them. They are neither in the ack set nor joining it, and have not
// reported in this epoch that they do not acknowledge. Their agent may be dead while their server
// keeps its last configuration. A server counts any acknowledgement, so these nodes are cut off
// until they report.
func unexpectedAckers(in Input) []cluster.NodeName {
	if in.Host.NoFirewall || !CommitsNeedAck(in.Record, in.Settings) {
		return nil
	}
	var names []cluster.NodeName
	for _, n := range in.Settings.DataNodes() {
		f := in.Peers[n]
		reportedNoAcks := f.Epoch == in.Record.Epoch && !f.Server.Replica.SemiSync
		// A node whose cut is being lifted is removed from CutReplicas first.
		cut := slices.Contains(in.Host.CutReplicas, n) && slices.Contains(in.Own.CutReplicas, n)
		if n != in.Self && !reportedNoAcks && !cut && !ShouldAcknowledge(in.Record, in.Settings, n) {
			names = append(names, n)
		}
	}
	return names
}

// planAckSetCuts cuts off the members that no longer acknowledge or are no longer needed, so that
// they can be removed from the ack set. It lets nodes that have left the set replicate again.
func planAckSetCuts(in Input, plan *Plan) {
	r := in.Record
	if in.Settings.Durability != cluster.Lossless || ServingEpoch(in) == 0 {
		return
	}
	var cut []cluster.NodeName
	leave := in.AckTimedOut
	if !in.Host.NoFirewall {
		leave = append(slices.Clone(leave), in.AckRemovable...)
	}
	for _, n := range leave {
		// Repeat a cut that another agent made or that was interrupted, because the position must
		// be read after the cut.
		if !slices.Contains(in.Host.CutReplicas, n) || !slices.Contains(in.Own.CutReplicas, n) || in.Own.CutPosition.IsZero() {
			cut = append(cut, n)
		}
	}

	members := r.CurrentAckQuorum().Members
	cutsLastMembers := in.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait && !slices.ContainsFunc(members, func(m cluster.NodeName) bool {
		return !slices.Contains(cut, m) && !slices.Contains(in.Host.CutReplicas, m)
	})
	if cutsLastMembers {
		// The last members stay in the set, and commits wait for them.
		cut = slices.DeleteFunc(cut, func(n cluster.NodeName) bool { return slices.Contains(members, n) })
	}
	if len(cut) > 0 {
		// Publish the cut first. Otherwise these nodes would mistake the gate for a failed server,
		// and end a healthy epoch.
		plan.PendingCuts = append(slices.Clone(plan.PendingCuts), cut...)
		if slices.ContainsFunc(cut, func(n cluster.NodeName) bool { return !slices.Contains(in.PublishedCuts, n) }) {
			plan.wakeBy(in.Now)
			return
		}
		plan.add(LaneGate, Step{StepKind: StepCutReplica, Nodes: cut})
		return
	}
	var uncut []cluster.NodeName
	for _, n := range in.Host.CutReplicas {
		if slices.Contains(members, n) {
			if cutsLastMembers && !cutMembersAreLeaving(in) {
				uncut = append(uncut, n) // commits wait for whichever member returns first
			}
			continue
		}

		if r.Joining == n {
			continue
		}

		// A node may replicate again once it reports, under this exact record, that it does not
		// acknowledge. It also may while commits do not wait, because it can then safely
		// acknowledge to recover its lost transactions.
		f := in.Peers[n]
		notAcking := !f.Server.Replica.SemiSync || !CommitsNeedAck(r, in.Settings)
		if f.RecordRev == in.Rev && notAcking && f.Server.State == cluster.ServerUp {
			uncut = append(uncut, n)
		}
	}

	if len(uncut) > 0 {
		plan.add(LaneGate, Step{StepKind: StepUncutReplica, Nodes: uncut})
	}
}

// cutMembersAreLeaving reports whether the members that were cut off are about to be removed from
// the record. decide.shrinkAckSet uses the same rule. They stay cut off until then, because no
// election would look for transactions that they acknowledged after the cut.
func cutMembersAreLeaving(in Input) bool {
	cut := slices.DeleteFunc(slices.Clone(in.Own.CutReplicas),
		func(n cluster.NodeName) bool { return !slices.Contains(in.Host.CutReplicas, n) })
	if len(cut) == 0 || in.Own.CutPosition.IsZero() {
		return false
	}
	rest, may := in.Record.CurrentAckQuorum().WithoutMembers(cut, in.Own.CutPosition,
		func(n cluster.NodeName) gtid.Set { return in.Peers[n].Server.Transactions() })
	return may && len(rest) > 0
}

// fenceUnlessDone plans the fence for a primary that must stop, unless it is already fenced.
func fenceUnlessDone(in Input, plan *Plan, epoch cluster.Epoch) {
	if in.Own.FencedEpoch < epoch || in.Host.Gate == GateOpenLeased {
		plan.add(LaneGate, Step{StepKind: StepFence, Epoch: epoch, Urgent: true})
	}
}

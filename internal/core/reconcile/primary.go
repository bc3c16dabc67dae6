package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// planPrimary plans the steps of the host that the cluster record names as primary. In order, the
// host gets the required transactions, stops receiving, takes the lease, opens the firewall gate
// for the duration of the lease, enables writes, and routes clients to itself.
func planPrimary(in Input, plan *Plan) {
	r, srv := in.Record, in.LocalFact.Server
	switch {
	case in.ShuttingDown:
		plan.WaitReason = "the agent is being stopped"
		planFenceIfNeeded(in, plan, r.Epoch)
		return
	case in.Lease.IsLost(r.Epoch, in.Now):
		plan.WaitReason = "the lease has expired"
		planFenceIfNeeded(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerStopped && !keepsVIPsWhileServiceStopped(in), srv.State == cluster.ServerExiting:
		plan.WaitReason = in.Settings.Terminology().Text("the server is gone")
		planFenceIfNeeded(in, plan, r.Epoch)
		return
	case serverRestarted(in):
		plan.WaitReason = "the server has restarted and may have lost transactions that its replicas have"
		planFenceIfNeeded(in, plan, r.Epoch)
		return
	case srv.State == cluster.ServerUnknown, srv.State == cluster.ServerStarting:
		plan.WaitReason = in.Settings.Terminology().Text("the server does not respond yet")
		if r.Phase != cluster.PhasePromoting {
			plan.Lease = r.Epoch
		}
		return
	case in.Settings.Service:
		planActiveNode(in, plan)
		return
	}

	// Block replication to nodes that might send unexpected semi-sync acknowledgements. Do so
	// immediately, in parallel with the other steps, before commits start to wait for
	// acknowledgements.
	if cut := unexpectedAckReplicas(in); len(cut) > 0 && r.Phase != cluster.PhaseHandoff {
		plan.PendingCuts = cut
		plan.addStep(LaneGate, Step{StepKind: StepBlockReplication, Nodes: cut})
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
	planServingClients(in, plan)
	planBlockingReplication(in, plan)
	planCatchUp(in, plan)
}

// serverRestarted reports whether the server has restarted since the epoch started. A killed server
// may lack transactions that its replicas have received. So the epoch ends, an election compares
// all nodes, and the old sequence numbers are not reused (see mustSkipGTIDSequenceNumbers). This also
// applies during a promotion, because Record.Required does not cover writes that were acknowledged
// there before the epoch marker.
func serverRestarted(in Input) bool {
	q, srv := in.Record.CurrentAckQuorum(), in.LocalFact.Server
	return srv.State == cluster.ServerUp && q.Primary == in.Self && srv.Incarnation != "" && q.PrimaryRestarted(srv.Incarnation)
}

// planPromotion plans the steps that give a candidate the required transactions and disconnect it
// from its source. It reports whether that work is complete.
func planPromotion(in Input, plan *Plan) bool {
	r, srv := in.Record, in.LocalFact.Server
	if r.Phase != cluster.PhasePromoting {
		return true
	}
	srv.Replica.Delay = 0 // a future primary ignores its replication delay
	wait := CommitsNeedAck(r, in.Settings)
	planPromotionVIPProbe(in, plan)
	if s, wanted := relayLogFetchStep(in); wanted {
		plan.WaitReason = fmt.Sprintf("it fetches %s from the relay log of %s", r.Required.Subtract(srv.Transactions()), r.Source)
		plan.addStep(LaneServer, s)
		return false
	}
	switch {
	case !srv.Executed.Contains(r.Required) && !srv.Transactions().Contains(r.Required):
		if r.Source == "" {
			plan.WaitReason = fmt.Sprintf("the candidate lacks %s, and the cluster record names no node to fetch them from", r.Required.Subtract(srv.Transactions()))
			return false
		}
		if preventTLSDowngrade(in, r.Source, plan) {
			return false
		}
		plan.WaitReason = fmt.Sprintf("it fetches %s from %s", r.Required.Subtract(srv.Transactions()), r.Source)
		if srv.Replica.Source != r.Source || !srv.Replica.Started || slices.Contains(in.Host.Blocked, r.Source) {
			if !srv.Executed.Contains(srv.Replica.Received) {
				plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: srv.Replica.Received})
				return false
			}
			// Without semi-sync, a replica skips transactions that it wrote itself and then lost. A
			// range with an unknown server ID in Record.Required may contain such transactions, so
			// enable semi-sync then too. That is harmless, because the source's commits do not wait
			// for acknowledgements now.
			own := !srv.MissingOwnTransactions(r.Required).IsZero() || !r.Required.WithoutUnknownOrigin().Equal(r.Required)
			plan.addStep(LaneServer, Step{StepKind: StepReplicate, Epoch: r.Epoch, Node: r.Source, On: own})
			return false
		}

		plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: r.Required})
		return false

	case !srv.Executed.Contains(srv.Transactions()):
		plan.WaitReason = fmt.Sprintf("it applies %s", srv.Transactions().Subtract(srv.Executed))
		// Ignore the order of sequence numbers in a forced election: the candidate's errant
		// transactions may have the same numbers as the received transactions.
		plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: srv.Transactions(),
			On: !r.PrimaryOnly.IsZero() && r.ForcedEpoch == r.Epoch})
		planBackfill(in, plan) // do not cancel a running backfill, which supplies the transactions to apply
		return false

	case needsBackfill(in):
		plan.WaitReason = fmt.Sprintf("it fetches the remaining transactions from the binary log of %s", r.LastWritablePrimary())
		planBackfill(in, plan)
		return false
	case canStillReceiveFromSource(in) && (in.Host.NoFirewall || srv.Replica.Foreign != ""):
		plan.addStep(LaneServer, Step{StepKind: StepDetach, Epoch: r.Epoch}) // the firewall cannot block this replication source, so remove the source
		return false
	case canStillReceiveFromSource(in), hasSource(srv) && srv.ReadOnly && in.Host.CompletedSteps[StepPromote] != r.Epoch,
		srv.SemiSyncSource.Enabled != wait && (wait || srv.ReadOnly):
		// The promotion is one step on one connection: if the server restarts in between, it has
		// its original configuration again, and the step starts over. Part of the step would block
		// behind waiting commits, so planServingClients instead configures a server that already
		// accepts writes.
		s := Step{StepKind: StepPromote, Epoch: r.Epoch, On: wait}
		if canStillReceiveFromSource(in) {
			s.Node = srv.Replica.Source
		}
		plan.addStep(LaneServer, s)
		return false
	}

	return true
}

// planPromotionVIPProbe checks for another owner of the VIPs before a new primary binds them.
// Usually that check has been running since the election, and continues.
func planPromotionVIPProbe(in Input, plan *Plan) {
	if in.Host.BoundCount < in.Host.AddressCount && !hasProbedVIPs(in) {
		plan.addStep(LaneAddress, Step{StepKind: StepProbeAddresses, Epoch: in.Record.Epoch})
	}
}

// hasProbedVIPs reports whether the VIPs were probed for another owner since this election started,
// or since this switchover started, which spans two epochs.
func hasProbedVIPs(in Input) bool {
	done := in.Host.CompletedSteps[StepProbeAddresses]
	return done == in.Record.Epoch || in.Record.Planned && done+1 == in.Record.Epoch
}

// planServingClients opens the prepared primary to clients and routes them to it.
func planServingClients(in Input, plan *Plan) {
	r, srv := in.Record, in.LocalFact.Server
	// Detach only a source that remains from the promotion, not one that an operator configured
	// later.
	mustDetach := hasSource(srv) && !canStillReceiveFromSource(in) && (r.Phase == cluster.PhasePromoting || in.Host.CompletedSteps[StepPromote] == r.Epoch)
	if hasSource(srv) && !mustDetach {
		plan.WaitReason = "the server was manually configured as a replica, and must be detached manually (RESET REPLICA ALL)"
	}
	want, hasUnexpectedAckers := CommitsNeedAck(r, in.Settings) && !isJoiningReplicaConnecting(in), len(unexpectedAckReplicas(in)) > 0
	if (srv.SemiSyncSource.Enabled != want || srv.SemiSyncSource.WeakSetting != "") && !(want && hasUnexpectedAckers) {
		plan.addStep(LaneServer, Step{StepKind: StepSemiSyncSource, On: want, ExtraAcks: in.UnmanagedReplicas.extraAcks})
	} else if want && srv.SemiSyncSource.Enabled && in.UnmanagedReplicas.mustChangeWaitCount {
		plan.addStep(LaneServer, Step{StepKind: StepSemiSyncSource, On: true, ExtraAcks: in.UnmanagedReplicas.extraAcks})
	}
	if !planGateOpenDuringLease(in, plan) {
		return
	}

	if srv.ReadOnly && hasUnexpectedAckers {
		plan.WaitReason = "blocking replication to replicas that might acknowledge but are not in the ack set"
		return
	}
	if srv.ReadOnly && want && !srv.SemiSyncSource.IsEnforced() {
		plan.WaitReason = "enabling semi-synchronous replication before accepting writes"
		return
	}
	if srv.ReadOnly {
		plan.addStep(LaneServer, Step{StepKind: StepSetWritable, Epoch: r.Epoch, On: mustSkipGTIDSequenceNumbers(in)})
		return
	}
	planVIPBinding(in, plan)

	switch late := in.PhaseStartedAt.Add(in.Settings.GracePeriod()); {
	case mustDetach:
		// Remove the old replication source only after the first replica has connected. Clients
		// wait for that connection, and the two operations would compete for the disks.
		if in.LocalFact.MarkerAckedEpoch == r.Epoch || in.Now >= late {
			plan.addStep(LaneServer, Step{StepKind: StepDetach, Epoch: r.Epoch})
		} else {
			plan.wakeNoLaterThan(late)
		}
	case len(in.Host.Blocked) > 0 && !hasSource(srv):
		plan.addStep(LaneGate, Step{StepKind: StepUnblockPaths})
	}
	if in.LocalFact.MarkerAckedEpoch != r.Epoch {
		if srv.SemiSyncSource.Enabled != want || want && !srv.SemiSyncSource.IsEnforced() {
			return // write the epoch marker only when semi-sync is set up, or it proves nothing
		}
		plan.addStep(LaneMarker, Step{StepKind: StepWriteEpochMarker, Epoch: r.Epoch})
	} else if in.Host.CompletedSteps[StepEnableEvents] != r.Epoch {
		plan.addStep(LaneServer, Step{StepKind: StepEnableEvents, Epoch: r.Epoch})
	} else if mustAlignGTIDSlavePos(in) {
		plan.addStep(LaneServer, Step{StepKind: StepAlignPosition})
	}
}

// planGateOpenDuringLease opens the firewall gate for the duration of the lease. It reports whether the gate
// is open.
func planGateOpenDuringLease(in Input, plan *Plan) bool {
	r := in.Record
	if !in.Lease.IsValid(r.Epoch, in.Now) {
		plan.WaitReason = "acquiring the lease"
		return false
	}
	if in.Host.Gate != GateOpenLeased || in.Host.InheritedGate {
		// The firewall gate must have its timeout before the server becomes writable.
		plan.addStep(LaneGate, Step{StepKind: StepGateLease, Epoch: r.Epoch})
		return false
	}
	return true
}

// planVIPBinding routes clients to a primary that accepts them.
func planVIPBinding(in Input, plan *Plan) {
	r := in.Record
	switch {
	case in.Host.BoundCount < in.Host.AddressCount && r.Phase == cluster.PhasePromoting && !hasProbedVIPs(in):
		plan.WaitReason = "checking whether another host has the VIPs" // waiting for the running VIP probe is faster than starting another
	case in.Host.BoundCount < in.Host.AddressCount || in.Host.ARPSilenced:
		plan.addStep(LaneAddress, Step{StepKind: StepBindAddresses, Epoch: r.Epoch})
	case in.LocalFact.EndpointsEpoch != r.Epoch:
		plan.addStep(LaneVerify, Step{StepKind: StepVerifyEndpoints, Epoch: r.Epoch})
	}
}

// isJoiningReplicaConnecting reports whether a replica is joining an empty ack set but has not
// connected with semi-sync yet. Commits need not wait until it has, because they would stall for no
// benefit.
func isJoiningReplicaConnecting(in Input) bool {
	r := in.Record
	if r.Joining == "" || len(r.CurrentAckQuorum().Members) > 0 || in.Settings.WaitsOnEmptyAckSet() ||
		in.LocalFact.Server.SemiSyncSource.Enabled {
		return false
	}
	rep := in.Peers[r.Joining].Server.Replica
	return !(rep.SemiSync && rep.Receiver && rep.Source == in.Self)
}

// mustSkipGTIDSequenceNumbers reports whether this server may have lost transactions that another
// server has received. It would reuse their sequence numbers, and the other server would then look
// like a replica that merely lags. So before it accepts writes, the server skips far ahead with a
// transaction that is also its epoch marker. The server is fully prepared then, so any node that
// has the marker has everything that the epoch started with.
//
// Only a restarted server loses its own transactions. If commits wait for acknowledgements, that is
// detectable: the server was primary, in another incarnation, of an epoch that this election relies
// on. Otherwise, and after a forced election, a loss cannot be ruled out.
func mustSkipGTIDSequenceNumbers(in Input) bool {
	r := in.Record
	if !CommitsNeedAck(r, in.Settings) || r.ForcedEpoch == r.Epoch {
		return true
	}
	return slices.ContainsFunc(r.Quorums, func(q cluster.AckQuorum) bool {
		return q.Primary == in.Self && q.Epoch < r.Epoch && q.PrimaryRestarted(in.LocalFact.Server.Incarnation)
	})
}

// unexpectedAckReplicas returns the nodes whose servers might acknowledge to this primary although
// the cluster record does not rely on them. They are neither in the ack set nor joining it, and
// have not reported in this epoch that they do not acknowledge. Their agent may be dead while their
// server keeps its last configuration. A server counts any acknowledgement, so replication to these
// nodes is blocked until they report.
func unexpectedAckReplicas(in Input) []cluster.NodeName {
	if in.Host.NoFirewall || !CommitsNeedAck(in.Record, in.Settings) {
		return nil
	}
	var names []cluster.NodeName
	for _, n := range in.Settings.DataNodes() {
		f := in.Peers[n]
		reportedNoAcks := f.Epoch == in.Record.Epoch && !f.Server.Replica.SemiSync
		// Before a replication block is removed, the node is removed from the published list of
		// blocked replicas.
		cut := slices.Contains(in.Host.BlockedReplicas, n) && slices.Contains(in.LocalFact.CutReplicas, n)
		if n != in.Self && !reportedNoAcks && !cut && !ShouldAcknowledge(in.Record, in.Settings, n) {
			names = append(names, n)
		}
	}
	return names
}

// planBlockingReplication blocks replication to the members that no longer acknowledge or are no
// longer needed, so that they can be removed from the ack set. It lets nodes that have left the set
// replicate again.
func planBlockingReplication(in Input, plan *Plan) {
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
		// Block replication to the node again if another agent set the block or the step was
		// interrupted, because the GTID position must be read after the block.
		if !slices.Contains(in.Host.BlockedReplicas, n) || !slices.Contains(in.LocalFact.CutReplicas, n) || in.LocalFact.CutPosition.IsZero() {
			cut = append(cut, n)
		}
	}

	members := r.CurrentAckQuorum().Members
	forbidden := in.Settings.ForbiddenAckMembers(r.CurrentAckQuorum())
	cutsLastMembers := in.Settings.MustKeepLastAckMembers(r.CurrentAckQuorum()) && !slices.ContainsFunc(members, func(m cluster.NodeName) bool {
		return !slices.Contains(cut, m) && !slices.Contains(in.Host.BlockedReplicas, m)
	})
	if cutsLastMembers {
		// Do not block the last members of the ack set. They stay in the set, and commits wait for
		// them.
		cut = slices.DeleteFunc(cut, func(n cluster.NodeName) bool { return slices.Contains(members, n) && !slices.Contains(forbidden, n) })
	}
	if len(cut) > 0 {
		// Publish the replication block before applying it. Otherwise the blocked nodes would
		// mistake the firewall rules for a failed primary, and start an unnecessary failover.
		plan.PendingCuts = append(slices.Clone(plan.PendingCuts), cut...)
		if slices.ContainsFunc(cut, func(n cluster.NodeName) bool { return !slices.Contains(in.PublishedBlocks, n) }) {
			plan.wakeNoLaterThan(in.Now)
			return
		}
		plan.addStep(LaneGate, Step{StepKind: StepBlockReplication, Nodes: cut})
		return
	}
	var uncut []cluster.NodeName
	for _, n := range in.Host.BlockedReplicas {
		if slices.Contains(members, n) {
			if cutsLastMembers && !slices.Contains(forbidden, n) && !areBlockedReplicasLeavingAckSet(in) {
				uncut = append(uncut, n) // unblock all members: commits wait for whichever returns first
			}
			continue
		}

		if r.Joining == n {
			continue
		}

		// Unblock a node once it reports, for this exact version of the cluster record, that it
		// sends no semi-sync acknowledgements. Also unblock it while commits do not wait for
		// acknowledgements, because it can then safely use semi-sync to recover its lost
		// transactions.
		f := in.Peers[n]
		notAcking := !f.Server.Replica.SemiSync || !CommitsNeedAck(r, in.Settings)
		if f.RecordRev == in.Rev && notAcking && f.Server.State == cluster.ServerUp {
			uncut = append(uncut, n)
		}
	}

	if len(uncut) > 0 {
		plan.addStep(LaneGate, Step{StepKind: StepUnblockReplication, Nodes: uncut})
	}
}

// areBlockedReplicasLeavingAckSet reports whether the members whose replication is blocked are about to be
// removed from the ack set. decide.shrinkAckSet uses the same rule. They stay blocked until then,
// because no election would look for transactions that they acknowledged after the block.
func areBlockedReplicasLeavingAckSet(in Input) bool {
	cut := slices.DeleteFunc(slices.Clone(in.LocalFact.CutReplicas),
		func(n cluster.NodeName) bool { return !slices.Contains(in.Host.BlockedReplicas, n) })
	if len(cut) == 0 || in.LocalFact.CutPosition.IsZero() {
		return false
	}
	rest, may := in.Record.CurrentAckQuorum().WithoutMembers(cut, in.LocalFact.CutPosition,
		func(n cluster.NodeName) gtid.Set { return in.Peers[n].Server.Transactions() })
	return may && len(rest) > 0
}

// planFenceIfNeeded plans the fencing of a primary that must stop, unless it is already fenced.
func planFenceIfNeeded(in Input, plan *Plan, epoch cluster.Epoch) {
	if in.LocalFact.FencedEpoch < epoch || in.Host.Gate == GateOpenLeased {
		plan.addStep(LaneGate, Step{StepKind: StepFence, Epoch: epoch, Urgent: true})
	}
}

package reconcile

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// planLostTransactionRecovery makes a former primary replicate from another replica, to recover
// transactions that it wrote and then lost. It returns false if the node should replicate from the
// primary instead.
//
// The server accepts those transactions only as a semi-sync replica, and the primary would count
// its acknowledgements. With durability.across_sites: strict, a node at the primary's site must not
// acknowledge. Another replica is a safe source, because its commits wait for no acknowledgement.
func planLostTransactionRecovery(in Input, lost gtid.Set, plan *Plan) bool {
	r, srv := in.Record, in.LocalFact.Server
	if lost.IsZero() || !in.Settings.IsLocalReplicaInStrictMode(r.Primary, in.Self) || ShouldSendSemiSyncAcks(r, in.Settings, in.Self) {
		return false
	}
	source, rep := chooseSourceOfLostTransactions(in, lost), srv.Replica
	plan.WaitReason = fmt.Sprintf("it is recovering its own lost transactions %s from %s", lost, source)
	switch {
	case source == "":
		plan.WaitReason = fmt.Sprintf("it has lost its own transactions %s, and recovers them once another replica has applied them", lost)
		if rep.Started {
			plan.addStep(LaneServer, Step{StepKind: StepStopReplication})
		}
	case preventTLSDowngrade(in, source, plan):
	case rep.Source == source && rep.Started && rep.SemiSync && !slices.Contains(in.Host.Blocked, source):
	case srv.Executed.Contains(rep.Received):
		plan.addStep(LaneServer, Step{StepKind: StepReplicate, Epoch: r.Epoch, Node: source, On: true})
	case rep.Started:
		plan.addStep(LaneServer, Step{StepKind: StepStopReplication})
	default:
		plan.addStep(LaneServer, Step{StepKind: StepApply, Epoch: r.Epoch, Position: rep.Received})
	}
	return true
}

// chooseSourceOfLostTransactions returns a replica that has applied this server's lost transactions
// and everything that this server has, or "" if there is none. It keeps the current source if
// possible. Otherwise it prefers a member of the ack set, because the primary removes failed nodes
// from that set.
func chooseSourceOfLostTransactions(in Input, lost gtid.Set) cluster.NodeName {
	r, srv := in.Record, in.LocalFact.Server
	members := r.CurrentAckQuorum().Members
	if slices.Contains(members, srv.Replica.Source) && srv.Replica.Receiver {
		return srv.Replica.Source
	}
	for _, n := range slices.Concat(members, in.Settings.DataNodesExcept(in.Self)) {
		f := in.Peers[n]
		if n != r.Primary && f.Epoch == r.Epoch && f.Server.State == cluster.ServerUp && f.Server.Replica.Source == r.Primary &&
			f.HoldReason == "" && f.Errant.IsZero() && f.Server.BinLog && f.Server.LogUpdates &&
			f.Server.Executed.Contains(srv.Transactions().Union(lost)) {
			return n
		}
	}
	return ""
}

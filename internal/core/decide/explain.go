package decide

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// ObserveModeExplanation describes what Baton would do if the agents in observe mode were active.
// It is only for display and must never be written to the store.
type ObserveModeExplanation struct {
	// Bootstrap is the first cluster record that agents in active mode would write, or the reason
	// why they would not write one. It is nil if a cluster record exists.
	Bootstrap *Outcome
	// RecordInferred is true if there is no cluster record, and one was inferred from the servers'
	// read_only settings and replication topology.
	RecordInferred bool
	// World is the cluster state on which the decision in Current is based. If World has no cluster
	// record, no record could be inferred from the servers.
	World World
	// Current is the decision that would be made now.
	Current Outcome
	// Election is the result of the election that the current decision would start, after the old
	// primary is fenced and every live node has voted. It is nil if the decision starts no
	// election.
	Election *Outcome
	// IfPrimaryLost is the result of the election if the primary were lost now. It is nil if there
	// is no primary.
	IfPrimaryLost *Outcome
}

// Explain simulates the decisions that agents in active mode would make in the cluster state w. If
// all agents are in observe mode, it simulates all of them as active. Otherwise each agent keeps
// its actual mode.
func Explain(w World, now cluster.Instant) ObserveModeExplanation {
	w.Requests = nil
	var e ObserveModeExplanation
	if w.RecordRev == 0 || !w.hasActiveDataNode(now) {
		w = w.withAllAgentsActive(now)
	}
	if w.RecordRev == 0 && !w.StoreUnavailable {
		first := bootstrapClusterRecord(w, now)
		e.Bootstrap = &first
		w, e.RecordInferred = w.withInferredRecord(now)
	}

	e.World = w
	if w.RecordRev == 0 && e.Bootstrap != nil {
		e.Current = *e.Bootstrap
		return e
	}
	e.Current = Next(w, now)
	if e.RecordInferred && e.Current.Why == cluster.PrimaryResigned {
		p := w.Record.Primary
		e.Current.Detail = w.terminology().Sprintf("the server of %s is %s, and its agent would resign immediately", p,
			w.fact(p).Server.State)
	}

	if next := e.Current.Next; next != nil && (next.Phase == cluster.PhaseFencing || next.Phase == cluster.PhaseElecting) {
		e.Election = w.simulateElection(*next, now)
	} else if w.Record.Phase == cluster.PhaseSteady && !w.StoreUnavailable {
		e.IfPrimaryLost = w.simulatePrimaryLoss(now)
	}

	return e
}

// hasActiveDataNode reports whether a data node that reported recently is in active mode.
func (w World) hasActiveDataNode(now cluster.Instant) bool {
	return slices.ContainsFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool {
		return w.isFactFresh(n, now, w.maxFactAge()) && !w.isObserveOnly(n)
	})
}

// withAllAgentsActive returns a copy of w in which every agent is in active mode, and every live
// agent has just published its state.
func (w World) withAllAgentsActive(now cluster.Instant) World {
	return w.withEditedFacts(func(n cluster.NodeName, s *ObservedValue[cluster.Fact]) {
		s.Value.Mode = cluster.ModeActive
		if w.isFactFresh(n, now, w.maxFactAge()) {
			s.At, s.ProgressAt = now, now
		}
	})
}

func (w World) withEditedFacts(edit func(cluster.NodeName, *ObservedValue[cluster.Fact])) World {
	facts := maps.Clone(w.Facts)
	for n, s := range facts {
		edit(n, &s)
		facts[n] = s
	}
	w.Facts = facts
	return w
}

// withInferredRecord returns a copy of w with a cluster record in the steady phase, inferred from
// the servers' state. The primary is the server that the others replicate from, and its replicas
// form the ack set. The second result is false if no primary can be inferred.
func (w World) withInferredRecord(now cluster.Instant) (World, bool) {
	p, ok := w.inferPrimary()
	if srv := w.fact(p).Server; !ok || srv.State == cluster.ServerUp && srv.ReadOnly {
		return w, false
	}
	q := cluster.AckQuorum{Epoch: 1, Primary: p}
	for _, n := range w.Settings.DataNodes() {
		if n != p && w.Settings.Durability == cluster.Lossless && w.replicationSourceOf(n) == p && w.isAlive(n, now) {
			q.Members, q.K = append(q.Members, n), w.Settings.Acks
		}
	}

	q.Members = w.Settings.SelectAckSet(p, q.Members)
	seen := w.Facts[p].At // assume that a live agent renews the lease whenever it reports
	w = w.withEditedFacts(func(n cluster.NodeName, s *ObservedValue[cluster.Fact]) {
		s.Rev, s.Value.Epoch, s.Value.RecordRev = 2, 1, 1
		if n != p {
			return
		}
		switch s.Value.Server.State {
		case cluster.ServerUp, cluster.ServerHung:
			s.Value.ServingEpoch, s.Value.MarkerAckedEpoch, s.Value.EndpointsEpoch = 1, 1, 1
		case cluster.ServerStopped, cluster.ServerExiting:
			s.Value.FencedEpoch = 1 // an agent in active mode would give up the primary role at once (see package reconcile)
		}
	})

	w.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 1, Phase: cluster.PhaseSteady, Primary: p,
		Quorums: []cluster.AckQuorum{q}}
	w.RecordRev, w.PhaseStartedAt = 1, now.Add(-w.maxElectionWait())
	w.Lease = lease.Observation{Rev: 1, Holder: p, Epoch: 1, SeenAt: seen, StoreRecoveredAt: w.Lease.StoreRecoveredAt}
	return w, true
}

// inferPrimary returns the node that others replicate from and that has no source itself. If there
// is only one data node, it returns that node. For a service, it returns the node with the VIP.
func (w World) inferPrimary() (cluster.NodeName, bool) {
	if holders := w.nodesAnsweringOnVIP(); w.Settings.Service && len(holders) == 1 {
		return holders[0], true
	}
	data := w.Settings.DataNodes()
	if len(data) == 1 {
		_, known := w.Facts[data[0]]
		return data[0], known
	}
	var roots []cluster.NodeName
	for _, n := range data {
		s := w.replicationSourceOf(n)
		root := w.fact(s).Server.Replica
		if _, known := w.Facts[s]; known && root.Source == "" && root.Foreign == "" && !slices.Contains(roots, s) {
			roots = append(roots, s)
		}
	}

	if len(roots) != 1 {
		return "", false
	}
	return roots[0], true
}

// maxElectionWait returns an upper bound for the time that an election waits for more votes or for
// a requested candidate.
func (w World) maxElectionWait() time.Duration {
	return w.Settings.PromiseWait + w.Settings.PromoteStallTimeout
}

// simulatePrimaryLoss returns the outcome if the primary's host were lost now.
func (w World) simulatePrimaryLoss(now cluster.Instant) *Outcome {
	o, ok := ForecastFailover(w, now)
	switch {
	case !ok:
		return nil
	case len(o.MissingQuorums) > 0:
		return new(noChange(o.MissingQuorums[0].Reason, o.MissingQuorums[0].Detail))
	case o.DeferReason != cluster.NoReason:
		return new(noChange(o.DeferReason, o.DeferDetail))
	}
	return o.survivors.simulateFailover(now, false)
}

// simulateElection returns the result of an election in which every live, active node votes.
func (w World) simulateElection(next cluster.Record, now cluster.Instant) *Outcome {
	w.Record, w.PhaseStartedAt = next, now.Add(-w.maxElectionWait())
	w.Record.Phase = cluster.PhaseElecting
	w.RecordRev++
	w = w.restrictToOneGTIDHistory(now)
	out := decideInElectingPhase(w.withSimulatedVotes(now, func(cluster.NodeName) bool { return true }), now)
	return &out
}

// withSimulatedVotes returns a copy of w in which each node has voted if wouldVote returns true
// for it. It skips nodes that are down, on hold or in observe mode.
func (w World) withSimulatedVotes(now cluster.Instant, wouldVote func(cluster.NodeName) bool) World {
	return w.withEditedFacts(func(n cluster.NodeName, s *ObservedValue[cluster.Fact]) {
		if !wouldVote(n) || !w.isAlive(n, now) || w.isObserveOnly(n) || s.Value.HoldReason != "" {
			return
		}
		srv := s.Value.Server
		s.At, s.Value.Epoch = now, w.Record.Epoch
		s.Value.Promise = &cluster.Promise{Epoch: w.Record.Epoch, Incarnation: srv.Incarnation, Received: srv.Replica.Received,
			Executed: srv.Executed, Marker: srv.Marker}
	})
}

// DescribeDuplicateServerID names the other data nodes that have the same server_id as n, or
// returns "". Two such servers skip each other's transactions.
func (w World) DescribeDuplicateServerID(n cluster.NodeName) string {
	id := w.fact(n).Server.ID
	var same []cluster.NodeName
	for _, m := range w.Settings.DataNodes() {
		if m != n && id != 0 && w.fact(m).Server.ID == id {
			same = append(same, m)
		}
	}
	if len(same) == 0 {
		return ""
	}
	return fmt.Sprintf("its server_id %d is also used by %s: give every server a unique server_id", id, formatNames(same))
}

package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

// electionDataLossRisks lists why the winner of an election may lack acknowledged writes. promised
// contains the nodes whose election promises are valid.
func (w World) electionDataLossRisks(winner cluster.NodeName, promised []cluster.NodeName) []cluster.ReadinessReason {
	if w.Settings.Service {
		return nil
	}
	risks := w.dataLossRisks(winner)
	q := w.Record.CurrentAckQuorum()
	if e := w.fact(q.Primary).UnprotectedEpoch; e != 0 && e >= q.Epoch && !slices.ContainsFunc(risks, isSemiSyncRisk) {
		risks = append(risks, cluster.ReadinessReason{Reason: cluster.SemiSyncOff, Node: q.Primary,
			Detail: fmt.Sprintf("commits on %s did not wait for the ack set before it failed", q.Primary)})
	}
	if w.fact(winner).Server.Flavor == flavor.MariaDB && w.reliesOnRebootedMembers(promised) {
		risks = append(risks, cluster.ReadinessReason{Reason: cluster.AwaitingPromises, Node: q.Primary,
			Detail: "the primary and its replicas restarted; writes survive a power loss only with innodb_flush_log_at_trx_commit = 3"})
	}
	if w.Record.Force {
		risks = append(risks, cluster.ReadinessReason{Reason: cluster.FailoverRequested,
			Detail: "the operator forced the election, so it did not wait for missing promises"})
	}
	return risks
}

func isSemiSyncRisk(r cluster.ReadinessReason) bool {
	return r.Reason == cluster.SemiSyncOff || r.Reason == cluster.SemiSyncUnexpectedReplica
}

// reliesOnRebootedMembers reports whether an ack quorum is satisfied only by rebooted members
// together with a restarted primary.
func (w World) reliesOnRebootedMembers(promised []cluster.NodeName) bool {
	return slices.ContainsFunc(w.effectiveQuorums(), func(q cluster.AckQuorum) bool {
		satisfied := q.IsSatisfiedBy(promised)
		q.RestartedPrimary = ""
		return satisfied && !q.IsSatisfiedBy(promised)
	})
}

// switchoverDataLossRisks lists why the candidate of a switchover may lack acknowledged writes. It has
// applied every transaction, so only its own replication filters matter.
func (w World) switchoverDataLossRisks(candidate cluster.NodeName) []cluster.ReadinessReason {
	return slices.DeleteFunc(w.dataLossRisks(candidate), func(r cluster.ReadinessReason) bool {
		return r.Reason != cluster.ReplicationFilter || r.Node != candidate
	})
}

package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

// electionDataLossRisks lists why the winner of an election may lack acknowledged writes.
// votedNodes are the nodes whose votes (election promises) are valid.
func (w World) electionDataLossRisks(winner cluster.NodeName, votedNodes []cluster.NodeName) []cluster.ReadinessReason {
	if w.Settings.Service {
		return nil
	}
	risks := w.dataLossRisks(winner)
	q := w.Record.CurrentAckQuorum()
	if e := w.fact(q.Primary).UnprotectedEpoch; e != 0 && e >= q.Epoch && !slices.ContainsFunc(risks, isSemiSyncRisk) {
		risks = append(risks, cluster.ReadinessReason{Reason: cluster.SemiSyncOff, Node: q.Primary,
			Detail: fmt.Sprintf("commits on %s did not wait for the ack set before it failed", q.Primary)})
	}
	if w.fact(winner).Server.Flavor == flavor.MariaDB && w.quorumReliesOnRebootedReplicas(votedNodes) {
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

// quorumReliesOnRebootedReplicas reports whether the votes satisfy some ack quorum only because the
// votes of rebooted replicas count together with the vote of a restarted primary (see
// cluster.AckQuorum.IsSatisfiedBy).
func (w World) quorumReliesOnRebootedReplicas(votedNodes []cluster.NodeName) bool {
	return slices.ContainsFunc(w.quorumsAdjustedForRestarts(), func(q cluster.AckQuorum) bool {
		satisfied := q.IsSatisfiedBy(votedNodes)
		q.RestartedPrimary = ""
		return satisfied && !q.IsSatisfiedBy(votedNodes)
	})
}

// switchoverDataLossRisks lists why the candidate of a switchover may lack acknowledged writes. The
// candidate has applied every transaction, so the only risk is a replication filter on the
// candidate.
func (w World) switchoverDataLossRisks(candidate cluster.NodeName) []cluster.ReadinessReason {
	return slices.DeleteFunc(w.dataLossRisks(candidate), func(r cluster.ReadinessReason) bool {
		return r.Reason != cluster.ReplicationFilter || r.Node != candidate
	})
}

package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// DefaultMaxLag is the replication lag up to which a cluster counts as stable.
const DefaultMaxLag = 10 * time.Second

// ObserveReplica returns what the status shows about a data node other than the primary. It needs
// only fields that older agents also report.
func (st Status) ObserveReplica(n NodeStatus) cluster.ReplicaObservation {
	_, isSourceInCluster := st.findNode(cluster.NodeName(n.Source))
	o := cluster.ReplicaObservation{
		IsAgentSilent: n.RuntimeRole == RoleUnreachable, Server: n.Server, HoldReason: n.Held, Errant: n.Errant,
		IsGateClosed: reconcile.IsGateClosedToReaders(n.Mode, reconcile.GateMode(n.Gate)),
		Primary:      st.Primary, IsPrimaryChanging: st.HasRecord && st.Phase != cluster.PhaseSteady,
		HasValidSource: isSourceInCluster && n.RuntimeRole != RoleStandalone,
	}
	if n.Replication != ReplicationUnknown {
		replica := cluster.ReplicaFact{Source: cluster.NodeName(n.Source), Receiver: n.Receiving, Receiving: n.Receiving,
			Applier: !n.ApplierStopped, Error: n.ReplError, Delay: n.DelaySeconds}
		o.Reading = cluster.ServerFact{State: n.Server, ReadOnly: n.ReadOnly, Replica: replica}.Reading()
	}
	if n.Behind != nil { // an older agent reports no lag time, so only a replica without a backlog has a known lag
		o.Lag = cluster.Lag{Known: true, Transactions: *n.Behind, LowerBound: n.LagAtLeast || n.Lag == nil && *n.Behind > 0}
	}
	if n.Lag != nil {
		o.Lag.Time = n.Lag.Duration()
	}
	return o
}

// IsSettled reports whether the cluster is stable, with the default limit for the replication lag.
func (st Status) IsSettled() bool { return len(st.WhyUnsettled(DefaultMaxLag)) == 0 }

// WhyUnsettled returns all reasons why the cluster is not stable. It is stable if a primary serves
// and all replicas are healthy, or if the service is healthy on all nodes. In observe mode, all
// agents must respond. Maintenance excuses nothing, because the caller may stop the next node.
func (st Status) WhyUnsettled(maxLag time.Duration) (all []string) {
	isObserved := !st.HasRecord && st.Mode == cluster.ModeObserve
	if !isObserved {
		all = st.whyClusterIsBusy()
	}
	for _, n := range st.Nodes {
		why := ""
		block, isBlocked := n.findCondition(writeOutages...)
		switch {
		case n.RuntimeRole == RoleUnreachable:
			why = "its agent does not respond"
		case isObserved, n.RuntimeRole == RoleWitness, st.Phase != cluster.PhaseSteady:
		case st.Service && !n.IsServiceHealthy():
			why = "the service does not listen on all its ports or does not pass its checks"
		case n.Name == st.Primary && (!st.IsServing(n) || n.WriteError != ""):
			why = cmp.Or(n.WriteError, "it does not serve clients")
		case n.Name == st.Primary && isBlocked:
			why = fmt.Sprintf("all writes are blocked (%s)", block.Reason)
		case n.Name != st.Primary && !st.Service:
			_, why = st.ObserveReplica(n).Assess(maxLag)
			if why == "" && st.isAwaitedAsSemiSyncReplica(n) {
				why = "it does not acknowledge commits yet"
			}
		}
		if why != "" && st.maintenanceOf(n.Name) != nil {
			why += " (in maintenance)"
		}
		if why != "" {
			all = append(all, fmt.Sprintf("%s: %s", n.Name, why))
		}
	}
	return all
}

// isAwaitedAsSemiSyncReplica reports whether lossless mode lacks a replica, and the healthy replica n will become one.
func (st Status) isAwaitedAsSemiSyncReplica(n NodeStatus) bool {
	isEligible := n.Source == string(st.Primary) && n.DelaySeconds == 0 && n.Mode != cluster.ModeObserve && st.maintenanceOf(n.Name) == nil
	return isEligible && !n.Acks && st.Mode != cluster.ModeObserve && st.Acks.Durability == cluster.Lossless && len(st.Acks.Members) < max(st.Acks.K, 1)
}

func (st Status) whyClusterIsBusy() (all []string) {
	if st.Phase != cluster.PhaseSteady {
		all = append(all, st.Headline())
	}
	if st.Rejoin != nil {
		all = append(all, fmt.Sprintf("the %s of %s is running", st.Rejoin.Method, st.Rejoin.Node))
	}
	if st.Store.Unreachable {
		all = append(all, "the store is unreachable")
	} else if st.Store.Healthy < st.Store.Members {
		all = append(all, fmt.Sprintf("only %d of %d store members are healthy", st.Store.Healthy, st.Store.Members))
	}
	return all
}

package api

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
)

// NodeHealth is the state of a node in one word.
type NodeHealth string

// The values of NodeHealth.
const (
	NodeOK            NodeHealth = "ok"
	NodeWarning       NodeHealth = "warning"
	NodeFailed        NodeHealth = "failed" // The node's server is down, cannot replicate, or does not serve as primary.
	NodeUnreachable   NodeHealth = "unreachable"
	NodeInMaintenance NodeHealth = "maintenance"
	NodeUnknown       NodeHealth = "unknown" // The node's agent runs, but cannot report its state without the store.
)

// ReplicationState is the state of a replica's connection to its source.
type ReplicationState string

// The values of ReplicationState.
const (
	Replicating           ReplicationState = "replicating"
	ReplicationLagging    ReplicationState = "lagging"    // The lag exceeds the configured delay by more than timing.handoff.
	ReplicationConnecting ReplicationState = "connecting" // The replication I/O thread was started, but receives nothing.
	ReplicationStopped    ReplicationState = "stopped"
	ReplicationBroken     ReplicationState = "broken" // Replication has stopped with an error.
	ReplicationUnknown    ReplicationState = "unknown"
)

// nodeHealthOf returns a node's health. st.Health must already be set.
func nodeHealthOf(st Status, n NodeStatus) NodeHealth {
	hasProblem := func(matches func(Problem) bool) bool {
		return slices.ContainsFunc(st.Health.Problems, func(p Problem) bool { return slices.Contains(p.Nodes, n.Name) && matches(p) })
	}
	switch {
	case st.maintenanceOf(n.Name) != nil:
		return NodeInMaintenance
	case n.State == NodeUnknown:
		return NodeUnknown
	case n.RuntimeRole == RoleUnreachable:
		return NodeUnreachable
	case n.Role == cluster.DataRole && n.Server != cluster.ServerUp, n.Replication == ReplicationBroken,
		hasProblem(func(p Problem) bool { return p.Reason == cluster.PrimaryDown || p.Reason == cluster.CheckFailed }):
		return NodeFailed
	case n.Name == st.Primary && st.Health.State == HealthUnknown:
		return NodeUnknown
	case hasProblem(func(p Problem) bool { return p.Severity != reasons.Notice }):
		return NodeWarning
	}
	return NodeOK
}

// replicationStateOf returns the state of a node's replication, or "" if the node is not meant to
// replicate.
func replicationStateOf(s Snapshot, n NodeStatus) ReplicationState {
	if s.Settings.Service || !n.CanLag() || n.Name == s.Record.Primary {
		return ""
	}
	o := cluster.ReplicaObservation{IsAgentSilent: n.RuntimeRole == RoleUnreachable, Server: n.Server,
		Reading: s.Facts[n.Name].Value.Server.Reading(), Lag: s.lagOf(n.Name)}
	return replicationStates[o.ReplicationState(s.Settings.HandoffTimeout)]
}

var replicationStates = map[cluster.ReplicaState]ReplicationState{
	cluster.ReplicaStateUnknown:    ReplicationUnknown,
	cluster.ReplicaStateBroken:     ReplicationBroken,
	cluster.ReplicaStateStopped:    ReplicationStopped,
	cluster.ReplicaStateConnecting: ReplicationConnecting,
	cluster.ReplicaStateLagging:    ReplicationLagging,
	cluster.ReplicaStateLagUnknown: Replicating, // the status shows the lag in a field of its own
	cluster.ReplicaStateHealthy:    Replicating,
}

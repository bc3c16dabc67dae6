package api

import (
	"slices"
	"time"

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
func nodeHealthOf(s Snapshot, st Status, n NodeStatus) NodeHealth {
	hasProblem := func(matches func(Problem) bool) bool {
		return slices.ContainsFunc(st.Health.Problems, func(p Problem) bool { return slices.Contains(p.Nodes, n.Name) && matches(p) })
	}
	switch {
	case st.maintenanceOf(n.Name) != nil:
		return NodeInMaintenance
	case n.RuntimeRole == RoleUnreachable && st.Store.Unreachable && slices.Contains(s.Facts[s.Node].Value.Links, n.Name):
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
	r := s.Facts[n.Name].Value.Server.Replica
	switch {
	case s.Settings.Service || !n.CanLag() || n.Name == s.Record.Primary:
		return ""
	case n.RuntimeRole == RoleUnreachable || n.Server == cluster.ServerHung || n.Server == cluster.ServerUnknown:
		return ReplicationUnknown
	case n.Server != cluster.ServerUp || n.Source == "":
		return ReplicationStopped
	case r.Broken || r.Purged || r.Error != "" && !r.Started && !r.Receiver:
		return ReplicationBroken
	case !r.Applier || !r.Started && !r.Receiver:
		return ReplicationStopped
	case !r.Receiving:
		return ReplicationConnecting
	case s.lagOf(n.Name).Time > time.Duration(r.Delay)*time.Second+s.Settings.HandoffTimeout:
		return ReplicationLagging
	}
	return Replicating
}

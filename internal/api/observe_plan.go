package api

import "github.com/baton-db/baton/internal/core/cluster"

// ObserveModePlan describes what the agents would do if they were all in active mode. A node in
// observe mode reports the plan and executes nothing.
type ObserveModePlan struct {
	// Inferred is true if there is no cluster record and the topology was inferred from the
	// servers: Primary accepts writes and Replicas replicate from it.
	Inferred bool               `json:"supposed,omitempty"`
	Primary  cluster.NodeName   `json:"primary,omitempty"`
	Replicas []cluster.NodeName `json:"followers,omitempty"`
	// Bootstrap describes how active agents would create the first cluster record. It is nil if a
	// cluster record exists.
	Bootstrap *BootstrapPlan `json:"begin,omitempty"`
	// Changes is true if agents in active mode would change the cluster record now. Reason and
	// Detail explain the change. If there is a problem but no change, they explain why nothing
	// would change.
	Changes bool           `json:"changes"`
	Reason  cluster.Reason `json:"reason,omitempty"`
	Detail  string         `json:"detail,omitempty"`
	// Failover is the expected result of the election that would start now. It is nil if no
	// election would start.
	Failover *SwitchPlan `json:"failover,omitempty"`
	// IfLost is the expected result of an election if the primary were lost now.
	IfLost *SwitchPlan `json:"if_lost,omitempty"`
	// DataLossRisk explains why a failover could currently lose acknowledged writes. It is empty if
	// there is no such risk.
	DataLossRisk string `json:"lossy,omitempty"`
}

// BootstrapPlan describes how active agents would take over the servers.
type BootstrapPlan struct {
	// Primary is the existing primary that would be adopted. It is empty if there is none.
	Primary cluster.NodeName `json:"primary,omitempty"`
	// NeedsElection is true if no server accepts writes, so that a primary would be elected.
	NeedsElection bool           `json:"elects,omitempty"`
	Reason        cluster.Reason `json:"reason"`
	Detail        string         `json:"detail,omitempty"`
}

package node

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// UpdateServicePorts stores on which of its ports the service listens. The service counts as
// stopped unless it listens on all of them.
func (n *Node) UpdateServicePorts(ports, listening []uint16) {
	n.Server.State, n.service.Ports = cluster.ServerUp, nil
	for _, p := range ports {
		state := cluster.PortState{Port: p, Listening: slices.Contains(listening, p)}
		n.service.Ports = append(n.service.Ports, state)
		if !state.Listening {
			n.Server.State = cluster.ServerStopped
		}
	}
}

// UpdateServiceChecks stores the state of all health checks of the service.
func (n *Node) UpdateServiceChecks(checks []cluster.CheckResult) {
	n.service.Checks = slices.Clone(checks)
}

package convergence

import "github.com/baton-db/baton/internal/core/cluster"

// Logins are who is connected to a node's server, by its own list.
type Logins struct {
	Node cluster.NodeName `json:"node"`
	// Why says why nobody knows; empty: it was asked.
	Why     string  `json:"why,omitempty"`
	Clients []Login `json:"clients"`
}

// Login is one account from one host.
type Login struct {
	User        string `json:"user"`
	Host        string `json:"host"` // without the port
	Connections int    `json:"connections"`
}

package api

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// ConnectionTable lists the client connections to the primary, as known to one node.
type ConnectionTable struct {
	// Node is the node on which the connections were observed. It is empty if this node has no such
	// data.
	Node cluster.NodeName `json:"node,omitempty"`
	// Age is the time since the connections were observed.
	Age       timeline.Millis `json:"age_ms"`
	Limit     int             `json:"limit"`            // maximum number of tracked connections
	Untracked int             `json:"beyond,omitempty"` // number of connections above the limit
	// StaleReason explains why the table does not show the primary's current connections. It is
	// empty if the table is current.
	StaleReason string       `json:"why,omitempty"`
	Connections []Connection `json:"connections"`
}

// Connection is one client connection.
type Connection struct {
	Client  string          `json:"client"`   // The client's IP address and port.
	Address string          `json:"address"`  // the address that the client connected to
	Age     timeline.Millis `json:"known_ms"` // time since the connection was first seen
}

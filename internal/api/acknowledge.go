package api

import "github.com/baton-db/baton/internal/core/cluster"

// Acknowledgement records that an operator is handling a condition, so that other operators do not
// need to. It ends when the condition ends.
type Acknowledgement struct {
	Reason cluster.Reason   `json:"reason"`
	Node   cluster.NodeName `json:"node"`
	Why    string           `json:"why,omitempty"`
	By     string           `json:"by,omitempty"`
	At     string           `json:"at,omitempty"` // The time of the acknowledgement, in RFC 3339 format.
}

package api

import "github.com/baton-db/baton/internal/core/cluster"

// Acknowledgement records that an operator is handling a condition (a problem that an agent
// reports), so that other operators need not handle it. The acknowledgement ends when the condition
// ends.
type Acknowledgement struct {
	Reason cluster.Reason   `json:"reason"`
	Node   cluster.NodeName `json:"node"`
	Why    string           `json:"why,omitempty"`
	By     string           `json:"by,omitempty"`
	At     string           `json:"at,omitempty"` // The time of the acknowledgement, in RFC 3339 format.
}

// ClearedHookFailures is the response of DELETE /v1/hooks/failures.
type ClearedHookFailures struct {
	Node     cluster.NodeName `json:"node"`
	Failures []string         `json:"failures,omitempty"` // the last run of each hook that had failed
}

package cluster

import "encoding/json"

// View holds the results of one node's health checks of the data nodes.
type View struct {
	Schema   int                   `json:"schema"`
	Observer NodeName              `json:"observer"`
	Agent    string                `json:"agent"`
	Seq      uint64                `json:"seq"`
	Nodes    map[NodeName]NodeView `json:"of"`

	unknownFields map[string]json.RawMessage
}

// HealthState is the state of one health check that one node (the observer) runs against another
// node.
type HealthState string

// The states of a health check.
const (
	HealthUnknown HealthState = ""
	HealthUp      HealthState = "up"
	HealthSuspect HealthState = "suspect"
	HealthDown    HealthState = "down"
)

// NodeView holds the results of one observer's health checks of one data node.
type NodeView struct {
	Host     HealthResult `json:"host,omitzero"`     // result of the ICMP ping
	Port     HealthResult `json:"port,omitzero"`     // result of the TCP connection to the database port
	Server   HealthResult `json:"server,omitzero"`   // result of the MySQL handshake and SELECT 1, with a deadline
	Business HealthResult `json:"business,omitzero"` // result of the user-defined SQL check

	Unreached UnreachedService `json:"unreached,omitzero"`
}

// UnreachedService reports that the service of the active node has not answered the observer once
// in an epoch, although the VIP has had time to move. NodeView.Port has no state meanwhile.
type UnreachedService struct {
	Epoch Epoch `json:"epoch"`
	// AnsweredEarlier is true if the same address answered this observer in an earlier epoch.
	AnsweredEarlier bool `json:"answered_earlier,omitempty"`
}

// HealthResult is the state of one health check, with its evidence.
type HealthResult struct {
	State    HealthState `json:"state,omitempty"`
	Evidence string      `json:"evidence,omitempty"` // the last error of the health check
	Micros   int64       `json:"us,omitempty"`       // latency of the last response, in microseconds
}

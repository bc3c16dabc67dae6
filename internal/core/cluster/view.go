package cluster

import "encoding/json"

// View is what one node's observer sees of the data nodes.
type View struct {
	Schema   int                   `json:"schema"`
	Observer NodeName              `json:"observer"`
	Agent    string                `json:"agent"`
	Seq      uint64                `json:"seq"`
	Of       map[NodeName]NodeView `json:"of"`

	unknown map[string]json.RawMessage
}

// LayerState is one layer of one node as an observer judges it.
type LayerState string

// The states of a layer.
const (
	Unknown LayerState = ""
	Up      LayerState = "up"
	Suspect LayerState = "suspect"
	Down    LayerState = "down"
)

// NodeView is one observer's verdict on one data node, layer by layer.
type NodeView struct {
	Host     LayerView `json:"host,omitzero"`     // ICMP
	Port     LayerView `json:"port,omitzero"`     // TCP
	Server   LayerView `json:"server,omitzero"`   // handshake and SELECT 1, with a deadline
	Business LayerView `json:"business,omitzero"` // the user's own statement
}

// LayerView is one layer's state with its evidence.
type LayerView struct {
	State    LayerState `json:"state,omitempty"`
	Evidence string     `json:"evidence,omitempty"` // the last error
	Micros   int64      `json:"us,omitempty"`       // latency of the last answer, in microseconds
}

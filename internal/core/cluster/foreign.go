package cluster

import "fmt"

// ForeignAcks describes a primary's semi-synchronous replicas that are not nodes of the cluster.
// The server counts their acknowledgements, but they take no part in elections.
type ForeignAcks struct {
	// Count is the number of connected semi-sync replicas that are not nodes of the cluster.
	Count int `json:"count,omitempty"`
	// Replicas names the connected replicas that Baton does not manage, for operators.
	Replicas string `json:"replicas,omitempty"`
	// Uncompensated means that a client may have seen a commit succeed that only an unmanaged
	// replica acknowledged, so a failover could lose acknowledged writes. It stays set after the
	// replica has left, until the ack set holds everything committed before that.
	Uncompensated bool `json:"uncompensated,omitempty"`
}

// ConnectedReplica is a replica that has registered with a server.
type ConnectedReplica struct {
	ID   uint32 `json:"id"`             // the replica's server_id
	Host string `json:"host,omitempty"` // the replica's host as the source lists it; MySQL lists only report_host
}

func (r ConnectedReplica) String() string {
	if r.Host == "" {
		return fmt.Sprintf("server_id %d", r.ID)
	}
	return fmt.Sprintf("server_id %d at %s", r.ID, r.Host)
}

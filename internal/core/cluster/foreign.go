package cluster

import "fmt"

// ForeignAcks describes a primary's semi-synchronous replicas that are not nodes of the cluster.
// The server counts their acknowledgements, but they take no part in elections.
type ForeignAcks struct {
	// Count is the number of connected semi-sync replicas that are not nodes of the cluster.
	Count int `json:"count,omitempty"`
	// Replicas names the connected replicas that Baton does not manage, for operators.
	Replicas string `json:"replicas,omitempty"`
	// Uncompensated is true if a client may have seen a commit succeed that only a replica outside
	// the cluster acknowledged. A failover could lose that commit. After that replica disconnects,
	// the flag stays set until the cluster's own semi-sync replicas have everything committed
	// before the disconnect.
	Uncompensated bool `json:"uncompensated,omitempty"`
}

// ConnectedReplica is a replica that has registered with a server.
type ConnectedReplica struct {
	ID   uint32 `json:"id"`             // the replica's server_id
	Host string `json:"host,omitempty"` // the replica's host in the source's list of replicas; MySQL shows only report_host there
}

func (r ConnectedReplica) String() string {
	if r.Host == "" {
		return fmt.Sprintf("server_id %d", r.ID)
	}
	return fmt.Sprintf("server_id %d at %s", r.ID, r.Host)
}

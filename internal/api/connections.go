package api

import (
	"context"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Ledger is which clients are connected to the primary, as one node knows it.
type Ledger struct {
	// Node is the one on which they were seen; empty: this node knows of none.
	Node cluster.NodeName `json:"node,omitempty"`
	// Age is how long ago they were seen.
	Age    timeline.Millis `json:"age_ms"`
	Limit  int             `json:"limit"`            // how many are kept in mind
	Beyond int             `json:"beyond,omitempty"` // how many are not, because there are more
	// Why says why it is not what the primary has now; empty: it is.
	Why         string       `json:"why,omitempty"`
	Connections []Connection `json:"connections"`
}

// Connection is one of a client's.
type Connection struct {
	Client  string          `json:"client"`   // address and port
	Address string          `json:"address"`  // that it has connected to
	Known   timeline.Millis `json:"known_ms"` // for how long it has been known
}

// Ledger returns which clients are connected, as the daemon's node knows it.
func (c *Client) Ledger(ctx context.Context) (Ledger, error) {
	return get[Ledger](ctx, c, "/v1/connections")
}

func (s *Server) logins(ctx context.Context) ([]convergence.NodeLogins, error) {
	return s.Agent.Logins(ctx), nil
}

// Logins returns who is connected to the servers of all data nodes.
func (c *Client) Logins(ctx context.Context) ([]convergence.NodeLogins, error) {
	return get[[]convergence.NodeLogins](ctx, c, "/v1/logins")
}

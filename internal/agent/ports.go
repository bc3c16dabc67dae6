package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
)

// What the agent needs of its host. The interfaces are the agent's own; wire.go
// fills them with the packages that know firewalls, addresses and databases.

// Gate is the firewall in front of the database port.
type Gate interface {
	executor.Gate
	// OpenUntil opens for clients until an instant of this host's clock.
	OpenUntil(ctx context.Context, until cluster.Instant) error
}

// Addresses are the cluster's virtual addresses on this host.
type Addresses interface {
	executor.Addresses
	Extend(ctx context.Context, until cluster.Instant) error
}

// Process is the database server's process on this host.
type Process interface {
	executor.Process
	// Ending says that a process that is not alive any more is there still, and whether it
	// ends, or has ended, because somebody shut the server down.
	Ending() (ending, ordered bool)
	Start(ctx context.Context) error
}

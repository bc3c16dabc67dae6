package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
)

// The interfaces below are what the agent needs from its host. They are implemented by adapters for
// the firewall, VIP and process packages.

// Gate is the firewall in front of the database port.
type Gate interface {
	executor.Gate
	// OpenUntil opens the firewall gate to clients until the given instant of this host's clock.
	OpenUntil(ctx context.Context, until cluster.Instant) error
}

// ExpiringVIPSet manages the cluster's VIPs on this host, and can extend their lifetime.
type ExpiringVIPSet interface {
	executor.VIPSet
	Extend(ctx context.Context, until cluster.Instant) error
}

// Process is the database server's process on this host.
type Process interface {
	executor.Process
	// ExitState describes a process that is no longer alive. isExiting means that the process still
	// exists. wasShutDown means that its exit began as a requested shutdown.
	ExitState() (isExiting, wasShutDown bool)
	Start(ctx context.Context) error
}

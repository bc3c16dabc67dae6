package agent

import (
	"context"
	"slices"
	"sync"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// fallbackGate replaces the firewall gate on a host without nftables. It blocks no traffic and only
// remembers the requested mode, so that steps run in the same order as with a firewall. Baton
// instead stops clients by setting read_only and destroying their sockets, which works only while
// this agent is running. A service without a VIP also uses a fallbackGate, because it has no
// traffic to block.
type fallbackGate struct {
	mu              sync.Mutex
	mode            reconcile.GateMode
	openUntil       cluster.Instant
	blockedReplicas []cluster.NodeName
}

func (g *fallbackGate) State(context.Context) (node.GateState, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	mode := g.mode
	if leased := mode == reconcile.GateOpenLeased || mode == reconcile.GateClientsPaused; mode == "" ||
		leased && clock.Now() >= g.openUntil {
		mode = reconcile.GateClosed
	}
	return node.GateState{Mode: mode, BlockedReplicas: slices.Clone(g.blockedReplicas)}, nil
}

func (g *fallbackGate) setMode(mode reconcile.GateMode, until cluster.Instant) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mode, g.openUntil = mode, until
	return nil
}

func (g *fallbackGate) Close(context.Context) error { return g.setMode(reconcile.GateClosed, 0) }

func (g *fallbackGate) OpenReadOnly(context.Context) error {
	return g.setMode(reconcile.GateOpenRead, 0)
}

func (g *fallbackGate) OpenUntil(_ context.Context, until cluster.Instant) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.openUntil = until; g.mode != reconcile.GateClientsPaused {
		g.mode = reconcile.GateOpenLeased
	}
	return nil
}

// PauseClientTraffic only changes the gate's mode. Without a firewall, client traffic is not paused, and clients
// get read_only errors instead.
func (g *fallbackGate) PauseClientTraffic(context.Context, bool) error {
	return g.transition(reconcile.GateOpenLeased, reconcile.GateClientsPaused)
}

func (g *fallbackGate) ResumeClientTraffic(context.Context) error {
	return g.transition(reconcile.GateClientsPaused, reconcile.GateOpenLeased)
}

// transition changes the gate's mode to the argument to, but only if the current mode equals the
// argument from.
func (g *fallbackGate) transition(from, to reconcile.GateMode) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mode == from {
		g.mode = to
	}
	return nil
}

// BlockReplicas always fails, because replication cannot be blocked without a firewall. As a
// result, a replica whose server is running cannot be removed from the set of semi-sync replicas
// (the ack set).
func (g *fallbackGate) BlockReplicas(context.Context, ...cluster.NodeName) error {
	return executor.ErrNoGate
}

func (g *fallbackGate) UnblockReplicas(context.Context, ...cluster.NodeName) error { return nil }

func (g *fallbackGate) BlockReplicationSources(context.Context, ...cluster.NodeName) error {
	return executor.ErrNoGate
}

func (g *fallbackGate) UnblockReplicationSources(context.Context, ...cluster.NodeName) error {
	return nil
}

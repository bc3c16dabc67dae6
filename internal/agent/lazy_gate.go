package agent

import (
	"context"
	"sync"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/fence"
)

// lazyGate delays the installation of Baton's firewall rules on a host that Baton has never
// managed. The rules are installed only when a step needs them, in the mode that the step requests.
// An agent that starts next to a running server therefore blocks no clients while it waits for the
// other nodes' agents.
type lazyGate struct {
	open func(ctx context.Context, initial fence.Mode, until cluster.Instant) (Gate, error)

	mu   sync.Mutex
	gate Gate // the real firewall gate; nil until first needed
}

func (g *lazyGate) getOrCreate(ctx context.Context, initial fence.Mode, until cluster.Instant) (Gate, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gate != nil {
		return g.gate, nil
	}
	gate, err := g.open(ctx, initial, until)
	if err != nil {
		return nil, err
	}
	g.gate = gate
	return gate, nil
}

func (g *lazyGate) State(ctx context.Context) (node.GateState, error) {
	g.mu.Lock()
	gate := g.gate
	g.mu.Unlock()
	if gate == nil {
		return node.GateState{Mode: reconcile.GateMissing}, nil
	}
	return gate.State(ctx)
}

func (g *lazyGate) withGate(ctx context.Context, initial fence.Mode, until cluster.Instant, f func(Gate) error) error {
	gate, err := g.getOrCreate(ctx, initial, until)
	if err != nil {
		return err
	}
	return f(gate)
}

func (g *lazyGate) Close(ctx context.Context) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.Close(ctx) })
}

func (g *lazyGate) OpenReadOnly(ctx context.Context) error {
	return g.withGate(ctx, fence.ReadOnly, 0, func(gate Gate) error { return gate.OpenReadOnly(ctx) })
}

func (g *lazyGate) OpenUntil(ctx context.Context, until cluster.Instant) error {
	return g.withGate(ctx, fence.Leased, until, func(gate Gate) error { return gate.OpenUntil(ctx, until) })
}

func (g *lazyGate) PauseClientTraffic(ctx context.Context, allowResponses bool) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.PauseClientTraffic(ctx, allowResponses) })
}

func (g *lazyGate) ResumeClientTraffic(ctx context.Context) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.ResumeClientTraffic(ctx) })
}

func (g *lazyGate) BlockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.BlockReplicas(ctx, nodes...) })
}

func (g *lazyGate) UnblockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.UnblockReplicas(ctx, nodes...) })
}

func (g *lazyGate) BlockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.BlockReplicationSources(ctx, nodes...) })
}

func (g *lazyGate) UnblockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.UnblockReplicationSources(ctx, nodes...) })
}

package hostgate

import (
	"context"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// onDemandFirewallGate delays the installation of Baton's firewall rules on a host that Baton has
// never managed. The rules are installed only when a step needs them, in the mode that the step
// requests. An agent that starts next to a running server therefore blocks no clients while it
// waits for the other nodes' agents.
type onDemandFirewallGate struct {
	open func(ctx context.Context, initial fence.Mode, until cluster.Instant) (Gate, error)

	mu   clock.Mutex
	gate Gate // the real firewall gate; nil until first needed
}

// NewOnDemand returns a gate that calls open when a step first changes it.
func NewOnDemand(open func(ctx context.Context, initial fence.Mode, until cluster.Instant) (Gate, error)) Gate {
	return &onDemandFirewallGate{open: open}
}

func (g *onDemandFirewallGate) getOrCreate(ctx context.Context, initial fence.Mode, until cluster.Instant) (Gate, error) {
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

func (g *onDemandFirewallGate) State(ctx context.Context) (node.GateState, error) {
	g.mu.Lock()
	gate := g.gate
	g.mu.Unlock()
	if gate == nil {
		return node.GateState{Mode: reconcile.GateMissing}, nil
	}
	return gate.State(ctx)
}

func (g *onDemandFirewallGate) withGate(ctx context.Context, initial fence.Mode, until cluster.Instant, f func(Gate) error) error {
	gate, err := g.getOrCreate(ctx, initial, until)
	if err != nil {
		return err
	}
	return f(gate)
}

func (g *onDemandFirewallGate) Close(ctx context.Context) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.Close(ctx) })
}

func (g *onDemandFirewallGate) OpenReadOnly(ctx context.Context) error {
	return g.withGate(ctx, fence.ReadOnly, 0, func(gate Gate) error { return gate.OpenReadOnly(ctx) })
}

func (g *onDemandFirewallGate) OpenUntil(ctx context.Context, until cluster.Instant) error {
	return g.withGate(ctx, fence.Leased, until, func(gate Gate) error { return gate.OpenUntil(ctx, until) })
}

func (g *onDemandFirewallGate) PauseClientTraffic(ctx context.Context, allowResponses bool) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.PauseClientTraffic(ctx, allowResponses) })
}

func (g *onDemandFirewallGate) ResumeClientTraffic(ctx context.Context) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.ResumeClientTraffic(ctx) })
}

func (g *onDemandFirewallGate) BlockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.BlockReplicas(ctx, nodes...) })
}

func (g *onDemandFirewallGate) UnblockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.UnblockReplicas(ctx, nodes...) })
}

func (g *onDemandFirewallGate) BlockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.BlockReplicationSources(ctx, nodes...) })
}

func (g *onDemandFirewallGate) UnblockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	return g.withGate(ctx, fence.Closed, 0, func(gate Gate) error { return gate.UnblockReplicationSources(ctx, nodes...) })
}

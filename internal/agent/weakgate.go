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

// weakGate stands in on a host without nftables. It only remembers what was
// asked of it, so that the steps go in the same order; it holds nobody back.
// read_only and the destruction of sockets do that, while this agent lives.
type weakGate struct {
	mu    sync.Mutex
	mode  reconcile.GateMode
	until cluster.Instant
	cut   []cluster.NodeName
}

func (g *weakGate) State(context.Context) (node.GateState, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	mode := g.mode
	if leased := mode == reconcile.GateOpenLeased || mode == reconcile.GateHeld; mode == "" ||
		leased && clock.Now() >= g.until {
		mode = reconcile.GateClosed
	}
	return node.GateState{Mode: mode, Cut: slices.Clone(g.cut)}, nil
}

func (g *weakGate) set(mode reconcile.GateMode, until cluster.Instant) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mode, g.until = mode, until
	return nil
}

func (g *weakGate) Close(context.Context) error { return g.set(reconcile.GateClosed, 0) }

func (g *weakGate) OpenReadOnly(context.Context) error { return g.set(reconcile.GateOpenRead, 0) }

func (g *weakGate) OpenUntil(_ context.Context, until cluster.Instant) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.until = until; g.mode != reconcile.GateHeld {
		g.mode = reconcile.GateOpenLeased
	}
	return nil
}

// Hold keeps nobody waiting: read_only answers them.
func (g *weakGate) Hold(context.Context, bool) error {
	return g.turn(reconcile.GateOpenLeased, reconcile.GateHeld)
}

func (g *weakGate) Resume(context.Context) error {
	return g.turn(reconcile.GateHeld, reconcile.GateOpenLeased)
}

// turn is for a gate that is in one mode, and leaves any other alone.
func (g *weakGate) turn(from, to reconcile.GateMode) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mode == from {
		g.mode = to
	}
	return nil
}

// Cut cannot cut anything: without a gate nobody can be taken out of the ack
// set while its server runs.
func (g *weakGate) Cut(context.Context, ...cluster.NodeName) error { return executor.ErrNoGate }

func (g *weakGate) Uncut(context.Context, ...cluster.NodeName) error { return nil }

func (g *weakGate) Block(context.Context, ...cluster.NodeName) error { return executor.ErrNoGate }

func (g *weakGate) Unblock(context.Context, ...cluster.NodeName) error { return nil }

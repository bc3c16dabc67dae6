// Package hostgate provides the firewall gate that the steps of a host use: the nftables gate, and
// its substitutes for hosts that do not have it or do not need it yet.
package hostgate

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/fence"
)

// Gate is the firewall in front of the database port.
type Gate interface {
	executor.Gate
	// OpenUntil opens the firewall gate to clients until the given instant of this host's clock.
	OpenUntil(ctx context.Context, until cluster.Instant) error
}

// Firewall is a gate that the kernel enforces. See fence.Gate for the methods.
type Firewall interface {
	Gate
	DelayNewConns(ctx context.Context, localAddrs []netip.Addr, maxDelay time.Duration) error
	DiscoveredPorts() []uint16
	SetDiscoveredPorts(ctx context.Context, ports []uint16) error
	ExternalChanges() <-chan fence.ExternalFirewallChange
	Remove(context.Context) error
	Detach()
}

// OpenFirewall adopts or installs the nftables gate. peerServers are the other nodes' database servers.
func OpenFirewall(ctx context.Context, c fence.GateConfig, peerServers map[cluster.NodeName]netip.AddrPort, log *slog.Logger) (Firewall, error) {
	g, err := fence.Open(ctx, c, log)
	if err != nil {
		return nil, err
	}
	return firewallGate{g, peerServers}, nil
}

// firewallGate adapts fence.Gate to the Gate interface, which uses node names instead of addresses.
type firewallGate struct {
	*fence.Gate
	peerServers map[cluster.NodeName]netip.AddrPort // addresses of the other nodes' database servers
}

func (g firewallGate) State(ctx context.Context) (node.GateState, error) {
	s, err := g.Gate.State(ctx)
	if err != nil {
		return node.GateState{}, err
	}
	state := node.GateState{Mode: reconcile.GateMode(s.Mode), BlockedReplicas: s.BlockedReplicas, FiltersNodes: s.FiltersNodes, ExpiredAt: s.ExpiredAt}
	if s.Mode == fence.RequestsPaused || s.Mode == fence.AllTrafficPaused {
		state.Mode = reconcile.GateClientsPaused
	}
	for n, at := range g.peerServers {
		if slices.Contains(s.Blocked, at) {
			state.Blocked = append(state.Blocked, n)
		}
	}
	slices.Sort(state.Blocked)
	return state, nil
}

func (g firewallGate) BlockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	if len(nodes) == 0 {
		return nil // there is no other data node to block, for example after a recovery
	}
	return g.Gate.BlockReplicationSources(ctx, g.serverAddrs(nodes)...)
}

func (g firewallGate) UnblockReplicationSources(ctx context.Context, nodes ...cluster.NodeName) error {
	if len(nodes) == 0 {
		for n := range g.peerServers {
			nodes = append(nodes, n)
		}
	}
	return g.Gate.UnblockReplicationSources(ctx, g.serverAddrs(nodes)...)
}

func (g firewallGate) serverAddrs(nodes []cluster.NodeName) []netip.AddrPort {
	var all []netip.AddrPort
	for _, n := range nodes {
		if at, ok := g.peerServers[n]; ok {
			all = append(all, at)
		}
	}
	return all
}

// Missing returns the gate of a host that has none, such as a witness.
func Missing() Gate { return noopGate{} }

// noopGate is the placeholder for a host without a firewall gate. Every operation that would change
// the gate returns ErrNoGate.
type noopGate struct{}

func (noopGate) State(context.Context) (node.GateState, error) {
	return node.GateState{Mode: reconcile.GateMissing}, nil
}
func (noopGate) Close(context.Context) error                              { return executor.ErrNoGate }
func (noopGate) OpenReadOnly(context.Context) error                       { return executor.ErrNoGate }
func (noopGate) OpenUntil(context.Context, cluster.Instant) error         { return executor.ErrNoGate }
func (noopGate) PauseClientTraffic(context.Context, bool) error           { return executor.ErrNoGate }
func (noopGate) ResumeClientTraffic(context.Context) error                { return executor.ErrNoGate }
func (noopGate) BlockReplicas(context.Context, ...cluster.NodeName) error { return executor.ErrNoGate }
func (noopGate) UnblockReplicas(context.Context, ...cluster.NodeName) error {
	return executor.ErrNoGate
}
func (noopGate) BlockReplicationSources(context.Context, ...cluster.NodeName) error {
	return executor.ErrNoGate
}
func (noopGate) UnblockReplicationSources(context.Context, ...cluster.NodeName) error {
	return executor.ErrNoGate
}

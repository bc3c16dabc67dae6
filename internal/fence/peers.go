package fence

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
)

// BlockReplicas stops the given nodes from replicating from this server, until UnblockReplicas is
// called. Their packets to the database port are rejected with a TCP reset. All packets from that
// port to them are dropped, except resets. Their existing connections are destroyed.
func (g *Gate) BlockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	if err := g.updateBlockedReplicas(ctx, nodes, true); err != nil {
		return fmt.Errorf("block replication to %v: firewall gate %s: %w", nodes, g.table, err)
	}
	addrs := g.cfg.peerAddrs(nodes)
	err := g.destroyConns(ctx, portFilter(g.cfg.Ports, diagLocal), packetResetter.resetBothEnds, func(s diagSocket) bool {
		return slices.Contains(addrs, s.Remote.Addr()) && slices.Contains(g.cfg.LocalNodeAddrs, s.Local.Addr())
	})
	if err != nil {
		return fmt.Errorf("block replication to %v: firewall gate %s was updated, but their connections could not be destroyed: %w", nodes, g.table, err)
	}
	return nil
}

// destroyConns destroys connections that the firewall gate now blocks. Otherwise an idle replica
// would keep waiting, because it sends no packet that the gate could reset. If the kernel cannot
// destroy connections and the fallback fails too, the replica does keep waiting. That is not an
// error, because the gate still blocks the traffic.
func (g *Gate) destroyConns(ctx context.Context, filter []byte, fallback resetFallback, match func(diagSocket) bool) error {
	g.diagMu.Lock()
	defer g.diagMu.Unlock()
	_, err := destroyMatchingSockets(ctx, g.diagConn, diagQuery{states: AnyConnected, filter: filter}, maxDestroyPasses, match, fallback)
	if err != nil && g.lacksSocketDestroy {
		g.log.WarnContext(ctx, "failed to reset blocked replication connections", "err", err)
		return nil
	}
	return err
}

// UnblockReplicas allows the given nodes to replicate from this server again.
func (g *Gate) UnblockReplicas(ctx context.Context, nodes ...cluster.NodeName) error {
	if err := g.updateBlockedReplicas(ctx, nodes, false); err != nil {
		return fmt.Errorf("unblock replication to %v: firewall gate %s: %w", nodes, g.table, err)
	}
	return nil
}

func (g *Gate) updateBlockedReplicas(ctx context.Context, nodes []cluster.NodeName, block bool) error {
	for _, n := range nodes {
		if len(g.cfg.Peers[n]) == 0 {
			return fmt.Errorf("node %q is not a peer with a known address", n)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.desired.blockedReplicas = withItemsAddedOrRemoved(g.desired.blockedReplicas, nodes, block)
	return g.replaceSetElements(ctx, blockedReplicasSet, func(f ipFamily) []setElement { return f.addrElements(g.cfg.peerAddrs(g.desired.blockedReplicas)) })
}

// BlockReplicationSources stops this host from replicating from the given sources (address and
// database port), until UnblockReplicationSources is called. Packets in both directions are reset
// immediately, and existing connections are destroyed, so that a waiting replication receiver
// returns within milliseconds.
func (g *Gate) BlockReplicationSources(ctx context.Context, sources ...netip.AddrPort) error {
	if err := g.updateBlockedSources(ctx, sources, true); err != nil {
		return fmt.Errorf("block replication from %v: firewall gate %s: %w", sources, g.table, err)
	}
	var ports []uint16
	for _, s := range sources {
		ports = append(ports, s.Port())
	}
	slices.Sort(ports)
	// The firewall gate already rejects this host's packets to the sources. So the fallback can use
	// resetLocalEnds, which needs no temporary nftables table.
	err := g.destroyConns(ctx, portFilter(slices.Compact(ports), diagRemote), packetResetter.resetLocalEnds,
		func(s diagSocket) bool { return slices.Contains(sources, s.Remote) })
	if err != nil {
		return fmt.Errorf("block replication from %v: firewall gate %s was updated, but the connections could not be destroyed: %w", sources,
			g.table, err)
	}
	return nil
}

// UnblockReplicationSources allows this host to replicate from the given sources again.
func (g *Gate) UnblockReplicationSources(ctx context.Context, sources ...netip.AddrPort) error {
	if err := g.updateBlockedSources(ctx, sources, false); err != nil {
		return fmt.Errorf("unblock replication from %v: firewall gate %s: %w", sources, g.table, err)
	}
	return nil
}

func (g *Gate) updateBlockedSources(ctx context.Context, sources []netip.AddrPort, block bool) error {
	for _, s := range sources {
		if !s.IsValid() || s.Addr().Is4In6() || s.Addr().Zone() != "" || s.Port() == 0 {
			return fmt.Errorf("invalid replication source %v: use a plain IP address and a port", s)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.desired.blockedSources = withItemsAddedOrRemoved(g.desired.blockedSources, sources, block)
	return g.replaceSetElements(ctx, blockedSourcesSet, func(f ipFamily) []setElement { return f.addrPortElements(g.desired.blockedSources) })
}

// replaceSetElements atomically replaces the contents of the IPv4 and IPv6 sets with the given
// name.
func (g *Gate) replaceSetElements(ctx context.Context, name string, elems func(ipFamily) []setElement) error {
	b := newNftBatch(g.table)
	for _, f := range ipFamilies() {
		b.flushSet(name + f.familySuffix)
		b.addElements(name+f.familySuffix, elems(f))
	}
	err := b.commit(ctx, g.nftConn)
	if errors.Is(err, unix.ENOENT) {
		err = g.reinstallTable(ctx)
	}
	return err
}

// withItemsAddedOrRemoved returns a copy of list. If include is true, the copy contains each of
// items exactly once. Otherwise it contains none of them.
func withItemsAddedOrRemoved[T comparable](list, items []T, include bool) []T {
	all := slices.DeleteFunc(slices.Clone(list), func(h T) bool { return slices.Contains(items, h) })
	for _, v := range items {
		if include && !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

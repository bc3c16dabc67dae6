package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// commentDiscoveredPort is the nftables comment on the elements of databasePortsSet that come from
// SetDiscoveredPorts rather than from the configuration.
const commentDiscoveredPort = "reported by the server"

// SetDiscoveredPorts makes the firewall gate also cover server ports that are not configured, such
// as MySQL's X Protocol port. Each call replaces the previous list. After an agent restart, the new
// agent adopts the list together with the gate.
func (g *Gate) SetDiscoveredPorts(ctx context.Context, ports []uint16) error {
	ports = slices.DeleteFunc(sortedPorts(ports), func(p uint16) bool { return slices.Contains(g.cfg.Ports, p) })
	g.mu.Lock()
	defer g.mu.Unlock()
	previous := g.desired.discoveredPorts
	if slices.Equal(ports, previous) {
		return nil
	}

	g.desired.discoveredPorts = ports
	b := newNftBatch(g.table)
	b.flushSet(databasePortsSet)
	b.addElements(databasePortsSet, g.portElements())
	err := b.commit(ctx, g.nftConn)
	if errors.Is(err, unix.ENOENT) {
		err = g.reinstallTable(ctx)
	}
	if err != nil {
		g.desired.discoveredPorts = previous // restore the old list, so that the next call tries again
		return fmt.Errorf("add the ports %v to firewall gate %s: %w", ports, g.table, err)
	}
	return nil
}

// DiscoveredPorts returns the sorted ports that the last call of SetDiscoveredPorts added. That
// call may have happened before the agent restarted.
func (g *Gate) DiscoveredPorts() []uint16 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.desired.discoveredPorts)
}

func (g *Gate) portElements() []setElement {
	elements := toSetElements(g.cfg.Ports, portKey)
	for _, p := range g.desired.discoveredPorts {
		elements = append(elements, setElement{key: portKey(p), comment: commentDiscoveredPort})
	}
	return elements
}

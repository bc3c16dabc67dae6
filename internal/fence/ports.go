package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// commentDiscoveredPort marks the elements of databasePortsSet that are not in the configuration.
const commentDiscoveredPort = "reported by the server"

// SetDiscoveredPorts makes the firewall gate cover further ports of the server in addition to the
// configured ones, such as MySQL's X Protocol port. It replaces the previous list. The next agent
// adopts the list with the gate.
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
		g.desired.discoveredPorts = previous // so that the next call tries again
		return fmt.Errorf("add the ports %v to firewall gate %s: %w", ports, g.table, err)
	}
	return nil
}

// DiscoveredPorts returns the sorted ports of the last SetDiscoveredPorts, which may have been called
// by the previous agent.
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

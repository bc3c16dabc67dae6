package agent

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// The interval between two queries of the server's ports starts at minPortDiscoveryInterval and
// doubles up to maxPortDiscoveryInterval. The first queries are frequent, because MySQL opens the X
// Protocol port shortly after it starts to accept logins.
const (
	minPortDiscoveryInterval = 100 * time.Millisecond
	maxPortDiscoveryInterval = 10 * time.Second
)

// portDiscovery holds the schedule for asking the server on which ports it listens. With the zero
// value, a query is due at once. Only the goroutine that is reading the server's state may use it.
type portDiscovery struct {
	nextAt   cluster.Instant
	interval time.Duration
}

// discoverPorts asks the server on which ports it accepts clients, and adds those ports to Baton's
// firewall rules. It runs as part of each read of the server's state, so the firewall covers the
// ports of a new server process before the main loop learns that the server is up.
func (h *hostComponents) discoverPorts(ctx context.Context, server db.Server, serverResponds bool) {
	d := &h.portDiscovery
	if !serverResponds {
		d.nextAt, d.interval = 0, 0 // the server may restart with other ports
		return
	}
	if h.clock.Now() < d.nextAt {
		return
	}
	d.interval = min(max(2*d.interval, minPortDiscoveryInterval), maxPortDiscoveryInterval)
	d.nextAt = h.clock.Now().Add(d.interval)

	ports, err := server.AdditionalPorts(ctx)
	if err == nil {
		if known := h.discoveredPorts.Load(); known != nil && d.interval < maxPortDiscoveryInterval {
			// Keep the ports that are already known, because a restarted server may be about to
			// open them again.
			ports = slices.Compact(slices.Sorted(slices.Values(slices.Concat(ports, *known))))
		}
		slices.Sort(ports)
		if known := h.discoveredPorts.Swap(&ports); len(ports) > 0 && (known == nil || !slices.Equal(*known, ports)) {
			h.Log.Info("the server listens on additional ports, which the firewall gate also covers", "ports", ports)
		}
		err = h.addDiscoveredPortsToGate(ctx)
	}
	if err != nil {
		h.Log.Warn("failed to add the server's other ports to the firewall gate, will retry", "err", err)
	}
}

// addDiscoveredPortsToGate adds the server's ports to Baton's firewall rules. It does nothing until
// the firewall is set up and the ports are known.
func (h *hostComponents) addDiscoveredPortsToGate(ctx context.Context) error {
	if gate, ports := h.firewall(), h.discoveredPorts.Load(); gate != nil && ports != nil {
		return gate.SetDiscoveredPorts(ctx, *ports)
	}
	return nil
}

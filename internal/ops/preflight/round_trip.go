package preflight

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	roundTripSamples = 5
	roundTripTimeout = time.Second
)

// checkRoundTrips measures the round trip to the nodes in other sites, and compares the longest with
// the timing. It skips nodes that do not respond, and does nothing on a host that is not this node.
func checkRoundTrips(ctx context.Context, cfg *config.Config) config.Findings {
	self := cfg.Self()
	remote := slices.DeleteFunc(slices.Clone(cfg.Nodes), func(n config.Node) bool { return n.Site == self.Site })
	if len(remote) == 0 || !isLocalAddress(self.Address) {
		return nil
	}
	measured := make([]time.Duration, len(remote))
	var wg sync.WaitGroup
	for i, n := range remote {
		wg.Go(func() { measured[i] = measureRoundTrip(ctx, cfg.PeerLinkAddress(n)) })
	}
	wg.Wait()
	// A node that does not respond may be the most distant one, so its absence can only hide that the
	// timing is too fast, and must not lead to the advice to make it faster.
	longest := slices.Max(measured)
	if slices.Contains(measured, 0) && longest <= cfg.NetworkTiming().MaxRoundTrip {
		return nil
	}
	return cfg.CheckRoundTrip(longest)
}

// measureRoundTrip returns the shortest of several TCP handshakes, or 0 if the host does not
// respond. A refusal takes one round trip too, so no agent needs to run there.
func measureRoundTrip(ctx context.Context, to netip.AddrPort) (shortest time.Duration) {
	for range roundTripSamples {
		attempt, cancel := context.WithTimeout(ctx, roundTripTimeout)
		begun := clock.Now()
		err := probe.CheckPort(attempt, to.String())
		took := clock.Now().Sub(begun)
		cancel()
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
		if shortest == 0 || took < shortest {
			shortest = took
		}
	}
	return shortest
}

func isLocalAddress(ip netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // Check reports a host that cannot be inspected
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}

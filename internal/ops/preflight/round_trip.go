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

// checkRoundTrips measures the round-trip time to the nodes in other sites, and compares the
// longest time with the timing settings. It skips nodes that do not respond. It does nothing if
// this host does not have the address of the configured node.
func checkRoundTrips(ctx context.Context, cfg *config.Config) config.Findings {
	self := cfg.LocalNode()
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
	// A node that does not respond may be the most distant one. So if a measurement is missing,
	// report only timing settings that are too fast, and never advise faster settings.
	longest := slices.Max(measured)
	if slices.Contains(measured, 0) && longest <= cfg.NetworkTiming().MaxRoundTrip {
		return nil
	}
	return cfg.CheckRoundTrip(longest)
}

// measureRoundTrip returns the duration of the fastest of several TCP handshakes, or 0 if the host
// does not respond. A refused connection also takes one round trip, so the host needs no running
// agent.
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
	own, _ := net.InterfaceAddrs() // on failure, Check reports that the host cannot be inspected
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}

package lab

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/test/lab/network"
)

// routeEndpoint returns an endpoint that uses kernel routes to the loopback VIPs. The routes are on
// the witness host, which acts as a router in two networks. Every data node has an uplink in each
// network, and the client sends its packets through the witness host.

func (e *Endpoints) routeEndpoint() Endpoint {
	return Endpoint{
		Name: "route", Help: "kernel routes on the witness host to a loopback VIP, over two uplinks",
		supportsService: true,
		needsWitness:    true, needsUplinks: true,
		configEntry: func() configSection {
			var ways []configSection
			for _, n := range e.DataNodes() {
				h := e.host(n)
				for _, on := range []struct {
					host   network.Host
					metric int
				}{{h.SecondInterface(), 100}, {h, 200}} {
					ways = append(ways, configSection{"node": n, "gateway": on.host.IPv4().String(), "metric": on.metric},
						configSection{"node": n, "gateway": on.host.IPv6().String(), "metric": on.metric})
				}
			}
			return configSection{"nodes": []string{witnessName}, "route": configSection{"ways": ways}}
		},
		sysctls: func(host string) []string {
			if host != witnessName {
				return nil
			}
			// Ignore routes over an interface without carrier. By default the kernel still uses
			// them.
			return []string{"net.ipv4.conf.all.ignore_routes_with_linkdown=1", "net.ipv6.conf.all.ignore_routes_with_linkdown=1"}
		},
		ipCommands: func(host string) []string {
			if host != "cl" {
				return nil
			}
			to, w := loopbackVIPs(), e.host(witnessName)
			return []string{fmt.Sprintf("route add %s/32 via %s", to[0], w.IPv4()),
				fmt.Sprintf("route add %s/128 via %s", to[1], w.IPv6())}
		},
		clientTarget: func(ctx context.Context) (string, error) { return e.prober.probeLoopbackVIPs(ctx, "cl") },
		directTarget: func(ctx context.Context) (string, error) {
			return e.prober.routeTarget(ctx, witnessName, loopbackVIPs()[0])
		},
		redirect: func(ctx context.Context, to string) error {
			return e.net.RunIP(ctx, witnessName, fmt.Sprintf("route replace %s/32 via %s metric 100", loopbackVIPs()[0],
				e.host(to).SecondInterface().IPv4()))
		},
	}
}

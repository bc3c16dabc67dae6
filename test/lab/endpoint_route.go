package lab

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/test/lab/network"
)

// Routes to the addresses on loopback on the witness's host, which is a router in two
// networks: every data node has an uplink in each. Its client sends through it.

func (e *Endpoints) route() Endpoint {
	return Endpoint{
		Name: "route", Help: "routes on the witness's host, over two uplinks, to an address on loopback",
		witness: true, uplinks: true,
		entry: func() section {
			var ways []section
			for _, n := range e.DataNodes() {
				h := e.host(n)
				for _, on := range []struct {
					host   network.Host
					metric int
				}{{h.OnSecond(), 100}, {h, 200}} {
					ways = append(ways, section{"node": n, "gateway": on.host.IPv4().String(), "metric": on.metric},
						section{"node": n, "gateway": on.host.IPv6().String(), "metric": on.metric})
				}
			}
			return section{"nodes": []string{witnessName}, "route": section{"ways": ways}}
		},
		sysctls: func(host string) []string {
			if host != witnessName {
				return nil
			}
			// A route over a card without a carrier is no route. It is not so by default.
			return []string{"net.ipv4.conf.all.ignore_routes_with_linkdown=1", "net.ipv6.conf.all.ignore_routes_with_linkdown=1"}
		},
		links: func(host string) []string {
			if host != "cl" {
				return nil
			}
			to, w := loopbacks(), e.host(witnessName)
			return []string{fmt.Sprintf("route add %s/32 via %s", to[0], w.IPv4()),
				fmt.Sprintf("route add %s/128 via %s", to[1], w.IPv6())}
		},
		leads: func(ctx context.Context) (string, error) { return e.visitor.overLoopbacks(ctx, "cl") },
		source: func(ctx context.Context) (string, error) {
			return e.visitor.overKernel(ctx, witnessName, loopbacks()[0])
		},
		meddle: func(ctx context.Context, to string) error {
			return e.net.IP(ctx, witnessName, fmt.Sprintf("route replace %s/32 via %s metric 100", loopbacks()[0],
				e.host(to).OnSecond().IPv4()))
		},
	}
}

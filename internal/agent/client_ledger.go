package agent

import (
	"context"
	"io"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// newClientConnectionTracker creates the tracker of client connections, or returns nil if no
// connections are tracked.
func newClientConnectionTracker(env *environment, c *config.Config) *clientconn.ConnectionTracker {
	services := writerVIPAddrPorts(c)
	if len(services) == 0 || c.Conns.Limit == 0 {
		return nil
	}
	o := clientconn.Options{Self: c.Node, Services: services, Limit: c.Conns.Limit, Terms: env.settings.Terminology(), Log: env.Log,
		HasNoVIPs:    func(n cluster.NodeName) bool { return len(c.WriterVIPsOf(n)) == 0 },
		ScanInterval: func() time.Duration { return env.activeConfig().Config.Conns.Every },
		SetCondition: env.setCondition}
	if c.HasPeerTLS() {
		o.Stream = func(ctx context.Context, from cluster.NodeName) (io.ReadCloser, error) {
			return env.peerLink.Stream(ctx, from, clientconn.Path, nil)
		}
	}
	return clientconn.NewConnectionTracker(o)
}

// writerVIPAddrPorts returns the VIPs, with their client ports, that this node binds when it is the
// primary. The node's own address is left out: it is lost with the host, so connections to it
// cannot be reset after a failover.
func writerVIPAddrPorts(c *config.Config) []netip.AddrPort {
	var all []netip.AddrPort
	for _, a := range c.WriterVIPsOf(c.Node) {
		for _, port := range fencedTrafficScope(c).Ports {
			all = append(all, netip.AddrPortFrom(a.Address, port))
		}
	}
	return all
}

// ConnectionTable returns the primary's client connections as far as this node knows them. It
// implements server.Agent.
func (a *hostInspector) ConnectionTable(context.Context) (api.ConnectionTable, error) {
	l := api.ConnectionTable{Connections: []api.Connection{}}
	k := a.host.clientLedger
	if k == nil {
		l.StaleReason = "this node tracks no connections: it is a witness, it has no VIP (addresses), " +
			"or connections.limit is 0"
		return l, nil
	}

	known, now := k.Snapshot(), a.clock.Now()
	l.Limit, l.Untracked, l.StaleReason = k.Limit, known.Overflow, known.Why
	if known.At == 0 {
		return l, nil
	}
	l.Node, l.Age = known.SourceNode, timeline.Millis(now.Sub(known.At))
	for _, e := range known.Entries {
		l.Connections = append(l.Connections, api.Connection{Client: e.Remote.String(), Address: e.Local.String(),
			Age: timeline.Millis(now.Sub(e.FirstSeen))})
	}
	return l, nil
}

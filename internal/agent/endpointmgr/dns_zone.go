package endpointmgr

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/endpoint/dns/server"
)

// DNSZone is the cluster's built-in DNS zone, which this node serves.
type DNSZone struct {
	*server.Server
	maxLag            time.Duration
	fallbackToPrimary bool // route readers to the primary if no replica is healthy
	readerVIPs        []config.Address
}

// OpenDNSZone creates the zone, or returns nil if none is configured. It does not start serving.
func OpenDNSZone(c *config.Config, log *slog.Logger) *DNSZone {
	d := c.DNS
	if d.Zone == "" {
		return nil
	}

	z := server.Zone{Name: d.Zone, Cluster: c.Cluster, NameServers: d.NameServers, Primary: d.Primary,
		Replicas: d.Replicas, TTL: d.TTL, MaxStaleness: d.Stale, SiteVIPs: c.SiteVIPs()}
	if c.IsService() {
		z.SRVService = c.Cluster
	}
	for _, n := range c.Nodes {
		known := server.Node{Name: n.Name, Address: n.Address}
		if n.Role == cluster.DataRole {
			known.Port = uint16(c.ServerConfigOf(n.Name).Port)
		}
		z.Nodes = append(z.Nodes, known)
	}

	o := server.Options{Zone: z, Log: log, Secondaries: config.ParseDNSServers(d.Secondaries)}
	// Send DNS NOTIFY messages from the listen address, because secondary DNS servers identify this
	// node by that address.
	for _, listen := range c.DNSListenAddresses() {
		if at, err := netip.ParseAddrPort(listen); err == nil && !o.NotifySource.IsValid() {
			if o.NotifySource = at.Addr(); o.NotifySource.IsUnspecified() {
				o.NotifySource = c.LocalNode().Address
			}
		}
	}
	return &DNSZone{Server: server.New(o), maxLag: d.MaxLag, fallbackToPrimary: d.NoReplica == config.FallbackPrimary, readerVIPs: c.Readers.Addresses}
}

// OnTick passes the current primary and the healthy replicas to the DNS server.
func (z *DNSZone) OnTick(_ context.Context, n *node.Node, tick node.TickResult) {
	in := tick.Input
	if in.Rev == 0 {
		return
	}

	now := server.Snapshot{LastStoreContact: n.StoreContactAt, Epoch: in.Record.Epoch, Primary: n.DNSTarget(in)}
	newest := in.Rev
	for _, name := range in.Settings.DataNodes() {
		newest = max(newest, n.Cache.Facts[name].Rev)
		if _, ok := n.CanServeReads(name, in, z.maxLag); ok && name != now.Primary {
			now.Replicas = append(now.Replicas, name)
		}
	}
	if len(now.Replicas) == 0 && z.fallbackToPrimary && now.Primary != "" {
		now.Replicas = []cluster.NodeName{now.Primary}
	}
	now.ReaderVIPs = z.boundSiteReaderVIPs(n, in.Settings, now.Replicas)
	z.SetSnapshot(now.WithSerial(z.CurrentSnapshot(), newest))
}

// boundSiteReaderVIPs returns, for each node in readable, the site-specific reader VIPs that the
// node has bound. If no such VIP is bound in a site, the result omits that site's nodes, so that
// DNS publishes their own addresses.
func (z *DNSZone) boundSiteReaderVIPs(n *node.Node, settings cluster.Settings, readable []cluster.NodeName) (bound map[cluster.NodeName][]netip.Addr) {
	for _, vip := range z.readerVIPs {
		holder := slices.IndexFunc(readable, func(name cluster.NodeName) bool {
			return slices.Contains(n.Cache.Facts[name].Value.Readers, vip.Address.String())
		})
		if vip.Site == "" || holder < 0 {
			continue
		}
		if bound == nil {
			bound = map[cluster.NodeName][]netip.Addr{}
		}
		for _, name := range settings.NodesInSite(vip.Site) {
			if _, listed := bound[name]; !listed {
				bound[name] = nil
			}
		}
		bound[readable[holder]] = append(bound[readable[holder]], vip.Address)
	}
	return bound
}

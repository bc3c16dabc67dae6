package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/advise"
)

// known is what could be learned of a cluster for its clients.
type known struct {
	cluster string
	from    string // an agent, or the configuration
	missing string // why the agent tells nothing
	facts   advise.Facts
}

// clientFacts asks the agent of this host, and reads the configuration. One of them is
// enough.
func (e *Env) clientFacts(ctx context.Context) (known, error) {
	c, found := config.Load(e.config)
	if c == nil && e.socket == "" && e.remote.server == "" {
		return known{}, Usage("%w", found.Err())
	}

	k := known{}
	if c != nil {
		k = known{cluster: c.Cluster, from: e.config, facts: factsIn(c)}
	}
	daemon, err := e.daemon()
	if err != nil {
		return known{}, err
	}
	defer daemon.Close()
	st, err := daemon.Status(ctx)
	if err != nil {
		if c == nil || interrupted(ctx) {
			return known{}, err
		}
		k.missing = fmt.Sprintf("the servers were not asked: %v", err)
		return k, nil
	}

	if st.Cluster != k.cluster { // the file is about another one
		k.facts = advise.Facts{}
	}
	k.cluster, k.from = st.Cluster, string(st.Node)
	k.facts.Lease = time.Duration(st.Lease.LengthMS) * time.Millisecond
	if len(k.facts.Ways) == 0 {
		k.facts.Ways = waysOf(st)
	}
	b, err := daemon.OutageEstimate(ctx)
	if err != nil {
		k.missing = fmt.Sprintf("the servers were not asked: %v", err)
	}
	k.facts.WaitTimeout = shortestWait(b)
	return k, nil
}

// shortestWait is the wait_timeout that clients meet on one server or another.
func shortestWait(b api.OutageEstimate) (least time.Duration) {
	for _, h := range b.Hosts {
		if h.ServerLimits == nil || h.ServerLimits.Wait == nil {
			continue
		}
		if wait := time.Duration(*h.ServerLimits.Wait) * time.Second; least == 0 || wait < least {
			least = wait
		}
	}
	return least
}

// waysOf are the addresses that the primary has now.
func waysOf(st api.Status) (all []advise.Way) {
	for _, n := range st.Nodes {
		if n.Name != st.Primary {
			continue
		}
		for _, a := range n.Addresses {
			all = append(all, advise.Way{Host: a, Port: 3306, What: "a virtual address; the port is taken for granted"})
		}
	}
	return all
}

// factsIn are those that a configuration tells by itself.
func factsIn(c *config.Config) advise.Facts {
	port := c.Server.Port
	f := advise.Facts{Lease: c.Timing.Lease}
	for _, a := range c.Addresses {
		f.Ways = append(f.Ways, advise.Way{Host: a.Address.String(), Port: port, What: "a virtual address"})
	}
	for _, a := range c.Readers.Addresses {
		f.Readers = append(f.Readers, advise.Way{Host: a.Address.String(), Port: port, What: "a virtual address"})
	}
	for i := range c.Endpoints {
		addEndpoint(&f, c, i)
	}

	if d := c.DNS; d.Zone != "" {
		name := advise.Way{Port: port, Name: true, Kept: d.TTL, What: "a name that the agents answer for"}
		name.Host = d.Primary + "." + d.Zone
		f.Ways = append(f.Ways, name)
		name.Host = d.Replicas + "." + d.Zone
		f.Readers = append(f.Readers, name)
	}
	if len(c.HTTP.Listen) > 0 && c.HTTP.TLS.Cert == "" {
		at, _ := netip.ParseAddrPort(c.HTTP.Listen[0]) // it was checked when the file was read
		f.AgentPort = int(at.Port())
		for _, n := range c.Nodes {
			if n.Role == cluster.DataRole {
				f.Agents = append(f.Agents, n.Address.String())
			}
		}
	}
	return f
}

// addEndpoint adds what clients connect through. Of most proxies and cloud addresses the
// configuration knows where they are set, and not where clients find them.
func addEndpoint(f *advise.Facts, c *config.Config, i int) {
	endpoint, port := c.Endpoints[i], c.Server.Port
	name := cmp.Or(endpoint.DNS.Name, endpoint.Route53.Name, endpoint.Cloudflare.Name, endpoint.AliDNS.Name,
		endpoint.DNSPod.Name)
	switch kind := c.KindOf(i); {
	case name != "":
		f.Ways = append(f.Ways, advise.Way{Host: name, Port: port, Name: true, Kept: c.KeptFor(i), What: "a name in DNS"})
	case endpoint.AWSSecondaryIP.Address.IsValid():
		f.Ways = append(f.Ways, advise.Way{Host: endpoint.AWSSecondaryIP.Address.String(), Port: port,
			What: "an address of the cloud"})
	case endpoint.MySQLRouter.Listen != "":
		at, _ := netip.ParseAddrPort(endpoint.MySQLRouter.Listen)
		f.Ways = append(f.Ways, advise.Way{Host: at.Addr().String(), Port: int(at.Port()),
			What: "MySQL Router, for clients on its host"})
	case slices.Contains([]string{"haproxy", "proxysql", "nginx"}, kind):
		f.Proxies = append(f.Proxies, fmt.Sprintf("%s (%s)", endpoint.Name, kind))
	}
}

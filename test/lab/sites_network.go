package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/platform/realtime"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/network"
)

// relayReady is the line that the relay prints when it has attached to the TUN device.
const relayReady = "relaying packets"

// buildSiteRouter creates the networks of the sites and the router between them. It does nothing in
// a lab without routed sites.
func (l *Lab) buildSiteRouter(ctx context.Context) error {
	if !l.RoutedSites {
		return nil
	}
	sites := len(l.SiteNames())
	if err := l.Network.AddSiteRouter(ctx, siteRouterName, sites); err != nil || l.SiteRTT == 0 {
		return err
	}
	if err := l.Network.RouteThroughRelay(ctx, siteRouterName, sites); err != nil {
		return fmt.Errorf("a delay between sites needs a kernel with TUN devices and policy routing: %w", err)
	}
	if err := os.MkdirAll(l.path(siteRouterName), 0o700); err != nil {
		return fmt.Errorf("create the directory of the site router: %w", err)
	}
	p, err := l.StartOnHost(siteRouterName, "relay", l.Binary, "lab", "relay", "--dir", l.Dir, "--name", l.Name)
	if err != nil {
		return err
	}
	log := l.path(siteRouterName, "relay.log")
	return WaitProcessReady(ctx, p, "the relay between the sites runs", log, func(context.Context) error {
		if !strings.Contains(readTail(log, 400), relayReady) {
			return errors.New("the relay has not started yet")
		}
		return nil
	})
}

// RunRelay delays the packets between the sites until ctx ends.
func (l *Lab) RunRelay(ctx context.Context, out io.Writer) error {
	var relay *network.Relay
	if err := l.Network.RunOnHost(siteRouterName, func() (err error) {
		relay, err = network.OpenRelay()
		return err
	}); err != nil {
		return err
	}
	// A real network does not slow down when the hosts are busy.
	if err := realtime.Enable().Scheduling; err != nil {
		fmt.Fprintf(out, "the relay has normal priority, so the delay grows on a busy machine: %v\n", err)
	}
	fmt.Fprintln(out, relayReady)
	return relay.Run(ctx, l.SiteRTT/2)
}

// SiteDNSName is the name through which the clients of a lab with routed sites connect.
const SiteDNSName = "db.shop.test"

// publishedAddress returns the IPv4 address to which SiteDNSName points while the node is the primary:
// the VIP of its site, or its own address if that site has none.
func (l *Layout) publishedAddress(node string) netip.Addr {
	return append(l.VIPsOf(node), l.host(node).IPv4())[0]
}

// WaitForSiteName waits until clients resolve SiteDNSName to the address that leads to the given
// primary, and returns that address.
func (l *Lab) WaitForSiteName(ctx context.Context, primary string) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	want := l.publishedAddress(primary)
	return want, WaitUntil(ctx, fmt.Sprintf("%s resolves to %s", SiteDNSName, want), func(ctx context.Context) error {
		got, err := l.Prober.ResolveSiteName(ctx)
		if err == nil && !slices.Equal(got, []netip.Addr{want}) {
			err = fmt.Errorf("the name resolves to %v", got)
		}
		return err
	})
}

// ClientTarget returns the name, the file or the first VIP through which the lab's clients connect.
func (l *Layout) ClientTarget() string {
	if l.Isolation == Loopback {
		return l.primaryFile()
	}
	if l.RoutedSites {
		return SiteDNSName
	}
	return l.WriterVIPs()[0].String()
}

// addressesWithPort returns the host:port addresses through which the lab's clients connect.
func (l *Layout) addressesWithPort(port int) []string {
	if l.RoutedSites {
		return []string{net.JoinHostPort(SiteDNSName, strconv.Itoa(port))}
	}
	var all []string
	for _, a := range l.WriterVIPs() {
		all = append(all, netip.AddrPortFrom(a, uint16(port)).String())
	}
	return all
}

// dialAsClient connects from a host. For SiteDNSName it queries Unbound each time, as a client
// without its own DNS cache does. A client on a data node instead connects to the VIP of its site.
func (g labEnv) dialAsClient(ctx context.Context, host, protocol, address string) (net.Conn, error) {
	name, port, _ := net.SplitHostPort(address)
	if name != SiteDNSName {
		return g.net.DialContext(ctx, host, protocol, address)
	}
	if slices.Contains(g.DataNodes(), host) {
		return g.net.DialContext(ctx, host, protocol, net.JoinHostPort(g.publishedAddress(host).String(), port))
	}
	found, err := (&Prober{g}).resolve(ctx, host, g.ResolverAddress()+":53", bindName)
	if err != nil {
		return nil, err
	}
	return g.net.DialContext(ctx, host, protocol, net.JoinHostPort(found[0].String(), port))
}

// siteWriters returns one writer for each site VIP, on the client host of that site. It reaches a
// primary that is cut off from all other clients.
func (l *Layout) siteWriters() (all []load.LocalWriter) {
	for _, site := range l.SiteNames() {
		if vips := l.SiteVIPs(site); len(vips) > 0 {
			all = append(all, load.LocalWriter{Host: l.SiteClientHost(site), Address: netip.AddrPortFrom(vips[0], Port).String()})
		}
	}
	return all
}

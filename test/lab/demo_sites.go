package lab

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/baton-db/baton/internal/config"
)

// DemoSites demonstrates the loss of a data centre in a temporary lab with the layout of ThreeSites
// and default settings. It uses the name, the directory, the binary and the flavor of o.
func DemoSites(ctx context.Context, o Options, verbose bool, out io.Writer) error {
	o = o.withSitesOf(ThreeSites())
	o.Defaults, o.Profile = true, string(config.BalancedProfile)
	return demo{sitesDemo, o, verbose}.run(ctx, out)
}

// withSitesOf returns o with the nodes, sites and round trip of layout.
func (o Options) withSitesOf(layout Options) Options {
	o.Sites, o.Witness, o.SiteRTT = layout.Sites, layout.Witness, layout.SiteRTT
	return o
}

// RunSitesDemo cuts the power of the primary's site while clients write through the name. When the
// site has returned, it switches over to the first primary again.
func (l *Lab) RunSitesDemo(ctx context.Context, verbose bool, out io.Writer) error {
	first, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	loss, err := FaultByName("site")
	if err != nil {
		return err
	}
	show := func(f Fault, target string) (Verdict, error) {
		v, err := l.runDemoDrill(ctx, f, target, verbose, out)
		if err != nil {
			return v, err
		}
		address, err := l.WaitForSiteName(ctx, v.Primary)
		if err == nil {
			fmt.Fprintf(out, "  DNS        %s now resolves to %s, the VIP of site %s\n", SiteDNSName, address, l.SiteOf(v.Primary))
		}
		return v, err
	}

	var sites []string
	for _, site := range l.SiteNames() {
		sites = append(sites, fmt.Sprintf("%s (%s)", site, strings.Join(l.NodesInSite(site), ", ")))
	}
	fmt.Fprintf(out, "Sites: %s, with a round trip of %s between them.\n", strings.Join(sites, ", "), l.SiteRTT)
	fmt.Fprintf(out, "Clients write to %s (%s), which they resolve through Unbound and BIND.\n", SiteDNSName, l.VIPsOf(first)[0])
	fmt.Fprintf(out, "\n1. Site loss: all hosts in site %s lose power, including the primary %s.\n", l.SiteOf(first), first)
	failover, err := show(loss, first)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\n2. Switchover: site %s has returned. Moving the primary role back to %s while clients write.\n", l.SiteOf(first), first)
	switchover, err := show(l.switchoverTo(first), failover.Primary)
	if err != nil {
		return err
	}
	return checkDemoWrites(failover.Lost+switchover.Lost, failover.DoubleWriters+switchover.DoubleWriters)
}

package labcli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

// addSiteFlags adds the flags that describe a lab with routed sites.
func addSiteFlags(cmd *cobra.Command, o *lab.Options) {
	cmd.Flags().IntVar(&o.Witnesses, "witnesses", 0, "`number` of witnesses, up to 3 (w1 to w3)")
	cmd.Flags().BoolVar(&o.RoutedSites, "routed-sites", false,
		"give each of --sites its own subnet and VIPs; clients connect through the name "+lab.SiteDNSName)
	cmd.Flags().DurationVar(&o.SiteRTT, "site-rtt", 0, "round-trip `time` between sites, such as 20ms; implies --routed-sites")
	cmd.Flags().StringSliceVar(&o.SitesWithoutVIP, "sites-without-vip", nil,
		"routed `sites` in which the name points to the primary's own address")
	cmd.Flags().StringSliceVar(&o.StoreSites, "store-sites", nil,
		"the routed `sites` of et1, et2 and et3 (default: a,a,b for two sites, a,b,c for more)")
}

// newRelayCommand returns the hidden command that runs on the router between the sites.
func newRelayCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	return &cobra.Command{
		Use: "relay", Short: "Delay the packets between the sites (used by the lab)", Hidden: true, Args: cli.NoArgs,
		RunE: withRunningLab(o, func(ctx context.Context, l *lab.Lab, _ []string) error { return l.RunRelay(ctx, e.Out) }),
	}
}

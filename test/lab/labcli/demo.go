package labcli

import (
	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

func newDemoCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var verbose bool
	var service string
	cmd := &cobra.Command{
		Use: "demo", Short: "Demonstrate a failover and a switchover in a temporary lab",
		Long: `Creates a temporary lab and kills the primary's server while clients write. After the
failover, it runs a switchover back to the first node. For both, it shows the reason, the
outage and whether data was lost, as recorded by Baton and as observed by the clients.

With --service haproxy the clients write through two HAProxy hosts that share a VIP
(docs/services/haproxy.md). The demo kills the active HAProxy, then the host that took
over, and then the primary's server.`,
		Example: "  baton lab demo\n  baton lab demo --verbose\n  baton lab demo --flavor mysql\n  baton lab demo --service haproxy",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch service {
			case "":
				return lab.Demo(cmd.Context(), *o, verbose, e.Out)
			case lab.HAProxy:
				return lab.DemoHAProxy(cmd.Context(), *o, verbose, e.Out)
			}
			return cli.UsageErrorf("--service %q: there is no demo of this service; use %s, or omit the flag for the database demo", service, lab.HAProxy)
		},
	}
	addFlavorFlag(cmd, o)
	cmd.Flags().StringVar(&service, "service", "", "demonstrate the failover of this `program` in front of the database: haproxy")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "also show the steps of every node")
	return cmd
}

package cli

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/fleet"
)

// defaultFleetAddress is the default listen address of `baton fleet serve`. Its port is just below
// the agents' ports, which begin at 7480.
const defaultFleetAddress = "127.0.0.1:7479"

func newFleetServeCommand(e *Env, flags *fleetFlags) *cobra.Command {
	var listen, tokenCluster string
	var interval time.Duration
	cmd := &cobra.Command{
		Use: "serve", Short: "Serve the list of clusters as a web page, a JSON API and Prometheus targets",
		Long: `Polls all clusters and serves their state, read-only, until it is interrupted:

  /              the web page, worst cluster first
  /clusters      the list as JSON; without a token, free text is withheld
  /v1/clusters   the same, but only with a token
  /v1/catalogue  the rows of ` + "`baton fleet export`" + `, only with a token
  /targets       all agents, for the HTTP service discovery of Prometheus
  /health        whether this server can read its clusters and write its catalogue

Users log in with the tokens of the cluster that --token-cluster names. The block http of
the fleet file configures TLS and single sign-on, and its block catalogue names a table that
this command keeps current. Changes to the list of clusters apply without a restart.`,
		Example: "  baton fleet serve\n  baton fleet serve --listen 10.0.0.5:7479 --token-cluster shop",
		Args:    NoArgs,
		RunE: flags.withFleet(func(ctx context.Context, all *fleet.Fleet, filter fleet.Filter, _ []string) error {
			if interval <= 0 {
				return UsageErrorf("--interval must be positive, such as 5s")
			}
			var file fleet.File
			if path := flags.sources().File; path != "" {
				var err error
				if file, err = fleet.LoadFile(path); err != nil {
					return UsageErrorf("%w", err)
				}
			}
			file.HTTP.Listen = cmp.Or(listen, file.HTTP.Listen, defaultFleetAddress)
			file.HTTP.TokenCluster = cmp.Or(tokenCluster, file.HTTP.TokenCluster)
			return e.wiring.ServeFleet(ctx, fleet.ServeOptions{Fleet: all, Filter: filter, Interval: interval, HTTP: file.HTTP, Catalogue: file.Catalogue})
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "", "`address` to listen on (default: http.listen in the fleet file, or "+defaultFleetAddress+")")
	cmd.Flags().StringVar(&tokenCluster, "token-cluster", "", "accept the tokens of the cluster of this `name` (default: http.token_cluster in the fleet file)")
	cmd.Flags().DurationVar(&interval, "interval", 5*time.Second, "`duration` between two queries of a cluster")
	return cmd
}

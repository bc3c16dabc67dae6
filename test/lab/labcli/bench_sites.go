package labcli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

func newBenchSitesCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use: "bench-sites", Short: "Measure failovers, recovery and commit latency across sites",
		Long: `Creates a temporary lab with two data centres and a witness in a third site. It measures
the outage when the primary's host is lost and when its whole site is lost, and the commit
latency with and without acknowledgements from the other site. In further labs with two
sites, it measures the time from the start of ` + "`baton recover`" + ` to the first write.

The clients are outside all sites and connect through a DNS name, unless a row says otherwise.`,
		Example: "  baton lab bench-sites\n  baton lab bench-sites --runs 1 --site-rtt 50ms --flavor mysql -o json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runs < 1 {
				return cli.UsageErrorf("--runs %d: use one or more", runs)
			}
			r, failed := lab.BenchSites(cmd.Context(), *o, runs, e.Err)
			switch {
			case errors.Is(failed, lab.ErrInvalidOptions):
				return cli.UsageErrorf("%w", failed)
			case r.HostLost.Runs == 0:
				return failed
			case e.IsJSONOutput():
				return errors.Join(e.PrintJSONLine(r), failed)
			}
			return errors.Join(printSitesResult(e, r), failed)
		},
	}
	addFlavorFlag(cmd, o)
	cmd.Flags().IntVar(&runs, "runs", 3, "`number` of runs of each fault")
	cmd.Flags().StringVar(&o.Profile, "profile", "", "timing profile: short, fast, balanced or wan (default: balanced with the lease that baton doctor recommends for 20 ms)")
	cmd.Flags().DurationVar(&o.SiteRTT, "site-rtt", 0, "round-trip `time` between sites (default: "+lab.DefaultSiteRTT.String()+")")
	return cmd
}

// printSitesResult prints one row for each measurement that has completed at least one run.
func printSitesResult(e *cli.Env, r lab.SitesBenchResult) error {
	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "MEASUREMENT\tRUNS\tMIN\tMEDIAN\tMAX\tLOST\tSPLIT-BRAIN\tWRITES")
	row := func(title string, b lab.BenchResult, took lab.Range) {
		if b.Runs > 0 {
			fmt.Fprintf(w, "%s\t%d\t%.0f ms\t%.0f ms\t%.0f ms\t%d\t%d\t%d\n", title, b.Runs, took.Min, took.Median, took.Max,
				b.Lost, b.DoubleWriters, b.Acknowledged)
		}
	}
	row("host lost, client in its site", r.HostLost, r.HostLostInSiteMS)
	row("host lost", r.HostLost, r.HostLost.OutageMS)
	row("site lost, including the TTL", r.SiteLost, r.SiteLost.OutageMS)
	row("recover, until the first write", r.Recovery, r.Recovery.OutageMS)

	footer := "\n"
	if across, local := r.CommitAcrossMS.Median, r.CommitLocalMS.Median; local > 0 {
		footer += fmt.Sprintf("median commit latency: %.1f ms across sites, %.1f ms within the site; the difference is %.2f round trips\n",
			across, local, (across-local)/r.RTTMS)
	}
	footer += fmt.Sprintf("%s, profile %s, round trip of %g ms between sites, DNS TTL of %g s\n", r.Flavor, r.Profile, r.RTTMS, r.TTLMS/1000)
	return flushTable(e, w, footer+formatMachine(r.Machine))
}

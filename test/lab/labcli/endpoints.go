package labcli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

// endpointState is one line of `baton lab endpoints`.
type endpointState struct {
	Endpoint string `json:"road"`
	Target   string `json:"leads_to,omitempty"`
	Error    string `json:"why,omitempty"` // why the target could not be determined
	Help     string `json:"help"`
}

func newEndpointsCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var list strings.Builder
	for _, r := range lab.AllEndpoints() {
		byName := ""
		if r.IsOptIn() {
			byName = " (must be named explicitly; not included in " + lab.AllEndpointsKeyword + ")"
		}
		fmt.Fprintf(&list, "  %-12s %s%s\n", r.Name, r.Help, byName)
	}
	return &cobra.Command{
		Use: "endpoints", Aliases: []string{"roads"}, Short: "Show which node each endpoint of a lab points to",
		Long: `Shows the node that each endpoint from ` + "`baton lab up --endpoints`" + ` points to. It checks as
a client would: with a DNS query, a connection through the load balancer, or a read of
the key. Available endpoints:

` + list.String(),
		Example: "  baton lab up --endpoints dns,haproxy,nginx\n  baton lab endpoints\n  baton lab endpoints -o json",
		Args:    cli.NoArgs,
		RunE: withRunningLab(o, func(ctx context.Context, l *lab.Lab, _ []string) error {
			return printEndpoints(e, ctx, l)
		}),
	}
}

func printEndpoints(e *cli.Env, ctx context.Context, l *lab.Lab) error {
	all := []endpointState{}
	for _, r := range l.Endpoints.All() {
		s := endpointState{Endpoint: r.Name, Help: r.Help}
		node, err := l.Endpoints.Target(ctx, r)
		if err != nil {
			s.Error = err.Error()
		}
		s.Target = node
		all = append(all, s)
	}

	if e.IsJSONOutput() {
		return e.PrintJSON(all)
	}
	if len(all) == 0 {
		fmt.Fprintln(e.Out, "this lab has only the VIPs; use `baton lab up --endpoints` to create a lab with endpoints")
		return nil
	}
	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "ENDPOINT\tPOINTS TO\tDESCRIPTION")
	for _, s := range all {
		what := s.Help
		if s.Error != "" {
			what = cli.StripControlChars(s.Error)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", s.Endpoint, cli.DashIfEmpty(s.Target), what)
	}

	return flushTable(e, w, "")
}

// newConfigServiceCommand returns the hidden command that runs the configuration service of the
// webhook endpoint.
func newConfigServiceCommand() *cobra.Command {
	return &cobra.Command{Use: "centre ADDRESS FILE SECRET",
		Short: "Run the single-value configuration service of the webhook endpoint", Hidden: true, Args: cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			secret, err := os.ReadFile(args[2])
			if err != nil {
				return fmt.Errorf("read the secret: %w", err)
			}
			s := &http.Server{Addr: args[0], Handler: lab.ConfigServiceHandler(args[1], strings.TrimSpace(string(secret)))}
			stop := context.AfterFunc(cmd.Context(), func() { _ = s.Close() })
			defer stop()
			if err := s.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("run the configuration service on %s: %w", args[0], err)
			}
			return nil
		}}
}

// newRestartCommand returns the hidden command that a lab's agents use in place of a service
// manager to restart an endpoint's daemons.
func newRestartCommand(o *lab.Options) *cobra.Command {
	return &cobra.Command{Use: "restart ENDPOINT", Short: "Restart the daemons of an endpoint (used by the agents)",
		Hidden: true, Args: cobra.ExactArgs(1),
		RunE: withRunningLab(o, func(ctx context.Context, l *lab.Lab, args []string) error {
			for _, r := range l.Endpoints.All() {
				if r.Name == args[0] {
					return l.Endpoints.Restart(ctx, r)
				}
			}
			return cli.UsageErrorf("this lab has no endpoint %q", args[0])
		})}
}

// benchEndpoints creates a lab, measures its endpoints, and removes the lab.
func benchEndpoints(e *cli.Env, ctx context.Context, o lab.Options, faults []lab.Fault,
	runs int, pollInterval time.Duration) error {
	var results []lab.EndpointsResult
	failed := lab.WithLab(ctx, o, e.Err, func(l *lab.Lab) error {
		for _, f := range faults {
			r, err := l.BenchEndpoints(ctx, f, runs, pollInterval, e.Err)
			if r.Runs > 0 {
				results = append(results, r)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})

	for _, r := range results {
		if err := printEndpointsResult(e, r); err != nil {
			return err
		}
	}
	return failed
}

func printEndpointsResult(e *cli.Env, r lab.EndpointsResult) error {
	if e.IsJSONOutput() {
		return e.PrintJSONLine(r)
	}
	w := cli.NewTable(e.Out)
	fmt.Fprintf(w, "ENDPOINT\tFAULT\tRUNS\tSETTLED MIN\tMEDIAN\tMAX\tAGENT MEDIAN\tOBSERVED MIN\tMEDIAN\tMAX\n")
	for _, endpoint := range r.Endpoints {
		settled := "-\t-\t-\t-"
		if endpoint.AgentTime.Max > 0 || endpoint.Settled.Max > 0 {
			settled = fmt.Sprintf("%.1f\t%.1f\t%.1f\t%.1f", endpoint.Settled.Min, endpoint.Settled.Median,
				endpoint.Settled.Max, endpoint.AgentTime.Median)
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%.1f\t%.1f\t%.1f\n", endpoint.Endpoint, r.Fault, endpoint.Runs, settled,
			endpoint.Observed.Min, endpoint.Observed.Median, endpoint.Observed.Max)
	}

	fmt.Fprintf(w, "all\t%s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t\t\t\n", r.Fault, r.Runs, r.AllSettled.Min, r.AllSettled.Median,
		r.AllSettled.Max, r.Slowest.Median)
	return flushTable(e, w, "times are milliseconds after the gate opened; in the row \"all\", AGENT is the time of the slowest endpoint\n"+formatMachine(r.Machine))
}

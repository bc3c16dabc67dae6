package labcli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

func printVerdict(e *cli.Env, v lab.Verdict) error {
	w := cli.NewTable(e.Out)
	fmt.Fprintf(w, "acknowledged writes\t%d\t%s\n", v.Acknowledged, counts(v.Servers))
	open := ""
	if v.OutageOngoing {
		open = "and nothing was acknowledged any more"
	}
	fmt.Fprintf(w, "longest outage\t%.1f ms\t%s\n", v.OutageMS, open)
	for _, host := range slices.Sorted(maps.Keys(v.Hosts)) {
		fmt.Fprintf(w, "\t%.1f ms\tof the clients on %s\n", v.Hosts[host].MS, host)
	}
	fmt.Fprintf(w, "lost\t%d\tmissing at %s\n", v.Lost, cli.OrDash(v.Primary))
	fmt.Fprintf(w, "double writers\t%d\t\n", v.DoubleWriters)
	fmt.Fprintf(w, "writes that failed\t\t%s\n", counts(v.Failures))
	fmt.Fprintf(w, "plain connects\t%d\tfailed: %s; %d ended during the login; %d took 1 s or more\n",
		v.Connects.Total, counts(v.Connects.Failed), v.Connects.Logins, v.Connects.Slow)
	fmt.Fprintf(w, "writers' connects\t%d\tfailed: %s; %d ended during the login\n", v.Reconnects.Total,
		counts(v.Reconnects.Failed), v.Reconnects.Logins)
	fmt.Fprintf(w, "idle connections\t%d\t%d learnt of their end, %d know of none\n", v.Idle.Total,
		v.Idle.Learned, v.Idle.Unaware)
	return finish(e, w, "")
}

// counts shows how many of what, the most first.
func counts[K ~string](n map[K]int) string {
	var parts []string
	for _, k := range byCount(n) {
		parts = append(parts, fmt.Sprintf("%d %s", n[k], k))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

func newBenchCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	var faults []string
	var runs int
	var look time.Duration
	var idle idleOptions
	var clients load.Options
	var workload workloadOptions
	cmd := &cobra.Command{
		Use: "bench", Short: "Measure the outage that clients see, fault by fault",
		Long: `Builds a lab of its own and runs each fault again and again under load: break,
wait until clients write elsewhere, heal, wait until all replicas follow. With
-o json every fault is one object on one line.

With --endpoints no client writes: what is measured is how long each endpoint takes, from the
opening of the new primary's gate, until it leads there. Milliseconds; OWN is what the
agent worked on the endpoint, SEEN is what somebody outside saw of it, who asks every
--look: those who ask share the machine with what they look at.

With --idle nothing is broken: what each agent takes of its host is measured,
the member of the store in it included, in several spans of --seconds.` + workloadHelp,
		Example: "  baton lab bench --fault crash --runs 10\n  baton lab bench --fault crash,power,switchover --runs 10 -o json\n  baton lab bench --fault partition --runs 3 --with keepalived\n  baton lab bench --idle --profile balanced --seconds 20\n  baton lab bench --endpoints all --fault switchover,crash --runs 10\n  baton lab bench --workload sysbench --defaults --runs 3\n  baton lab bench --workload sysbench --measure lag --lag 0s,10s --runs 1",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := workload.check(cmd, *o); err != nil {
				return err
			}
			if workload.name != "" && !cmd.Flags().Changed("fault") {
				faults = []string{"crash", "power"}
			}
			switch {
			case runs < 1:
				return cli.UsageErrorf("--runs %d: use one or more", runs)
			case clients.Pace <= 0:
				return cli.UsageErrorf("--pace %s: use more than 0", clients.Pace)
			case idle.seconds < 1:
				return cli.UsageErrorf("--seconds %d: use one or more", idle.seconds)
			case look < time.Millisecond:
				return cli.UsageErrorf("--look %s: use 1ms or more", look)
			case idle.on && cmd.Flags().Changed("fault"):
				return cli.UsageErrorf("--idle breaks nothing: use it without --fault")
			case idle.on:
				return benchIdle(e, cmd.Context(), *o, runs, idle)
			}

			var wanted []lab.Fault
			for _, name := range faults {
				f, err := lab.FaultByName(name)
				if err != nil {
					return cli.UsageErrorf("%w", err)
				}
				wanted = append(wanted, f)
			}

			if workload.name != "" {
				workload.Runs, workload.Span = runs, time.Duration(idle.seconds)*time.Second
				workload.Faults, workload.Clients = wanted, clients
				return benchWorkload(e, cmd.Context(), *o, workload.LoadBenchOptions)
			}
			if len(o.Endpoints) > 0 {
				return benchEndpoints(e, cmd.Context(), *o, wanted, runs, look)
			}
			return bench(e, cmd.Context(), *o, wanted, runs, clients)
		},
	}

	cmd.Flags().StringSliceVar(&faults, "fault", []string{"crash"}, "`faults` to measure, in this order")
	cmd.Flags().IntVar(&runs, "runs", 10, "runs of each")
	cmd.Flags().DurationVar(&clients.Connect, "connect", 250*time.Millisecond, "`time` after which clients give up a connect")
	cmd.Flags().DurationVar(&clients.Pace, "pace", 10*time.Millisecond, "each client begins a write at most this often")
	cmd.Flags().BoolVar(&idle.on, "idle", false, "measure what each agent costs while nothing happens")
	cmd.Flags().IntVar(&idle.seconds, "seconds", 10, "with --idle or --workload: `length` of each run")
	cmd.Flags().BoolVar(&idle.load, "load", false, "with --idle: clients write meanwhile")
	cmd.Flags().DurationVar(&look, "look", 10*time.Millisecond, "with --endpoints: how `often` each is asked from outside")
	workload.addFlags(cmd)
	shapeFlags(cmd, o)
	withFlag(cmd, o)
	cmd.Flags().Lookup("with").Usage = "who moves the primary: baton, or keepalived as the yardstick"
	return cmd
}

// bench builds a lab, measures and takes the lab away. What was measured
// before something went wrong is printed all the same.
func bench(e *cli.Env, ctx context.Context, o lab.Options, faults []lab.Fault, runs int, clients load.Options) error {
	var results []lab.BenchResult
	failed := lab.WithLab(ctx, o, e.Err, func(l *lab.Lab) error {
		for _, f := range faults {
			r, err := l.Bench(ctx, f, runs, clients, e.Err)
			if r.Runs > 0 {
				results = append(results, r)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})

	if e.JSON() {
		for _, r := range results {
			if err := e.PrintJSONLine(r); err != nil {
				return err
			}
		}
		return failed
	}

	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "FAULT\tWITH\tRUNS\tOUTAGE MIN\tMEDIAN\tMAX\tLOST\tDOUBLE\tWRITES\tCONNECTS FAILED\tSLOW\tLOGINS ENDED")
	for _, r := range results {
		fmt.Fprintf(w, "%s\t%s\t%d\t%.0f ms\t%.0f ms\t%.0f ms\t%d\t%d\t%d\t%d\t%d\t%d\n", r.Fault, r.Manager, r.Runs,
			r.OutageMS.Min, r.OutageMS.Median, r.OutageMS.Max, r.Lost, r.DoubleWriters, r.Acknowledged, r.FailedConnects,
			r.SlowConnects, r.AbortedLogins)
	}

	below := ""
	if len(results) > 0 {
		m := results[0].Machine
		m.LoadAfter = results[len(results)-1].Machine.LoadAfter
		below = measuredOn(m)
	}

	return errors.Join(finish(e, w, below), failed)
}

func newDemoCommand(e *cli.Env, o *lab.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "demo", Short: "Show a crash of the primary and a switch back, and clean up",
		Example: "  baton lab demo\n  baton lab demo --flavor mysql",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return lab.Demo(cmd.Context(), *o, e.Out)
		},
	}
	flavorFlag(cmd, o)
	return cmd
}

// newServerCommand is what a lab's agents have in place of a service
// manager.
func newServerCommand(o *lab.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "server", Short: "Start or stop a server of a lab, as its agent does",
		Hidden: true, Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	add := func(use, short string, args int, do func(context.Context, *lab.Lab, []string) error) {
		cmd.AddCommand(&cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(args), RunE: onLab(o, do)})
	}
	add("start NODE", "Start a server and wait until it takes connections", 1,
		func(ctx context.Context, l *lab.Lab, args []string) error { return l.Servers.Start(ctx, args[0]) })
	add("stop NODE", "Shut a server down", 1,
		func(ctx context.Context, l *lab.Lab, args []string) error { return l.Servers.Stop(ctx, args[0]) })
	add("wipe NODE", "Kill a server and empty its data directory, as on a new host", 1,
		func(ctx context.Context, l *lab.Lab, args []string) error { return l.DataDirs.Wipe(ctx, args[0]) })
	add("hold NODE WHAT", "Hold a lock or all connections at a server until the end", 2,
		func(ctx context.Context, l *lab.Lab, args []string) error {
			return l.Sessions.Hold(ctx, args[0], args[1])
		})
	return cmd
}

// byCount sorts keys: the most frequent first, then by name.
func byCount[K ~string](n map[K]int) []K {
	return slices.SortedFunc(maps.Keys(n), func(a, b K) int {
		return cmp.Or(cmp.Compare(n[b], n[a]), cmp.Compare(a, b))
	})
}

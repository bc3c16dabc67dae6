package labcli

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

// idleOptions holds the flags of `baton lab bench --idle`.
type idleOptions struct {
	enabled, load bool
	seconds       int
}

// benchIdle creates a lab, measures the resource usage of its agents, and removes the lab.
func benchIdle(e *cli.Env, ctx context.Context, o lab.Options, runs int, idle idleOptions) error {
	var usages []lab.AgentUsage
	err := lab.WithLab(ctx, o, e.Err, func(l *lab.Lab) (err error) {
		usages, err = l.BenchIdle(ctx, runs, time.Duration(idle.seconds)*time.Second, idle.load, e.Err)
		return err
	})
	if err != nil {
		return err
	}
	return printAgentUsage(e, usages)
}

func printAgentUsage(e *cli.Env, usages []lab.AgentUsage) error {
	if e.IsJSONOutput() {
		for _, b := range usages {
			if err := e.PrintJSONLine(b); err != nil {
				return err
			}
		}
		return nil
	}

	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "NODE\tROLE\tPROFILE\tCPU MIN\tMEDIAN\tMAX\tRSS\tPSS\tTHREADS\tSTORE WRITES\tWAKE-UPS\tDISK")
	for _, b := range usages {
		fmt.Fprintf(w, "%s\t%s\t%s\t%.1f %%\t%.1f %%\t%.1f %%\t%.0f MB\t%.0f MB\t%.0f\t%.1f/s\t%.0f/s\t%.0f kB/s\n", b.Node,
			b.Role, b.Profile,
			b.CPU.Min, b.CPU.Median, b.CPU.Max, b.Resident, b.Proportional, b.Threads, b.StoreWrites, b.Wakeups, b.DiskKB)
	}

	b := usages[0] // a lab always has at least one node
	return flushTable(e, w, fmt.Sprintf("%d runs of %.0f s, CPU as a percentage of one core; %s", b.Runs, b.Seconds,
		formatMachine(b.Machine)))
}

package labcli

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

// idleOptions are what `baton lab bench --idle` was told.
type idleOptions struct {
	on, load bool
	seconds  int
}

// benchIdle builds a lab, measures what its agents cost, and takes it away.
func benchIdle(e *cli.Env, ctx context.Context, o lab.Options, runs int, idle idleOptions) error {
	var burdens []lab.AgentUsage
	err := lab.WithLab(ctx, o, e.Err, func(l *lab.Lab) (err error) {
		burdens, err = l.BenchIdle(ctx, runs, time.Duration(idle.seconds)*time.Second, idle.load, e.Err)
		return err
	})
	if err != nil {
		return err
	}
	return printBurdens(e, burdens)
}

func printBurdens(e *cli.Env, burdens []lab.AgentUsage) error {
	if e.JSON() {
		for _, b := range burdens {
			if err := e.PrintJSONLine(b); err != nil {
				return err
			}
		}
		return nil
	}

	w := cli.NewTable(e.Out)
	fmt.Fprintln(w, "NODE\tPART\tPROFILE\tCPU MIN\tMEDIAN\tMAX\tRESIDENT\tPROPORTIONAL\tTHREADS\tSTORE WRITES\tWAKE-UPS\tDISK")
	for _, b := range burdens {
		fmt.Fprintf(w, "%s\t%s\t%s\t%.1f %%\t%.1f %%\t%.1f %%\t%.0f MB\t%.0f MB\t%.0f\t%.1f/s\t%.0f/s\t%.0f kB/s\n", b.Node,
			b.Role, b.Profile,
			b.CPU.Min, b.CPU.Median, b.CPU.Max, b.Resident, b.Proportional, b.Threads, b.StoreWrites, b.Wakeups, b.DiskKB)
	}

	b := burdens[0] // a lab has nodes
	return finish(e, w, fmt.Sprintf("%d runs of %.0f s, CPU as a part of one core; %s", b.Runs, b.Seconds,
		measuredOn(b.Machine)))
}

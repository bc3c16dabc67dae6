package labcli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/test/lab"
)

const serviceBenchHelp = `

With --service, HTTP clients send requests to a pair of HAProxy or nginx hosts. The command
measures the faults crash, switchover, power and partition-split, and a series of reloads, in
the profiles balanced and short. --with keepalived adds keepalived with an advert_int of 1 s
and of 0.1 s to the same table. With -o json, each column is one JSON object on one line.`

// serviceBenchFlags holds the flags of `baton lab bench --service`.
type serviceBenchFlags struct {
	serviceFlags
	lab.ServiceBenchOptions
}

func (s *serviceBenchFlags) addTo(cmd *cobra.Command) {
	s.serviceFlags.addTo(cmd)
	cmd.Flags().IntVar(&s.Reloads, "reloads", 100, "with --service: `number` of reloads under load")
	cmd.Flags().BoolVar(&s.Database, "database", false,
		"with --service: also measure the loss of a host in a database cluster of each profile")
}

// validate returns a usage error that lists every invalid or conflicting flag.
func (s *serviceBenchFlags) validate(cmd *cobra.Command, o lab.Options) error {
	var problems []string
	refuse := func(format string, names ...string) {
		for _, name := range names {
			if cmd.Flags().Changed(name) {
				problems = append(problems, fmt.Sprintf(format, name))
			}
		}
	}
	if o.Service == nil {
		refuse("--%s needs --service", "reloads", "database")
	} else {
		refuse("--service cannot be combined with --%s", "idle", "load", "workload", "endpoints", "roads", "connect", "pace", "seconds", "look")
		if s.Reloads < 0 {
			problems = append(problems, fmt.Sprintf("--reloads %d: use 0 or more", s.Reloads))
		}
		if o.Manager != lab.ManagerBaton && o.Manager != lab.ManagerKeepalived {
			problems = append(problems, fmt.Sprintf("--with %s: use %s or %s", o.Manager, lab.ManagerBaton, lab.ManagerKeepalived))
		}
	}
	if len(problems) > 0 {
		return cli.UsageErrorf("%s", strings.Join(problems, "; "))
	}
	return nil
}

// defaultServiceFaults returns the faults that are measured unless the user names others.
func defaultServiceFaults() []string {
	return []string{"crash", "switchover", "power", "partition-split"}
}

// benchService runs the benchmark of a service. After an error it still prints the results so far.
func benchService(e *cli.Env, ctx context.Context, o lab.Options, b lab.ServiceBenchOptions) error {
	b.Profiles, b.Keepalived = []string{"balanced", "short"}, o.Manager == lab.ManagerKeepalived
	if o.Profile != "" {
		b.Profiles = []string{o.Profile}
	}
	results, failed := lab.BenchService(ctx, o, b, e.Err)
	if errors.Is(failed, lab.ErrInvalidOptions) {
		failed = cli.UsageErrorf("%w", failed)
	}
	if e.IsJSONOutput() || len(results) == 0 {
		for _, r := range results {
			if err := e.PrintJSONLine(r); err != nil {
				return err
			}
		}
		return failed
	}
	return errors.Join(printServiceResults(e, b.Faults, results), failed)
}

// serviceFaultTitles describes the default faults in the table.
var serviceFaultTitles = map[string]string{
	"crash": "service killed", "power": "host lost", "partition-split": "network partition",
}

// printServiceResults prints one column for each result.
func printServiceResults(e *cli.Env, faults []lab.Fault, results []lab.ServiceBenchResult) error {
	w := cli.NewTable(e.Out)
	row := func(title string, cell func(lab.ServiceBenchResult) any) {
		fmt.Fprint(w, title)
		for _, r := range results {
			fmt.Fprint(w, "\t", cell(r))
		}
		fmt.Fprintln(w)
	}
	faultTitle := func(f lab.Fault) string {
		if title, ok := serviceFaultTitles[f.Name]; ok {
			return title
		}
		return f.Name
	}

	first := results[0]
	row(first.Service, func(r lab.ServiceBenchResult) any { return r.Manager + ", " + r.Timing })
	for _, f := range faults {
		row("outage: "+faultTitle(f), func(r lab.ServiceBenchResult) any { return formatOutage(r.OutageMS[f.Name]) })
	}
	if first.DatabaseOutageMS != nil {
		row("outage: host of a database lost", func(r lab.ServiceBenchResult) any {
			if r.DatabaseOutageMS == nil {
				return "-"
			}
			return formatOutage(*r.DatabaseOutageMS)
		})
	}
	for _, f := range faults {
		row("answered by two nodes: "+faultTitle(f), func(r lab.ServiceBenchResult) any { return r.Overlapping[f.Name] })
	}
	if first.Reloads != nil {
		title := fmt.Sprintf("%d reloads: ", first.Reloads.Count)
		row(title+"VIP moved", func(r lab.ServiceBenchResult) any { return r.Reloads.Moved })
		row(title+"failed requests", func(r lab.ServiceBenchResult) any { return r.Reloads.Failed })
	}

	machine := first.Machine
	machine.LoadAfter = results[len(results)-1].Machine.LoadAfter
	return flushTable(e, w, fmt.Sprintf("outages are the median (minimum-maximum) and requests are the sum of %d runs\n%s",
		first.Runs, formatMachine(machine)))
}

func formatOutage(r lab.Range) string {
	return fmt.Sprintf("%.0f (%.0f-%.0f) ms", r.Median, r.Min, r.Max)
}

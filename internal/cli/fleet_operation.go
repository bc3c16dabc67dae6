package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/operation"
)

// fleetOperation implements the commands that change many clusters, such as `baton fleet evacuate`.
// It holds their common flags and runs their common steps: select the clusters, show the plan, ask
// for confirmation, execute and report.
type fleetOperation struct {
	env  *Env
	name string // the command, such as "evacuate"
	// showsSurvival adds the column SURVIVES to the plan. The column shows whether a cluster keeps
	// working without the evacuated nodes.
	showsSurvival bool

	options                  operation.Options
	skip                     []string
	maxLag                   time.Duration
	dryRun, yes, skipRefused bool
}

// registerFlags adds the flags of every operation.
func (o *fleetOperation) registerFlags(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.Flags()
	flags.BoolVar(&o.dryRun, "dry-run", false, "show the planned steps, without changing anything")
	flags.StringSliceVar(&o.skip, "skip", nil, "leave out the clusters with these `names`")
	flags.DurationVar(&o.options.Timeout, "timeout", timeout, "how long to wait for a step that makes no progress")
}

// registerRolloutFlags adds the flags of an operation that changes one cluster after another.
func (o *fleetOperation) registerRolloutFlags(cmd *cobra.Command) {
	o.registerFlags(cmd, 10*time.Minute)
	flags := cmd.Flags()
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&o.skipRefused, "skip-refused", false, "leave out the clusters that the plan refuses or cannot reach, instead of changing nothing")
	flags.StringVar(&o.options.Canary, "canary", "", "the `cluster` to change first, before any other starts (default: the first one with a switchover)")
	flags.IntVar(&o.options.Parallel, "parallel", 1, "`number` of clusters to change at the same time, after the canary")
	flags.DurationVar(&o.options.Pause, "pause", 5*time.Second, "how long to observe a cluster after its changes, before continuing")
	flags.DurationVar(&o.maxLag, "max-lag", 5*time.Second, "replication lag up to which a replica counts as caught up")
}

// validateFlags returns a usage error that lists all invalid flags, including the given problems.
func (o *fleetOperation) validateFlags(problems ...string) error {
	add := func(isInvalid bool, text string) {
		if isInvalid {
			problems = append(problems, text)
		}
	}
	add(o.options.Parallel < 1, "--parallel must be at least 1")
	add(o.options.Pause < 0, "--pause must not be negative")
	add(o.maxLag < 0, "--max-lag must not be negative")
	add(o.options.Timeout <= 0, "--timeout must be positive, such as 10m")
	add(slices.Contains(o.skip, o.options.Canary) && o.options.Canary != "", "the canary "+o.options.Canary+" is also named in --skip")
	add(o.env.IsJSONOutput() && !o.yes && !o.dryRun, "-o json cannot ask for confirmation: add --yes or --dry-run")
	if len(problems) > 0 {
		return UsageErrorf("%s", strings.Join(problems, "; "))
	}
	return nil
}

// selectClusters returns the clusters that match the filter and are not skipped.
func (o *fleetOperation) selectClusters(ctx context.Context, all *fleet.Fleet, filter fleet.Filter) ([]fleet.Observation, error) {
	known, err := all.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	unknown := slices.DeleteFunc(slices.Clone(o.skip), func(name string) bool {
		return slices.ContainsFunc(known, func(c *fleet.Cluster) bool { return c.Name == name })
	})
	if len(unknown) > 0 {
		return nil, UsageErrorf("--skip: the fleet has no cluster %s; `baton fleet status` lists the clusters", strings.Join(unknown, ", "))
	}
	selected, err := all.QueryClusters(ctx, filter)
	if err != nil {
		return nil, err
	}
	selected = slices.DeleteFunc(selected, func(c fleet.Observation) bool { return slices.Contains(o.skip, c.Cluster.Name) })
	switch canary := o.options.Canary; {
	case len(selected) == 0:
		return nil, UsageErrorf("no cluster matches --site, --host, --label, --cluster and --skip; `baton fleet status` lists the clusters")
	case canary != "" && !slices.ContainsFunc(selected, func(c fleet.Observation) bool { return c.Cluster.Name == canary }):
		return nil, UsageErrorf("--canary: %s is not one of the selected clusters", canary)
	}
	return selected, nil
}

// selectAndRun selects the clusters that match the filter, and runs an operation on them. goal
// defines the operation, for example an evacuation or a pause.
func (o *fleetOperation) selectAndRun(ctx context.Context, all *fleet.Fleet, filter fleet.Filter, goal operation.Goal) error {
	selected, err := o.selectClusters(ctx, all, filter)
	if err != nil {
		return err
	}
	return o.run(ctx, selected, goal)
}

// run shows the plan, asks for confirmation, executes the plan and prints the report.
func (o *fleetOperation) run(ctx context.Context, selected []fleet.Observation, goal operation.Goal) error {
	var clusters []operation.Cluster
	for _, c := range selected {
		clusters = append(clusters, operation.Cluster{Name: c.Cluster.Name, Connect: func(ctx context.Context) (operation.Agent, error) {
			now := c.Cluster.Observe(ctx)
			return now.Client, now.Err
		}})
		for _, conflict := range c.Conflicts {
			o.env.warn("cluster %s: %s", StripControlChars(c.Cluster.Name), StripControlChars(conflict))
		}
	}
	o.options.Notify = o.showEvent
	run := operation.NewRun(goal, clusters, o.options)
	plan := run.Plan(ctx)
	if ctx.Err() != nil {
		return fmt.Errorf("plan the fleet operation: %w", ctx.Err())
	}

	planned := countResults(plan, func(r operation.Result) bool { return r.State == operation.StatePlanned })
	blocked := o.checkPlanCanStart(plan)
	if o.dryRun || blocked != nil || planned == 0 && !o.options.Independent {
		report := fleetOperationReport{Operation: o.name, DryRun: o.dryRun, Skipped: o.skip, Clusters: plan}
		if err := o.env.printResult(report, func(b *strings.Builder) { o.printPlan(b, plan) }); err != nil || blocked != nil {
			return errors.Join(err, blocked)
		}
		return errorForClusterProblems(plan)
	}
	if !o.yes || !o.options.Independent && !o.env.IsJSONOutput() {
		var b strings.Builder
		o.printPlan(&b, plan)
		if err := o.env.printText(b.String() + "\n"); err != nil {
			return err
		}
	}
	if err := o.env.askForConfirmation(o.yes, fmt.Sprintf("Change %d of %d clusters?", planned, len(plan))); err != nil {
		return err
	}

	results := run.Execute(ctx)
	report := fleetOperationReport{Operation: o.name, Executed: true, Skipped: o.skip, Clusters: results}
	if err := o.env.printResult(report, func(b *strings.Builder) { o.printReport(b, results) }); err != nil {
		return err
	}
	if isInterrupted(ctx) {
		return exitErrorf(exitInterrupted, "interrupted; run the same command again to continue")
	}
	return errorForClusterProblems(results)
}

// checkPlanCanStart returns an error if the plan has problems that prevent any change.
func (o *fleetOperation) checkPlanCanStart(plan []operation.Result) error {
	if o.options.Independent {
		return nil
	}
	if i := slices.IndexFunc(plan, func(r operation.Result) bool { return r.Cluster == o.options.Canary }); i >= 0 && plan[i].State.IsProblem() {
		return fmt.Errorf("nothing was changed, because the canary cannot start: %w", errorForClusterProblems(plan))
	}
	if err := errorForClusterProblems(plan); err != nil && !o.skipRefused {
		return fmt.Errorf("nothing was changed: %w; to leave clusters out, add --skip NAME or --skip-refused", err)
	}
	return nil
}

// errorForClusterProblems returns an error that names the clusters with a problem, or nil if there
// is none.
func errorForClusterProblems(results []operation.Result) error {
	namesByState := map[operation.State][]string{}
	changed := false
	for _, r := range results {
		namesByState[r.State], changed = append(namesByState[r.State], StripControlChars(r.Cluster)), changed || r.Changed
	}
	code := exitOK
	var parts []string
	for _, c := range []struct {
		state operation.State
		code  exitCode
	}{
		{operation.StateFailed, exitFailed}, {operation.StateTimedOut, exitTimeout},
		{operation.StateRefused, exitRefused}, {operation.StateUnreachable, exitUnreachable},
	} {
		if names := namesByState[c.state]; len(names) > 0 {
			parts = append(parts, fmt.Sprintf("%s: %s", c.state, strings.Join(names, ", ")))
			if code == exitOK {
				code = c.code
			}
		}
	}
	switch {
	case code == exitOK:
		return nil
	case code == exitRefused && changed: // The exit code exitRefused would mean that nothing was changed.
		code = exitFailed
	}
	return exitErrorf(code, "%s", strings.Join(parts, "; "))
}

// showEvent shows an event of the running operation. A step is printed as a line, whereas waiting
// appears only in the progress display.
func (o *fleetOperation) showEvent(event operation.Event) {
	if o.env.IsJSONOutput() {
		return
	}
	text := StripControlChars(event.Cluster) + ": " + StripControlChars(event.Text)
	switch event.Kind {
	case operation.EventOutput:
		fmt.Fprintf(o.env.Err, "%s %s> %s\n", time.Now().Format(time.TimeOnly), StripControlChars(event.Cluster), StripControlChars(event.Text))
		return
	case operation.EventStep, operation.EventEnded:
		if !o.options.Independent {
			fmt.Fprintf(o.env.Err, "%s %s\n", time.Now().Format(time.TimeOnly), text)
		}
	}
	o.env.progress.setStep(progressStep{text: fmt.Sprintf("%d of %d clusters finished; %s", event.Ended, event.Total, text)})
}

func countResults(results []operation.Result, matches func(operation.Result) bool) int {
	return len(slices.DeleteFunc(slices.Clone(results), func(r operation.Result) bool { return !matches(r) }))
}

package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

func newFleetStatusCommand(e *Env, flags *fleetFlags) *cobra.Command {
	var watch bool
	var interval time.Duration
	cmd := &cobra.Command{
		Use: "status", Short: "List all clusters, worst first",
		Long: `Shows one line for every cluster, and then the problems. FAILOVER says whether a failover
would work now, NODES how many agents respond, and LAG the highest replication lag.
The problems and commands are those of "baton status". A command's comment names the node
on which to run it; a command without a node runs on this host.

A cluster that does not respond is shown as unknown, also with --site or --host, because
it may have a node there. The exit code is 1 if any cluster needs attention.

With --watch, a terminal shows the current list. Otherwise the command writes a line for
every cluster that changes, or with -o json the whole list as one line per round.`,
		Example: "  baton fleet status\n  baton fleet status --watch\n  baton fleet status --host 10.0.0.11 -o json",
		Args:    NoArgs,
		RunE: flags.withFleet(func(ctx context.Context, all *fleet.Fleet, filter fleet.Filter, _ []string) error {
			if interval <= 0 {
				return UsageErrorf("--interval must be positive, such as 2s")
			}
			observations, err := all.QueryClusters(ctx, filter)
			if err != nil {
				return err
			}
			report := fleet.NewReport(observations, filter)
			if watch {
				return e.watchFleet(ctx, all, filter, report, interval)
			}
			if err := e.printResult(report, func(b *strings.Builder) { e.printFleetStatus(b, report, 0) }); err != nil {
				return err
			}
			switch {
			case report.Total == 0:
				return exitErrorf(exitFailed, "no cluster matches the filter")
			case report.OK < report.Total:
				return exitErrorf(exitFailed, "at least one cluster needs attention")
			}
			return nil
		}),
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "keep running and show every change")
	cmd.Flags().DurationVar(&interval, "interval", 2*time.Second, "`duration` between two rounds of --watch")
	return cmd
}

// maxProblemsPerCluster is the number of a cluster's root causes that are listed below the table.
const maxProblemsPerCluster = 3

// printFleetStatus prints the table of clusters and their problems. If maxLines is positive, it omits
// the lines that do not fit, so that the worst clusters stay on the screen.
func (e *Env) printFleetStatus(b *strings.Builder, r fleet.StatusReport, maxLines int) {
	var table strings.Builder
	w := NewTable(&table)
	fmt.Fprintln(w, "CLUSTER\tHEALTH\tSTATE\tFAILOVER\tPRIMARY\tSITE\tNODES\tLAG\tSERVER\tBATON\tLAST SWITCH")
	var problems, rootCauses []string
	for _, s := range r.Clusters {
		nodes, server := "", joinShortVersions(s.ServerVersions)
		if s.Nodes > 0 {
			nodes = fmt.Sprintf("%d/%d", s.Online, s.Nodes)
		}
		if s.Kind == fleet.KindService {
			server = s.Kind
		}
		primary := string(s.Primary)
		if s.LastPrimary != "" {
			primary = "last: " + string(s.LastPrimary)
		}
		cells := []string{s.Name, string(s.Health), s.State, string(s.Readiness), primary, s.Site, nodes, s.LagText(),
			server, strings.Join(s.BatonVersions, ","), formatLastPrimaryChange(s)}
		for i := range cells {
			cells[i] = DashIfEmpty(cells[i])
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
		problems, rootCauses = append(problems, e.fleetProblemLines(s, true)...), append(rootCauses, e.fleetProblemLines(s, false)...)
	}
	w.Flush() // writing to a strings.Builder cannot fail

	lines := strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n")
	for i, s := range r.Clusters {
		if s.NeedsAttention() {
			lines[i+1] = e.colorize(healthColors[s.Health], lines[i+1])
		}
	}
	room := max(maxLines/3, maxLines-len(lines)-2)
	if maxLines > 0 && len(problems)+2 > room { // one cluster's commands must not hide the other clusters
		problems = rootCauses
	}
	if len(problems) > 0 {
		problems = slices.Insert(problems, 0, "", e.colorize(bold, "needs attention"))
	}
	if maxLines > 0 {
		problems = truncateLines(problems, room)
		lines = truncateLines(lines, maxLines-len(problems)-2)
	}
	for _, line := range slices.Concat(lines, problems) {
		fmt.Fprintln(b, line)
	}
	fmt.Fprintf(b, "\n%d in total: %d ok, %d warning, %d unknown, %d critical\n", r.Total, r.OK, r.Warning, r.Unknown, r.Critical)
}

// fleetProblemLines lists a cluster's worst root causes, optionally with their critical effects and next steps.
func (e *Env) fleetProblemLines(s fleet.ClusterSummary, withDetails bool) (lines []string) {
	h := api.Health{Problems: s.Problems}
	critical := api.Health{Problems: slices.DeleteFunc(slices.Clone(s.Problems), func(p api.Problem) bool { return p.Severity != reasons.Critical })}
	roots := h.RootCauses()
	for _, p := range roots[:min(len(roots), maxProblemsPerCluster)] {
		lines = append(lines, e.colorize(severityColors[p.Severity], fmt.Sprintf("  %s: %s", s.Name, problemText(withoutProtocolCode(p), s.AgentTime))))
		if withDetails {
			lines = append(lines, e.effectAndStepLines(critical.DistinctEffectsOf(p), p.Next)...)
		}
	}
	if more := len(roots) - maxProblemsPerCluster; more > 0 {
		lines = append(lines, fmt.Sprintf("  %s: and %d more; see -o json", s.Name, more))
	}
	return lines
}

var healthColors = map[fleet.Health]string{fleet.HealthCritical: red, fleet.HealthUnknown: red, fleet.HealthWarning: yellow}

// truncateLines returns at most limit lines. If lines are omitted, the last returned line says how
// many.
func truncateLines(lines []string, limit int) []string {
	if limit = max(limit, 2); len(lines) <= limit {
		return lines
	}
	return append(lines[:limit-1:limit-1], fmt.Sprintf("(%d more lines)", len(lines)-limit+1))
}

// joinShortVersions lists sorted server versions without their suffixes, such as
// -MariaDB-0+deb12u1-log, which would make the table too wide.
func joinShortVersions(versions []string) string {
	numbers := make([]string, len(versions))
	for i, version := range versions {
		numbers[i], _, _ = strings.Cut(version, "-")
	}
	return strings.Join(slices.Compact(numbers), ",")
}

// formatLastPrimaryChange returns the kind, the start time and the duration of the last failover or
// switchover.
func formatLastPrimaryChange(s fleet.ClusterSummary) string {
	last := s.LastSwitch
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s %s, %s", last.Kind, timeline.FormatTimestamp(last.At), last.OutageText())
}

// watchFleet shows the fleet until the user interrupts the command. It keeps running while the fleet
// file is invalid, but then shows the error instead of the previous list.
func (e *Env) watchFleet(ctx context.Context, all *fleet.Fleet, filter fleet.Filter, report fleet.StatusReport, interval time.Duration) error {
	var surveyErr, err error
	shown := map[string]string{}
	for {
		now := timeline.FormatTimestamp(time.Now().UTC().Format(time.RFC3339))
		switch {
		case e.IsJSONOutput() && surveyErr != nil:
			err = e.PrintJSONLine(map[string]string{"error": surveyErr.Error()})
		case e.IsJSONOutput():
			err = e.PrintJSONLine(report)
		case e.IsTerminal:
			var b strings.Builder
			fmt.Fprintf(&b, "%s%s\n", clearScreen, now)
			if surveyErr != nil {
				fmt.Fprintln(&b, e.colorize(red, StripControlChars(surveyErr.Error())))
			} else {
				e.printFleetStatus(&b, report, max(e.height()-2, 0))
			}
			err = e.printText(b.String())
		default:
			current := describeClusters(report, surveyErr)
			err, shown = e.printText(changedLines(now, shown, current)), current
		}
		if err != nil || !clock.Sleep(ctx, interval) {
			return err
		}
		var observations []fleet.Observation
		if observations, surveyErr = all.QueryClusters(ctx, filter); ctx.Err() != nil {
			return nil // an interrupt is the normal way to end a watch
		}
		report = fleet.NewReport(observations, filter)
	}
}

// describeClusters returns one status line per cluster, keyed by cluster name. The lines omit
// values that change constantly, such as the replication lag.
func describeClusters(r fleet.StatusReport, surveyErr error) map[string]string {
	lines := map[string]string{}
	if surveyErr != nil {
		lines["error"] = StripControlChars(surveyErr.Error())
	}
	for _, s := range r.Clusters {
		text := fmt.Sprintf("%s, %s", s.Health, s.State)
		if s.State == fleet.StateUnknown {
			text = fmt.Sprintf("%s: %s", s.State, s.Attention[0])
		}
		if s.Primary != "" {
			text += fmt.Sprintf(" on %s, epoch %d, failover %s", s.Primary, s.Epoch, s.Readiness)
		}
		for _, p := range s.Attention {
			if p.Reason != "" {
				p.Detail = ""
			}
			if s.State != fleet.StateUnknown {
				text += "; " + p.String()
			}
		}
		lines[s.Name] = StripControlChars(text)
	}
	return lines
}

// changedLines returns the lines that differ between two results of describeClusters.
func changedLines(now string, before, after map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[name]; !ok {
			fmt.Fprintf(&b, "%s %s: no longer listed\n", now, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if after[name] != before[name] {
			fmt.Fprintf(&b, "%s %s: %s\n", now, name, after[name])
		}
	}
	return b.String()
}

package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newStatusCommand(e *Env) *cobra.Command {
	var watch, nagios bool
	var wait, maxLag time.Duration
	cmd := &cobra.Command{
		Use: "status", Short: "Show whether clients can write, the problems, and what to do",
		Annotations: Properties{ReadOnly: true}.Annotations(),
		Long: `Shows the cluster as seen by this host's agent. The first line says whether clients can
write. Each root cause is listed once, with its effects and with commands: "check" changes
nothing, "repair" ends the problem, and "last-resort" can lose data. "manual" names work
for which there is no command, and "wait" means that the problem ends without you.

With --watch, a terminal is redrawn on every change; other outputs get one line per change.

With --nagios, the exit code is 0 if the cluster is healthy, 1 for a warning, 2 for a
critical problem, an outage or a lost quorum, and 3 if the agent does not respond or the
command line is invalid.

With --wait, the status is shown once the cluster is stable: a primary accepts writes, and
every other server, even one in maintenance, receives and applies its transactions and is
known to lag by at most --max-lag plus its configured delay. In lossless mode, a replica must
acknowledge commits. Other problems must be unchanged for 3 s. After two minutes (or, with
--wait=10m, ten), the current status and the reasons are shown, and the exit code is 5.

In the table of nodes, SOURCE is the node that a server replicates from, and TX BEHIND is
the number of transactions that it lacks. ACKS shows whether it acknowledges commits, GATE
which clients its firewall admits, and LAST SEEN when its agent last reported. The last two
appear only if a gate is unusual or a report is old. An outdated value is shown as "?".

With several sites, a second table shows the VIPs of each site, its round trip from the
primary, and what would happen if it were lost now. "baton explain" gives the reasons.

In a service cluster, SERVICE shows whether the service listens on all its ports. CHECKS
shows how many health checks pass, or a check that does not, with its number of consecutive
failures. Such a cluster is stable once all nodes listen and pass their checks.`,
		Example: "  baton status\n  baton status --watch\n  baton status --wait\n  baton status -o json",
		Args:    NoArgs,
		RunE: e.withAgentClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if maxLag < 0 {
				return UsageErrorf("--max-lag %s is negative: use a duration such as 30s", maxLag)
			}
			if watch {
				return e.watchStatus(ctx, c)
			}
			st, timeoutErr, err := waitForStableStatus(ctx, c.Status, wait, maxLag)
			if err != nil {
				return err
			}
			report := newStatusReport(ctx, c, st)
			err = e.printResult(report, func(b *strings.Builder) { e.printStatus(b, st, report.Scheduled...) })
			return cmp.Or(err, timeoutErr)
		}),
	}
	showStatus := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if nagios {
			return e.runNagiosCheck(cmd, args)
		}
		return showStatus(cmd, args)
	}

	cmd.Flags().BoolVar(&nagios, "nagios", false, "print a summary and exit by health, as a Nagios plugin")
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "keep running and show every change")
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait up to this `duration` until the cluster is stable")
	cmd.Flags().Lookup("wait").NoOptDefVal = "2m"
	cmd.Flags().DurationVar(&maxLag, "max-lag", api.DefaultMaxLag, "with --wait, the replication lag up to which a replica counts as caught up")
	cmd.MarkFlagsMutuallyExclusive("watch", "wait", "nagios")
	return cmd
}

// statusReport is the output of `baton status`.
type statusReport struct {
	api.Status
	Scheduled []api.ScheduledRequest `json:"scheduled,omitempty"`
}

// newStatusReport adds the scheduled operations to the status, if the store returns them promptly.
func newStatusReport(ctx context.Context, c *api.Client, st api.Status) statusReport {
	report := statusReport{Status: st}
	if st.HasRecord && !st.Store.Unreachable {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		report.Scheduled, _ = c.ScheduledRequests(ctx) // the status must work without the store, and without a token
	}
	return report
}

// printStatus prints the cluster summary, the nodes and their problems as text.
func (e *Env) printStatus(b *strings.Builder, st api.Status, scheduled ...api.ScheduledRequest) {
	st.Health = api.AssessHealth(st) // an older agent reports no causes or steps
	e.printHealthHeadline(b, st.Cluster, st.Health)
	e.printSummary(b, st)
	for _, q := range scheduled {
		fmt.Fprintf(b, "  %-12s %s\n", "scheduled", StripControlChars(fmt.Sprintf("%s at %s, by %s; baton planned cancel %s",
			scheduledOperationText(q), timeline.FormatTimestamp(q.At), q.By, q.ID)))
	}
	if st.Service {
		printServiceTable(b, st)
	} else {
		printNodeTable(b, st)
	}
	e.printSiteTable(b, st)
	e.printHostTable(b, st)
	printEndpointTable(b, st)
	e.printPlannedSteps(b, st)
	e.printProblems(b, st.Health, st.At, st.Service)
}

// recordText describes the cluster record.
func recordText(st api.Status) string {
	text := st.RecordHeadline()
	if st.HasRecord {
		text += fmt.Sprintf(", epoch %d", st.Epoch)
	}
	if age, ok := elapsedBetween(cmp.Or(st.EpochSince, st.Since), st.At); ok {
		text += fmt.Sprintf(" for %s", age)
	}
	return text + fmt.Sprintf(" (seen from %s)", st.Node)
}

func (e *Env) printSummary(b *strings.Builder, st api.Status) {
	if st.Store.Unreachable && st.HasRecord {
		fmt.Fprintln(b, e.colorize(yellow, "  the store is unreachable from this node; this is the last known state"))
	}
	isListed := func(reason cluster.Reason, detail string) bool {
		isClusterWide := reason == cluster.ClusterPaused || reason == cluster.ClusterReleased || reason == cluster.StoreUnavailable // only the wording of the details differs
		return slices.ContainsFunc(st.Health.Problems, func(p api.Problem) bool { return p.Reason == reason && (p.Detail == detail || isClusterWide) })
	}
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintln(b, e.wrapToTerminal(fmt.Sprintf("  %-12s ", name), text))
		}
	}

	line("state", recordText(st))
	if st.Phase != cluster.PhaseSteady { // afterwards, the reason belongs to the last switch
		line("reason", statusReasonText(st.Reason, st.Detail))
	}
	if st.Health.ReachablePrimary() == "" {
		line("lease", leaseText(st))
	}
	line("checked", st.DescribeClientCheck())
	line("writes", durabilityText(st))
	if remote := st.Acks.Remote; remote != nil {
		line("latency", StripControlChars(remote.String()))
	}
	line("verified", lastVerificationText(st))
	line("store", storeText(st.Store))
	if slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return len(n.Kernel.Fallbacks) > 0 }) {
		line("kernel", kernelModeText(st.Nodes))
	}
	if lines := readinessLines(st.Readiness, st.Service); len(lines) > 0 { // the reasons are in the list of problems
		if st.Readiness.State != cluster.FailoverReady {
			lines[0] = e.colorize(yellow, lines[0])
		}
		line("failover", lines[0])
	}
	if p := st.Paused; p != nil {
		label := "paused"
		if p.IsRelease {
			label = "released"
		}
		line(label, e.colorize(yellow, StripControlChars(fmt.Sprintf("by %s at %s: %s", p.By, timeline.FormatTimestamp(p.At)+formatExpiry(p.Until),
			cmp.Or(p.Why, "no reason given")))))
	}
	for _, m := range st.Maintenance {
		line("maintenance", e.colorize(yellow, StripControlChars(
			fmt.Sprintf("%s, by %s at %s: %s", m.Node, m.By, timeline.FormatTimestamp(m.At)+formatExpiry(m.Until), cmp.Or(m.Why, "no reason given")))))
	}
	if j := st.Rejoin; j != nil {
		text := j.Rejoin.String()
		if j.At != "" { // an automatic rejoin has no request time
			text += " at " + timeline.FormatTimestamp(j.At)
		}
		line("rejoin", StripControlChars(text+": "+cmp.Or(j.Progress, "not started")))
	}

	if j := st.Rejoined; j != nil && j.Failed != "" {
		line("rejoin", e.colorize(red, StripControlChars(fmt.Sprintf("the %s of %s failed: %s", j.Method, j.Node, j.Failed))))
	}
	if len(st.HeldNodes) > 0 {
		why := "at the operator's request"
		if j := st.Rejoined; j != nil && j.Failed != "" && slices.Contains(st.HeldNodes, j.Node) {
			why = "until an operator chooses a repair: baton rejoin"
		}
		line("held", fmt.Sprintf("%s, %s", api.JoinNames(st.HeldNodes), why))
	}

	if st.Mode == cluster.ModeObserve && !st.IsReleased() {
		line("mode", e.colorize(yellow, "observe: Baton only reports what it would do"))
	}
	if w := st.ObservePlan; w != nil && !st.IsReleased() {
		for _, item := range formatObserveModePlan(*w, st.Service) {
			line(item.label, item.text)
		}
	}

	for _, waiting := range st.Waiting {
		if !isListed(waiting.For, waiting.Detail) {
			line("waits for", waitConditionText(waiting))
		}
	}
	if st.Verdict != nil && !isListed(st.Verdict.Reason, st.Verdict.Detail) && (st.HasRecord || st.ObservePlan == nil) { // The observe mode plan already shows why no action is taken.
		line("no action", statusReasonText(st.Verdict.Reason, st.Verdict.Detail))
	}
	for _, q := range st.Requests {
		line("request", requestText(q))
	}
	if l := st.LastSwitch; l != nil {
		event, result := lastPrimaryChangeText(*l, st.Terminology())
		line("last switch", StripControlChars(event))
		line("", StripControlChars(result))
	}
}

func lastPrimaryChangeText(l api.SwitchSummary, terms cluster.MessageTerminology) (event, result string) {
	history := fmt.Sprintf("; baton history %d", l.Epoch)
	outage := l.OutageText() + terms.SelectMessage(" without writes", " without service")
	if l.Ongoing {
		return fmt.Sprintf("%s from %s since %s", l.Kind, l.From, timeline.FormatTimestamp(l.At)), fmt.Sprintf("%s so far (%s)", outage, l.Reason) + history
	}
	text := string(l.Kind)
	if l.To != "" { // the history may not name the new primary yet
		text += " to " + string(l.To)
	}
	text += " at " + timeline.FormatTimestamp(l.At)
	switch l.Kind {
	case timeline.KindBootstrap:
		return text + history, ""
	case timeline.KindRecovery: // an older agent gives it the reason of a bootstrap
		return text, outage + history
	default:
		return text, fmt.Sprintf("%s (%s)", outage, l.Reason) + history
	}
}

func leaseText(st api.Status) string {
	if st.Lease.Holder == "" {
		return ""
	}
	text := fmt.Sprintf("%s, renewed %d ms ago, valid for %d ms", st.Lease.Holder, st.Lease.AgeMS, st.Lease.LengthMS)
	if st.Lease.Overdue {
		text += ", overdue"
	}
	return text
}

func durabilityText(st api.Status) string {
	switch a := st.Acks; {
	case !st.HasRecord, st.Service, st.Reason == cluster.Superseded:
		return ""
	case a.K == 0:
		return "asynchronous: a failover may lose the newest transactions"
	case st.MaySkipWrites():
		return "at risk: a cloned server can skip acknowledged writes"
	case st.IsLosslessSuspended():
		return "asynchronous until a replica acknowledges commits"
	case len(a.Members) == 0:
		return fmt.Sprintf("%s, but no replica acknowledges: only %s's data may be elected", a.Durability, cmp.Or(st.Primary, "the last primary"))
	default:
		return fmt.Sprintf("%s, acknowledged by %d of %s", a.Durability, a.K, api.JoinNames(a.Members))
	}
}

func storeText(s api.StoreStatus) string {
	text := ""
	switch {
	case s.Unreachable: // the counts and the leader may be from before the loss of the quorum
		text = "no quorum is reachable"
	case s.Members > 0:
		text = fmt.Sprintf("%d of %d members, leader %s", s.Healthy, s.Members, DashIfEmpty(string(s.Leader)))
	}
	if s.Detail != "" {
		text = strings.TrimPrefix(text+": "+StripControlChars(s.Detail), ": ")
	}
	return text
}

// kernelModeText lists which nodes run in normal mode, and which use fallbacks for missing Linux
// kernel features. Example: "normal mode on db1; fallback mode (reset-packets) on db2, db3".
func kernelModeText(nodes []api.NodeStatus) string {
	var modes []string
	byMode := map[string][]cluster.NodeName{}
	for _, n := range nodes {
		if n.Kernel.Mode == "" {
			continue
		}
		mode := string(n.Kernel.Mode) + " mode"
		if len(n.Kernel.Fallbacks) > 0 {
			mode += " (" + strings.Join(strings.Fields(strings.Trim(fmt.Sprint(n.Kernel.Fallbacks), "[]")), ", ") + ")"
		}
		if byMode[mode] == nil {
			modes = append(modes, mode)
		}
		byMode[mode] = append(byMode[mode], n.Name)
	}
	for i, mode := range modes {
		modes[i] += " on " + api.JoinNames(byMode[mode])
	}
	return StripControlChars(strings.Join(modes, "; "))
}

func waitConditionText(w api.WaitCondition) string { return formatWaitCondition(w, statusReasonText) }

func formatWaitCondition(w api.WaitCondition, formatReason func(cluster.Reason, string) string) string {
	text := formatReason(w.For, w.Detail)
	if w.Node != "" {
		return string(w.Node) + ", " + text
	}
	return text
}

func requestText(q cluster.Request) string {
	text := string(q.Kind)
	if q.To != "" {
		text += " to " + string(q.To)
	}
	text += " by " + q.By
	if q.Refused != "" {
		text += ", refused: " + q.Refused
	}
	return StripControlChars(text)
}

// elapsedBetween returns the time between two RFC 3339 timestamps, rounded to seconds.
func elapsedBetween(from, to string) (time.Duration, bool) {
	a, errA := time.Parse(time.RFC3339, from)
	b, errB := time.Parse(time.RFC3339, to)
	if errA != nil || errB != nil || b.Before(a) {
		return 0, false
	}
	return b.Sub(a).Round(time.Second), true
}

package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func newExplainCommand(e *Env) *cobra.Command {
	return &cobra.Command{
		Use: "explain", Short: "Say why nothing is done, and what a failover now would do, take and put at risk",
		Long: `Answers three questions, as the daemon of this host sees the cluster:

  why there is no failover now, what that rests on, and what would hold one back;
  what would happen if the primary's host were gone this moment: whether a failover
  is ready, at risk or not possible, who would be promoted, why each other node
  would not, how long it would take and what would be at risk;
  what a planned switch would do.

The second is thought through with the same code that decides. How long is made
of the lease, of the median of the switches in the history, and of what the new
primary would have to apply first. While all is well nodes tell their positions
once in timing.beat, so these may be that old. Nothing is changed.`,
		Example: "  baton explain\n  baton explain -o json | jq .readiness",
		Args:    NoArgs,
		RunE:    show(e, (*api.Client).Explain, e.printExplanation),
	}
}

func (e *Env) printExplanation(b *strings.Builder, x api.Explanation) {
	fmt.Fprintf(b, "%s, epoch %d (seen from %s)\n",
		e.paint(bold, fmt.Sprintf("%s: %s", Printable(x.Cluster), x.Headline)), x.Epoch, x.Node)
	e.whyNothing(b, x)
	if x.Forecast != nil {
		e.ifGone(b, x)
	} else if x.Readiness != nil {
		e.title(b, "Failover readiness")
		point(b, "failover", readinessLines(x.Readiness)...)
	}
	if x.Switchover != nil {
		e.ifSwitched(b, x)
	}
}

func (e *Env) title(b *strings.Builder, text string) { fmt.Fprintf(b, "\n%s\n", e.paint(bold, text)) }

// point writes one thing under its name. Later lines of the same thing have none.
func point(b *strings.Builder, name string, lines ...string) {
	for _, l := range lines {
		fmt.Fprintf(b, "  %-9s %s\n", name, Printable(l))
		name = ""
	}
}

func (e *Env) whyNothing(b *strings.Builder, x api.Explanation) {
	title := "Why there is no failover now"
	if x.Primary == "" {
		title = "Why there is no primary now"
	}
	e.title(b, title)
	if v := x.Verdict; v.Reason != "" {
		point(b, "because", timeline.Because(v.Reason, v.Detail))
	} else if x.Primary != "" {
		point(b, "because", "nothing is wrong with "+string(x.Primary))
	}

	point(b, "seen", x.Evidence...)
	for _, w := range x.Waiting {
		if w.Detail != x.Verdict.Detail {
			point(b, "waits for", waitText(w))
		}
	}

	if x.Verdict.Reason != "" {
		point(b, "meaning", x.Meaning.Sign)
		point(b, "baton", x.Meaning.Baton)
		point(b, "you", x.Meaning.You)
	}
}

func (e *Env) ifGone(b *strings.Builder, x api.Explanation) {
	g := x.Forecast
	e.title(b, fmt.Sprintf("If the host of %s were gone now", x.Primary))
	point(b, "failover", readinessLines(x.Readiness)...)
	switch {
	case g.Blocked != nil:
		point(b, "promoted", "nobody")
	case g.Held != nil:
		point(b, "promoted", fmt.Sprintf("%s (%s), but not while this lasts: %s", g.Promoted, g.DecidedBy, g.Held.Reason))
	default:
		point(b, "promoted", fmt.Sprintf("%s (%s)", g.Promoted, g.DecidedBy))
	}

	if g.Blocked != nil && x.Readiness == nil { // an agent of an earlier version
		point(b, "because", timeline.Because(g.Blocked.Reason, g.Blocked.Detail))
	}
	passedOver(b, g.Rejected, "")
	if g.Blocked == nil && g.Held == nil {
		point(b, "takes", tookText(g.Took, "failover"))
	}
	point(b, "at risk", g.Risks...)
	if g.LostGTIDs != "" {
		point(b, "lost", g.LostGTIDs)
	}
}

func (e *Env) ifSwitched(b *strings.Builder, x api.Explanation) {
	e.title(b, "If a planned switch were asked for now")
	p := x.Switchover
	if p.Refused != "" {
		point(b, "refused", p.Refused)
		return
	}
	if p.Candidate == "" {
		point(b, "promoted", "nobody")
		return
	}
	point(b, "promoted", fmt.Sprintf("%s (%s)", p.Candidate, p.DecidedBy))
	passedOver(b, p.Rejected, " (possible with --to)")
	var waits []string
	for _, w := range p.Waits {
		waits = append(waits, waitText(w))
	}
	point(b, "waits for", waits...)
	if x.SwitchoverEstimate != nil {
		point(b, "takes", tookText(*x.SwitchoverEstimate, "switchover"))
	}
}

func passedOver(b *strings.Builder, passed []api.RejectedCandidate, ifPossible string) {
	var all []string
	for _, a := range passed {
		text := fmt.Sprintf("%s: %s", a.Node, timeline.Because(a.Reason, a.Detail))
		if a.Eligible {
			text += ifPossible
		}
		all = append(all, text)
	}
	point(b, "not", all...)
}

// tookText says what the time of a switch is made of.
func tookText(t api.DurationEstimate, kind cluster.RequestKind) string {
	var parts []string
	if t.Lease > 0 {
		parts = append(parts, fmt.Sprintf("at most %s until its lease has surely run out", timeline.Duration(t.Lease.D())))
	}
	if h := t.History; h.Runs == 0 {
		parts = append(parts, fmt.Sprintf("how long the switch itself takes is not known: the history has no %s", kind))
	} else {
		then := ""
		if t.Lease > 0 {
			then = "then "
		}
		parts = append(parts, fmt.Sprintf("%s%s, the median of the history's %s (worst %s)", then,
			timeline.Duration(h.Median.D()), count(h.Runs, string(kind)), timeline.Duration(h.Worst.D())))
	}

	switch {
	case t.Backlog == 0:
	case t.Apply == nil:
		parts = append(parts, fmt.Sprintf("and %d transactions to apply, at a pace that is not known", t.Backlog))
	default:
		parts = append(parts, fmt.Sprintf("and about %s for %d transactions to apply, at its pace of late",
			timeline.Duration(t.Apply.D().Round(time.Millisecond)), t.Backlog))
	}

	text := strings.Join(parts, ", ")
	if t.Total != nil && len(parts) > 1 {
		text = fmt.Sprintf("about %s: %s", timeline.Duration(t.Total.D()), text)
	}
	return text
}

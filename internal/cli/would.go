package cli

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// said is one line of what a node that only observes has to say.
type said struct{ about, text string }

// wouldText says what would be done, and why, and what would not.
func wouldText(w api.ObserveModePlan) []said {
	var lines []said
	say := func(about, format string, args ...any) {
		lines = append(lines, said{about, Printable(fmt.Sprintf(format, args...))})
	}
	if w.Inferred {
		followers := "nobody"
		if len(w.Replicas) > 0 {
			followers = api.JoinNames(w.Replicas)
		}
		say("seen", "%s as primary, followed by %s", w.Primary, followers)
	}

	if b := w.Bootstrap; b != nil {
		switch {
		case b.Primary != "":
			say("would", "take the cluster over with %s as primary: %s", b.Primary, timeline.Because(b.Reason, b.Detail))
		case b.NeedsElection:
			say("would", "take the cluster over and elect a primary: %s", timeline.Because(b.Reason, b.Detail))
		default:
			say("would not", "take the cluster over: %s", timeline.Because(b.Reason, b.Detail))
		}
	}

	switch {
	case w.Failover != nil:
		say("would", "%s: %s", promotes("fail over", *w.Failover), timeline.Because(w.Reason, w.Detail))
		lines = append(lines, passed(*w.Failover)...)
	case w.Changes:
		say("would", "change the record: %s", timeline.Because(w.Reason, w.Detail))
	case w.Reason != cluster.NoReason && w.Primary != "":
		say("would not", "fail over: %s", timeline.Because(w.Reason, w.Detail))
	case w.Primary != "":
		say("would not", "do anything to the primary: it is well")
	}

	if p := w.IfLost; p != nil {
		say("if lost", "were %s lost now, it would %s", w.Primary, promotes("fail over", *p))
		lines = append(lines, passed(*p)...)
	}
	if w.DataLossRisk != "" && (w.Failover != nil || w.IfLost != nil) {
		say("but", "%s", w.DataLossRisk)
	}
	return lines
}

// promotes says who would take over.
func promotes(verb string, p api.SwitchPlan) string {
	if p.Refused != "" {
		return fmt.Sprintf("begin to %s and promote nobody yet (%s)", verb, p.Refused)
	}
	return fmt.Sprintf("%s to %s (%s)", verb, p.Candidate, p.DecidedBy)
}

// passed says why the others would not.
func passed(p api.SwitchPlan) []said {
	var lines []said
	for _, a := range p.Rejected {
		lines = append(lines, said{"not to", Printable(fmt.Sprintf("%s: %s", a.Node, timeline.Because(a.Reason, a.Detail)))})
	}
	return lines
}

// wouldDo lists, node by node, the steps that would be taken.
func (e *Env) wouldDo(b *strings.Builder, st api.Status) {
	var lines []string
	for _, r := range st.Nodes {
		if r.Part == api.RoleUnreachable {
			continue
		}
		for i, step := range r.PlannedSteps {
			lines = append(lines, fmt.Sprintf("  %s: %d. %s", r.Name, i+1, Printable(step)))
		}
	}
	if len(lines) > 0 {
		fmt.Fprintf(b, "\n%s\n%s\n", e.paint(bold, "would be done, if it were not only observed"), strings.Join(lines, "\n"))
	}
}

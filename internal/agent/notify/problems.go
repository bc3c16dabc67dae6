package notify

import (
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
)

// unreportedProblems are the problems that a failed node cannot report as its own conditions.
var unreportedProblems = []cluster.Reason{cluster.PrimaryDown, cluster.NodeUnreachable, cluster.ReplicationStopped, cluster.RejectedOnHold}

// applyProblems makes the notifications follow the problem list of the status. A consequence is
// announced only if it is critical. The other conditions stay in the view, so that a problem that was
// announced is not called resolved when its node fails.
func (v *ClusterView) applyProblems(h api.Health) {
	v.announced = map[issue]string{}
	for _, p := range h.Problems {
		nodes := p.ReportedBy
		if len(nodes) == 0 && !p.IsForecast && slices.Contains(unreportedProblems, p.Reason) {
			nodes = p.Nodes
			for _, n := range nodes {
				v.Conditions[n] = append(v.Conditions[n], cluster.Condition{Reason: p.Reason, Detail: p.Detail, Since: p.Since})
			}
		}
		for _, n := range nodes {
			if p.CausedBy == 0 || p.Severity == reasons.Critical {
				v.announced[issue{n, p.Reason}] = describeRepairs(p)
			}
		}
	}
}

// describeRepairs returns the operator's steps. It includes the checks, because a repair may be safe
// only after them. A last resort needs the current status, so it is omitted.
func describeRepairs(p api.Problem) string {
	var text strings.Builder
	for _, step := range p.Next {
		if step.Kind == api.StepCheck || step.Kind == api.StepRepair || step.Kind == api.StepManual {
			text.WriteString("\n" + step.String())
		}
	}
	return text.String()
}

// mayAnnounce reports whether a new problem gets its own notification.
func (v *ClusterView) mayAnnounce(i issue) bool {
	_, isListed := v.announced[i]
	return isListed || v.announced == nil || i.reason == v.InactionReason
}

package drill

import (
	"context"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// checkPreconditions returns an error if the operator named the wrong cluster, or if the cluster
// would not recover from the drill. Otherwise it returns the expected duration of the outage.
func (d *drill) checkPreconditions(ctx context.Context) (expected string, err error) {
	c := d.Config
	switch {
	case d.Cluster != c.Cluster:
		return "", invalidInputError("this host belongs to cluster %s, not to %q", c.Cluster, d.Cluster)
	case c.IsService():
		return "", conflictError("to test it, run `baton switchover` or stop the service on the active node, and then read `baton history`",
			"drills measure database clients, and cluster %s runs a service", c.Cluster)
	case d.fault.Disruptive && !c.Drills:
		return "", conflictError(fmt.Sprintf("if this cluster is meant for drills, set drills: true in %s", c.File),
			"cluster %s does not permit drills", c.Cluster)
	}

	st, err := d.Agent.Status(ctx)
	if err != nil {
		return "", err
	}
	d.initialStatus = st
	switch {
	case st.Cluster != c.Cluster:
		return "", conflictError("see --config and --socket", "the agent that responded belongs to cluster %s", st.Cluster)
	case st.Primary == "" || !st.IsSettled():
		return "", conflictError("see `baton status`", "cluster %s is not healthy (%s)", st.Cluster, describeUnhealthyNodes(st))
	case st.Paused != nil:
		return "", conflictError("run `baton resume` first", "cluster %s is paused and would not fail over", st.Cluster)
	case d.fault.OnPrimaryHost && !d.isPrimaryLocal():
		return "", invalidInputError("the fault %s affects the primary's host: run this command on %s", d.fault.Name, st.Primary)
	case d.fault.NeedsServerStart && len(c.ServerConfigOf(c.Node).Start) == 0:
		return "", conflictError("set server.start", "the server could not be started again after the drill")
	}
	return d.predictOutage(ctx)
}

// predictOutage asks the agent what would happen after the fault. It returns the expected outage,
// or an error if no replica would take over.
func (d *drill) predictOutage(ctx context.Context) (expected string, err error) {
	x, err := d.Agent.Explain(ctx)
	if err != nil {
		return "", err
	}
	switch gone := x.Forecast; {
	case !d.fault.Disruptive:
	case d.fault.OutageScenario == api.ScenarioSwitchover:
		if x.Switchover == nil || x.Switchover.Refused != "" || x.Switchover.Candidate == "" {
			return "", conflictError("see `baton explain`", "there is no candidate for a switchover")
		}
	case gone == nil || gone.Blocked != nil:
		return "", conflictError("see `baton explain`", "no replica would be promoted")
	case gone.Held != nil:
		return "", conflictError("see `baton explain`", "Baton would not replace the primary now (%s)",
			timeline.FormatReason(gone.Held.Reason, gone.Held.Detail))
	}

	budget, err := d.Agent.OutageEstimate(ctx)
	if err != nil {
		return "", err
	}
	return describeExpectedOutage(budget, d.fault.OutageScenario), nil
}

// describeExpectedOutage describes the expected duration of the outage in one scenario.
func describeExpectedOutage(estimate api.OutageEstimate, scenario string) string {
	for _, w := range estimate.Scenarios {
		switch {
		case w.Name != scenario:
		case w.Total != nil:
			return "about " + timeline.FormatDuration(w.Total.Duration())
		default:
			var known timeline.Millis
			for _, p := range w.Phases {
				if p.Duration != nil {
					known += *p.Duration
				}
			}
			if known > 0 {
				return fmt.Sprintf("at least %s (some phases are unknown until the first failover or switchover)", timeline.FormatDuration(known.Duration()))
			}
		}
	}
	return "not known until the first failover or switchover"
}

// describePlan describes the drill for the operator's confirmation.
func (d *drill) describePlan(expected string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Cluster %s, primary %s: %s.\n", d.Cluster, d.initialStatus.Primary, d.fault.describeWithDuration(d.initialStatus.Primary, d.FaultDuration))
	if d.fault.Disruptive {
		fmt.Fprintf(&b, "Time without writes: %s.\n", expected)
	}
	if d.fault.KeepsAddress {
		fmt.Fprintln(&b, "The measurements on this host differ from what your clients see, because this host keeps the primary's address during the fault. Run `baton drill --fault none` on another node at the same time.")
	}
	for _, p := range d.probes {
		fmt.Fprintf(&b, "Monitored: %s.\n", p.name)
	}
	return b.String()
}

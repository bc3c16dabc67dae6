package drill

import (
	"context"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// guard refuses the wrong cluster, and one that would not get over it. It returns for how
// long clients are expected to be out.
func (d *drill) guard(ctx context.Context) (expected string, err error) {
	c := d.Config
	switch {
	case d.Cluster != c.Cluster:
		return "", wrong("this host belongs to cluster %s, not to %q", c.Cluster, d.Cluster)
	case d.fault.Breaks && !c.Drills:
		return "", refused(fmt.Sprintf("if it is there for that, write drills: true into %s", c.File),
			"cluster %s is not marked as one that may be broken on purpose", c.Cluster)
	}

	st, err := d.Daemon.Status(ctx)
	if err != nil {
		return "", err
	}
	d.before = st
	switch {
	case st.Cluster != c.Cluster:
		return "", refused("see --config and --socket", "the daemon that answers is of cluster %s", st.Cluster)
	case st.Primary == "" || !st.IsSettled():
		return "", refused("see `baton status`", "cluster %s is not in order (%s)", st.Cluster, st.Headline())
	case st.Paused != nil:
		return "", refused("run `baton resume` first", "cluster %s is paused, and would replace nobody", st.Cluster)
	case d.fault.Here && !d.primaryHere():
		return "", wrong("%s happens on the primary's host: run this command on %s", d.fault.Name, st.Primary)
	case d.fault.Starts && len(c.ServerOf(c.Node).Start) == 0:
		return "", refused("set server.start", "nobody could start the server again")
	}
	return d.outlook(ctx)
}

// outlook thinks the fault through, with what the daemon knows.
func (d *drill) outlook(ctx context.Context) (expected string, err error) {
	x, err := d.Daemon.Explain(ctx)
	if err != nil {
		return "", err
	}
	switch gone := x.Forecast; {
	case !d.fault.Breaks:
	case d.fault.Way == api.ScenarioSwitchover:
		if x.Switchover == nil || x.Switchover.Refused != "" || x.Switchover.Candidate == "" {
			return "", refused("see `baton explain`", "nobody could take the role over")
		}
	case gone == nil || gone.Blocked != nil:
		return "", refused("see `baton explain`", "nobody would be promoted")
	case gone.Held != nil:
		return "", refused("see `baton explain`", "Baton would not replace the primary now (%s)",
			timeline.FormatReason(gone.Held.Reason, gone.Held.Detail))
	}

	budget, err := d.Daemon.OutageEstimate(ctx)
	if err != nil {
		return "", err
	}
	return expectation(budget, d.fault.Way), nil
}

// expectation is how long an outage of one kind would be.
func expectation(b api.OutageEstimate, way string) string {
	for _, w := range b.Scenarios {
		switch {
		case w.Name != way:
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
				return fmt.Sprintf("at least %s (not all of it is known before the first time)", timeline.FormatDuration(known.Duration()))
			}
		}
	}
	return "not known before the first time"
}

// announce says what is about to happen.
func (d *drill) announce(expected string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Cluster %s, primary %s: %s.\n", d.Cluster, d.before.Primary, d.fault.does(d.before.Primary, d.Lasts))
	if d.fault.Breaks {
		fmt.Fprintf(&b, "Time without writes: %s.\n", expected)
	}
	if d.fault.Apart {
		fmt.Fprintln(&b, "What this host measures is not what your clients see, for it keeps the primary's address meanwhile. Run `baton drill --fault none` on another node at the same time.")
	}
	for _, p := range d.probes {
		fmt.Fprintf(&b, "Watched: %s.\n", p.name)
	}
	return b.String()
}

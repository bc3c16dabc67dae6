package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// choose decides the election of the present epoch.
func choose(w World, wanted cluster.NodeName, now cluster.Instant) (candidate.Choice, bool) {
	return candidate.Choose(w.election(w.Record.Previous, wanted, false, now))
}

// Preview tells who would be promoted by a planned switch now, and why not the
// others. wanted may be empty.
func Preview(w World, wanted cluster.NodeName, now cluster.Instant) (candidate.Choice, bool) {
	e := w.election(w.Record.Primary, wanted, true, now)
	for i := range e.Replicas {
		if r := &e.Replicas[i]; w.alive(r.Node.Name, now) && !w.follows(r.Node.Name, now) && r.HoldReason == "" {
			r.HoldReason = "it does not replicate from " + string(w.Record.Primary)
		}
	}
	return candidate.Choose(e)
}

func (w World) election(old, wanted cluster.NodeName, planned bool, now cluster.Instant) candidate.Election {
	e := candidate.Election{Sites: w.Sites, OldPrimary: old, RequestedNode: wanted, Planned: planned,
		Force: w.Record.Force, Quorums: w.quorums()}
	e.OldVersion = w.fact(old).Server.Version
	if n, ok := w.Settings.Node(old); ok {
		e.OldSite = n.Site
	}
	for _, n := range w.Settings.Nodes {
		if n.Role != cluster.DataRole || planned && n.Name == old {
			continue
		}
		r := candidate.NewReplica(n, w.fact(n.Name), w.Record.Epoch)
		if m := w.Record.MaintenanceOf(n.Name); m != nil {
			r.Maintenance = strings.TrimSuffix(fmt.Sprintf("%s works on it: %s", m.By, m.Why), ": ")
		}
		for _, check := range w.Settings.FailOverOn {
			if s := w.fact(n.Name).BreachOf(check); s != nil && r.CheckBreach == "" {
				r.CheckBreach = s.Detail
			}
		}

		if r.Server.Replica.IsDelayedOrBroken() && r.Promise != nil && w.quickOnes(now) && !w.acknowledged(n.Name) {
			// Nobody waits for what it has still to apply: others have it.
			p := *r.Promise
			p.Received, r.Promise = p.Executed, &p
		}

		r.AgentUnresponsive = !w.fresh(n.Name, now, w.electing(planned))
		for _, f := range w.Record.Failed {
			r.Failed = r.Failed || f == n.Name
		}
		if r.Server.Empty && w.hasData() {
			r.HoldReason = "its server is empty, and the cluster has data"
		}
		e.Replicas = append(e.Replicas, r)
	}

	return e
}

// quickOnes reports that a node has promised that applies what it receives at once.
func (w World) quickOnes(now cluster.Instant) bool {
	return slices.ContainsFunc(w.standing(w.promised(), now),
		func(n cluster.NodeName) bool { return !w.fact(n).Server.Replica.IsDelayedOrBroken() })
}

// acknowledged reports that an acknowledged write may be at n alone.
func (w World) acknowledged(n cluster.NodeName) bool {
	return slices.ContainsFunc(w.Record.Quorums, func(q cluster.AckQuorum) bool { return slices.Contains(q.Members, n) })
}

// passedOver says in words why nobody was chosen.
func passedOver(c candidate.Choice) string {
	parts := make([]string, len(c.Rejected))
	for i, p := range c.Rejected {
		parts[i] = fmt.Sprintf("%s: %s", p.Node, p.Reason)
		if p.Detail != "" {
			parts[i] += " (" + p.Detail + ")"
		}
	}
	return "nobody can take over: " + strings.Join(parts, "; ")
}

// electing is how long a node may be silent and still be chosen. During an
// election facts are rewritten with every renewal interval, so silence tells
// sooner than in a steady term.
func (w World) electing(planned bool) time.Duration {
	if planned {
		return w.staleAfter()
	}
	return w.Settings.Lease
}

package operation

import (
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet"
)

// Return is a Goal that ends the evacuation of a site or host, and waits until the nodes there are
// healthy. It ends only the maintenance that the evacuation started, and moves no primary.
type Return struct {
	Place  fleet.Filter
	MaxLag time.Duration // the replication lag at which a replica has caught up
}

func (Return) forecastsNeeded(api.Status, progress) [][]cluster.NodeName { return nil }
func (Return) cleanUp(api.Status, progress) []api.OperationRequest       { return nil }

func (r Return) isOwnEntry(m cluster.Maintenance) bool {
	return hasMarker(m.Why, evacuationMarker(r.Place))
}

func (r Return) next(v view, _ progress) step {
	st := v.Status
	if s, waits := awaitStore(st); waits {
		return s
	}
	own := slices.DeleteFunc(slices.Clone(st.Maintenance), func(m cluster.Maintenance) bool { return !r.isOwnEntry(m) })
	for _, m := range own {
		// A stopped server is no obstacle, because Baton may start it once the maintenance ends.
		if nodeNamed(st, m.Node).RuntimeRole == api.RoleUnreachable {
			return waitStep("the agent of %s does not respond: start its host first", m.Node)
		}
	}
	if len(own) > 0 {
		return endMaintenance(own[0])
	}
	if st.Paused != nil {
		return step{} // Baton starts neither servers nor replication during a pause
	}
	s, _ := awaitNodes(st, r.MaxLag, func(n api.NodeStatus) bool { return r.Place.MatchesNode(n) && maintenanceOf(st, n.Name) == nil })
	return s.expectedIf(true)
}

func (r Return) describe(v view, _ progress) Plan {
	var plan Plan
	var notes []string
	for _, m := range v.Maintenance {
		if r.isOwnEntry(m) {
			plan.Nodes = append(plan.Nodes, m.Node)
		} else {
			notes = append(notes, "not changed: "+describeMaintenance(m))
		}
	}
	if v.Paused != nil {
		notes = append(notes, "the cluster is paused, so the nodes are not checked")
	}
	plan.Note = strings.Join(notes, "; ")
	return plan
}

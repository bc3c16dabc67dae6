package operation

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet"
)

// Evacuation is the goal in which a site or a host has no primary, and all its nodes are in
// maintenance.
type Evacuation struct {
	Place fleet.Filter // its Site or Host is evacuated
	// PrimariesOnly moves the primaries, but puts no node in maintenance and does not check that
	// the cluster would survive without the place.
	PrimariesOnly bool
	MaxLag        time.Duration // the replication lag up to which a replica may take over
	Why           string
}

// evacuationMarker returns the start of the reason text by which an evacuation's maintenance
// entries are recognized.
func evacuationMarker(place fleet.Filter) string {
	marker := "baton fleet evacuate"
	if place.Site != "" {
		marker += fmt.Sprintf(" --site %q", place.Site)
	}
	if place.Host != "" {
		marker += " --host " + place.Host
	}
	return marker
}

// hasMarker reports whether a reason text was made by withReason from the marker.
func hasMarker(why, marker string) bool { return why == marker || strings.HasPrefix(why, marker+": ") }

// unavailableNodes returns the nodes that the cluster must do without: those at the place, and
// those on which another operator works.
func (e Evacuation) unavailableNodes(st api.Status) []cluster.NodeName {
	return nodesWhere(st, func(n api.NodeStatus) bool { return e.Place.MatchesNode(n) || maintenanceOf(st, n.Name) != nil })
}

func (e Evacuation) forecastsNeeded(st api.Status, _ progress) [][]cluster.NodeName {
	if nodes := e.unavailableNodes(st); len(nodes) > 0 {
		return [][]cluster.NodeName{nodes}
	}
	return nil
}

func (e Evacuation) next(v view, p progress) step {
	st, marker := v.Status, evacuationMarker(e.Place)
	selected := nodesWhere(st, e.Place.MatchesNode)
	hasBegun := slices.ContainsFunc(st.Maintenance, func(m cluster.Maintenance) bool { return hasMarker(m.Why, marker) })
	mustMove := slices.Contains(selected, st.Primary)
	switch {
	case !canSelectNodes(st, e.Place):
		return agentTooOld(st)
	case len(selected) == 0:
		return step{}
	}
	if s, waits := awaitSteady(st); waits {
		return s.expectedIf(hasBegun)
	}
	if i := slices.IndexFunc(st.Maintenance, func(m cluster.Maintenance) bool { return isRollEntry(m.Why) }); i >= 0 {
		return conflict("a roll is in progress: %s", describeMaintenance(st.Maintenance[i]))
	}
	if s, stops := e.checkSurvival(v); stops {
		return s
	}
	target := e.chooseTarget(v)
	if mustMove {
		if target == "" {
			return noCandidate(st, selected)
		}
		if s, waits := awaitNode(st, nodeNamed(st, target), e.MaxLag); waits {
			return s
		}
	}
	// An endpoint that is wrong already would fail the check after the switchover.
	if s, waits := awaitEndpoints(st, selected); waits && mustMove {
		return s
	}

	// The replicas go first, so that neither the switchover nor a failover can promote them.
	for _, n := range selected {
		if !e.PrimariesOnly && n != st.Primary && maintenanceOf(st, n) == nil {
			return beginMaintenance(st, n, withReason(marker, e.Why))
		}
	}
	if mustMove {
		return switchOver(st, target, withReason(marker, e.Why))
	}
	return e.checkResult(v, selected)
}

// checkSurvival returns a step and true if the cluster would not keep serving without the place.
func (e Evacuation) checkSurvival(v view) (step, bool) {
	switch {
	case e.PrimariesOnly:
		return step{}, false
	case len(v.forecasts) == 0:
		return agentTooOld(v.Status), true
	}
	s, waits := awaitSurvival(v.forecasts[0])
	for _, m := range v.Maintenance {
		if waits && !e.Place.MatchesNode(nodeNamed(v.Status, m.Node)) {
			return conflict("%s, and %s", describeMaintenance(m), s.text), true
		}
	}
	return s, waits
}

// checkResult waits until clients reach the primary, and commits do not depend on the place.
func (e Evacuation) checkResult(v view, selected []cluster.NodeName) step {
	s, waits := awaitEndpoints(v.Status, selected)
	if !waits {
		s, waits = awaitAcks(v.Status)
	}
	if !waits && !e.PrimariesOnly {
		s, _ = awaitOtherAckReplica(v.forecasts[0])
	}
	return s.expectedIf(true)
}

// chooseTarget returns the node outside the place that the primary role moves to, or "" if there is
// none. It follows the cluster's own ranking as far as the status shows it.
func (e Evacuation) chooseTarget(v view) cluster.NodeName {
	preview := switchoverPreview(v.Status)
	eligible := []cluster.NodeName{preview.Candidate}
	rejections := map[cluster.NodeName]cluster.Reason{}
	for _, r := range preview.Rejected {
		if r.Eligible {
			eligible, rejections[r.Node] = append(eligible, r.Node), r.Reason
		}
	}
	eligible = slices.DeleteFunc(eligible, func(n cluster.NodeName) bool { return n == "" || e.Place.MatchesNode(nodeNamed(v.Status, n)) })
	if len(eligible) == 0 {
		return ""
	}
	rank := func(n cluster.NodeName) int {
		switch _, isUnfit := awaitNode(v.Status, nodeNamed(v.Status, n), e.MaxLag); {
		case isUnfit:
			return math.MaxInt
		case n == preview.Candidate:
			return 0
		case len(v.forecasts) > 0 && n == v.forecasts[0].Primary:
			return 1
		case slices.Contains([]cluster.Reason{cluster.RejectedByNameOrder, cluster.RejectedLargerBacklog,
			cluster.RejectedLessPreferred, cluster.RejectedFartherSite}, rejections[n]):
			return 2
		}
		return 3 // the cluster promotes such a node only as a last resort
	}
	return slices.MinFunc(eligible, func(a, b cluster.NodeName) int { return cmp.Compare(rank(a), rank(b)) })
}

func (e Evacuation) describe(v view, _ progress) Plan {
	var plan Plan
	selected := nodesWhere(v.Status, e.Place.MatchesNode)
	if slices.Contains(selected, v.Primary) {
		plan.MovesTo = e.chooseTarget(v)
	}
	if e.PrimariesOnly || len(selected) == 0 {
		return plan
	}
	plan.Nodes = slices.DeleteFunc(selected, func(n cluster.NodeName) bool { return maintenanceOf(v.Status, n) != nil })
	if len(v.forecasts) == 0 || v.forecasts[0].Outcome == cluster.LossUnknown {
		return plan
	}
	f := v.forecasts[0]
	_, fails := awaitSurvival(f)
	plan.Survives = new(!fails && (plan.MovesTo != "" || !slices.Contains(f.Nodes, v.Primary)))
	if *plan.Survives {
		plan.Note = describeRemainder(v.Status, f.Nodes, cmp.Or(plan.MovesTo, v.Primary))
		if f.AssumesStoreSurvives {
			plan.Note += "; the external store is not checked"
		}
	}
	return plan
}

// describeRemainder says how much redundancy a cluster has without some nodes.
func describeRemainder(st api.Status, without []cluster.NodeName, primary cluster.NodeName) string {
	remains := func(n api.NodeStatus) bool {
		return !slices.Contains(without, n.Name) && n.RuntimeRole != api.RoleUnreachable
	}
	text := fmt.Sprintf("%d of %d nodes remain", len(nodesWhere(st, remains)), len(st.Nodes))
	others := nodesWhere(st, func(n api.NodeStatus) bool {
		return remains(n) && n.Name != primary && n.RuntimeRole == api.RoleReplica && n.Server == cluster.ServerUp
	})
	role := st.Terminology().ReplicaRoleName()
	if len(others) == 0 {
		return fmt.Sprintf("%s, but no %s", text, role)
	}
	return fmt.Sprintf("%s, with %s %s", text, role, api.JoinNames(others))
}

// cleanUp ends the maintenance that this run began if another operator's work was in the way. After
// any other problem the nodes stay in maintenance, so that the same command can continue.
func (e Evacuation) cleanUp(st api.Status, p progress) (requests []api.OperationRequest) {
	for _, m := range st.Maintenance {
		if p.hasConflict && slices.Contains(p.added, m.Node) && hasMarker(m.Why, evacuationMarker(e.Place)) {
			requests = append(requests, endMaintenance(m).request)
		}
	}
	return requests
}

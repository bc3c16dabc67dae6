package operation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/fleet"
)

// Roll is a Goal that runs a command for every data node. It handles the replicas one at a time,
// then runs a switchover, and then handles the old primary. A node is in maintenance mode from before
// its command starts until its server is up again. If a node is still in maintenance mode after an
// interruption, its command therefore runs again.
type Roll struct {
	Command Command
	Place   fleet.Filter // If Place.Site or Place.Host is set, only the nodes there are included.
	// UntilVersion and RestartedSince are optional conditions for skipping a node. A node is
	// skipped if it meets all conditions that are set: its server has at least version
	// UntilVersion, and was started at or after RestartedSince.
	UntilVersion   string
	RestartedSince time.Time
	MaxLag         time.Duration // the replication lag at which a replica has caught up
	Why            string

	Owner Owner // this process
	// HasEnded reports whether the given process of another roll is known to have ended. If so,
	// this roll may continue that roll's work.
	HasEnded func(Owner) bool
}

// HasCriterion reports whether UntilVersion or RestartedSince is set. In that case, a node's status
// shows whether the node still needs the command.
func (r Roll) HasCriterion() bool { return r.UntilVersion != "" || !r.RestartedSince.IsZero() }

func (r Roll) hasVersion(n api.NodeStatus) bool {
	return r.UntilVersion == "" || flavor.IsVersionAtLeast(n.ServerVersion, r.UntilVersion)
}

func (r Roll) hasRestartedInTime(n api.NodeStatus) bool {
	started, err := time.Parse(time.RFC3339, n.ServerStartedAt)
	return r.RestartedSince.IsZero() || err == nil && !started.Before(r.RestartedSince)
}

func (r Roll) selects(n api.NodeStatus) bool {
	return n.Role == cluster.DataRole && r.Place.MatchesNode(n)
}

func (r Roll) isDone(st api.Status, n api.NodeStatus, p progress) bool {
	return maintenanceOf(st, n.Name) == nil &&
		(slices.Contains(p.completed, n.Name) || r.HasCriterion() && r.hasVersion(n) && r.hasRestartedInTime(n))
}

// pendingNodes returns the nodes that still need the command, in the order in which to handle them.
// A replica comes before its replication source, because replication from a newer to an older
// server version is not reliable.
func (r Roll) pendingNodes(st api.Status, p progress) []cluster.NodeName {
	pending := nodesWhere(st, func(n api.NodeStatus) bool { return r.selects(n) && !r.isDone(st, n, p) })
	rank := func(name cluster.NodeName) int {
		switch {
		case maintenanceOf(st, name) != nil:
			return 0
		case name == st.Primary:
			return 3
		case slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Source == string(name) }):
			return 2
		}
		return 1
	}
	slices.SortStableFunc(pending, func(a, b cluster.NodeName) int { return rank(a) - rank(b) })
	return pending
}

func (r Roll) forecastsNeeded(st api.Status, p progress) (sets [][]cluster.NodeName) {
	for _, n := range r.pendingNodes(st, p) {
		sets = append(sets, []cluster.NodeName{n})
	}
	return sets
}

func (r Roll) next(v view, p progress) step {
	st, pending := v.Status, r.pendingNodes(v.Status, p)
	if !canSelectNodes(st, r.Place) {
		return agentTooOld(st)
	}
	if len(pending) == 0 && p.command.node == "" {
		// An earlier run may have stopped while its last node was catching up.
		s, _ := awaitNodes(st, r.MaxLag, func(n api.NodeStatus) bool { return r.selects(n) })
		return s.expectedIf(true)
	}
	if s, refuses := r.checkPreconditions(v, pending); refuses {
		return s
	}
	hasBegun := len(st.Maintenance) > 0 || len(pending) < len(nodesWhere(st, r.selects))
	if s, waits := awaitSteady(st); waits {
		return s.expectedIf(hasBegun)
	}
	if len(st.Maintenance) > 0 {
		return r.continueNode(st, nodeNamed(st, pending[0]), p)
	}
	if p.command.node != "" && !slices.Contains(p.completed, p.command.node) {
		return conflict("another operator has ended the maintenance of %s", p.command.node)
	}
	if s, waits := r.awaitHealthyCluster(st); waits {
		return s.expectedIf(hasBegun)
	}
	if len(pending) == 0 {
		return step{}
	}
	for _, f := range v.forecasts {
		if s, waits := awaitSurvival(f); waits {
			return s
		}
	}
	candidate := switchoverPreview(st).Candidate
	if slices.Contains(pending, st.Primary) && candidate == "" {
		return noCandidate(st, nil).expectedIf(hasBegun)
	}
	if s, waits := awaitOtherAckReplica(v.forecasts[0]); waits {
		return s.expectedIf(hasBegun)
	}

	s := beginMaintenance(st, pending[0], r.reason())
	if pending[0] == st.Primary {
		s = switchOver(st, candidate, withReason(rollMarker, r.Why))
	}
	s.node = nodeNamed(st, pending[0])
	return s
}

// checkPreconditions returns a refusal step and true if the roll is blocked by a problem that
// waiting cannot solve.
func (r Roll) checkPreconditions(v view, pending []cluster.NodeName) (step, bool) {
	switch {
	case len(v.forecasts) < len(pending):
		return agentTooOld(v.Status), true
	case v.Service && r.HasCriterion():
		return refusal("--until-version and --not-restarted-since are only for database clusters"), true
	case v.Paused != nil:
		return conflict("%s; resume it first", withReason("the cluster is paused by "+v.Paused.By, v.Paused.Why)), true
	}
	for _, m := range v.Maintenance {
		owner, isRunning := parseRollOwner(m.Why)
		switch {
		case !isRollEntry(m.Why) || !slices.Contains(pending, m.Node):
			return conflict("%s", describeMaintenance(m)), true
		case isRunning && owner != r.Owner && !r.HasEnded(owner):
			return conflict("another roll is working on %s (%s); if neither that roll nor its command still runs, add --take-over", m.Node, owner), true
		}
	}
	for _, name := range pending {
		n := nodeNamed(v.Status, name)
		if !r.RestartedSince.IsZero() && n.Server == cluster.ServerUp && n.RuntimeRole != api.RoleUnreachable && n.ServerStartedAt == "" {
			return refusal("the agent of %s does not report when its server started: upgrade Baton there first", name), true
		}
		if _, err := r.Command.expand(v.Cluster, n); err != nil {
			return refusal("%v", err), true
		}
	}
	return step{}, false
}

func (r Roll) awaitHealthyCluster(st api.Status) (step, bool) {
	if s, waits := awaitNodes(st, r.MaxLag, func(api.NodeStatus) bool { return true }); waits {
		return s, true
	}
	if st.Store.Healthy < st.Store.Members {
		return waitStep("only %d of the store's %d members are healthy", st.Store.Healthy, st.Store.Members), true
	}
	if s, waits := awaitEndpoints(st, nil); waits {
		return s, true
	}
	return awaitAcks(st)
}

// continueNode returns the next step for a node in maintenance mode. Either this roll or an
// earlier, interrupted roll has started that maintenance.
func (r Roll) continueNode(st api.Status, n api.NodeStatus, p progress) (s step) {
	m := *maintenanceOf(st, n.Name)
	hasRun := p.command.node == n.Name && p.command.hasSucceeded
	switch {
	case m.Why != r.reason() && (p.command.node == n.Name || slices.Contains(p.added, n.Name)):
		return conflict("another roll has taken over %s", n.Name)
	case m.Why != r.reason():
		s = beginMaintenance(st, n.Name, r.reason())
	case !hasRun:
		if s, waits := awaitNodes(st, r.MaxLag, func(o api.NodeStatus) bool { return maintenanceOf(st, o.Name) == nil }); waits {
			return s
		}
		s = step{kind: stepCommand, text: fmt.Sprintf("running the command for %s", n.Name)}
	default:
		if s, stops := r.checkCommandResult(st, n, p.command); stops {
			return s
		}
		// End the maintenance before waiting for the replica to catch up, because Baton does not
		// start replication on a node in maintenance mode.
		s = endMaintenance(m)
		s.completesNode = true
	}
	s.node = n
	return s
}

// checkCommandResult returns a wait or refusal step, and true, until the node reports the expected
// result of the command: its server is up and, if required, has the target version or has
// restarted.
func (r Roll) checkCommandResult(st api.Status, n api.NodeStatus, c commandState) (step, bool) {
	if s, waits := awaitServer(st, n); waits {
		return s, true
	}
	hasRestarted := n.ServerIncarnation != c.incarnation
	switch {
	case n.AgentAgeMS == nil || time.Duration(*n.AgentAgeMS)*time.Millisecond >= c.sinceEnd:
		return waitStep("the agent of %s has not reported since the command ended", n.Name), true
	case !r.hasVersion(n) && hasRestarted:
		return refusal("%s has restarted with version %s instead of %s", n.Name, n.ServerVersion, r.UntilVersion), true
	case !r.hasVersion(n):
		return waitStep("%s still has version %s", n.Name, n.ServerVersion), true
	case !r.hasRestartedInTime(n) && !hasRestarted:
		return waitStep("the server of %s has not restarted", n.Name), true
	}
	return step{}, false
}

func (r Roll) describe(v view, p progress) Plan {
	plan := Plan{Nodes: r.pendingNodes(v.Status, p)}
	if slices.Contains(plan.Nodes, v.Primary) {
		plan.MovesTo = switchoverPreview(v.Status).Candidate
	}
	var notes []string
	if done := nodesWhere(v.Status, func(n api.NodeStatus) bool { return r.selects(n) && r.isDone(v.Status, n, p) }); len(done) > 0 {
		notes = append(notes, "already done: "+api.JoinNames(done))
	}
	for _, f := range v.forecasts {
		if f.Outcome == cluster.LossCommitsStall && hasReason(f, cluster.AckSetEmpty) {
			notes = append(notes, fmt.Sprintf("no replica acknowledges commits while %s is down", api.JoinNames(f.Nodes)))
		}
	}
	plan.Note = strings.Join(notes, "; ")
	return plan
}

// cleanUp returns the requests for the nodes that this roll has left in maintenance mode. If a
// node's command has not started, its maintenance ends. Otherwise its maintenance reason is marked
// as stopped, so that a later roll from any machine may continue.
func (r Roll) cleanUp(st api.Status, p progress) (requests []api.OperationRequest) {
	for _, m := range st.Maintenance {
		switch {
		case m.Why != r.reason():
		case slices.Contains(p.added, m.Node) && p.command.node != m.Node:
			requests = append(requests, endMaintenance(m).request)
		default:
			requests = append(requests, beginMaintenance(st, m.Node, withReason(stoppedRollMarker, r.Why)).request)
		}
	}
	return requests
}

// reason returns the reason text of this roll's maintenance entries.
func (r Roll) reason() string { return withReason(fmt.Sprintf("%s (%s)", rollMarker, r.Owner), r.Why) }

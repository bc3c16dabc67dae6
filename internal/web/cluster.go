package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

// clusterView is the cluster's state as one role may see it. It only arranges the status for the
// templates: package api decides what is healthy.
type clusterView struct {
	api.Status
	Problems       []problemView
	Steps          []ProgressStep
	StepsStartedAt string
	AgeMillis      int64 // the age of the snapshot

	role     auth.Role
	snapshot api.Snapshot // The snapshot is not redacted for the user's role.
	series   func() api.Series
}

// problemView is a problem with its acknowledgements.
type problemView struct {
	api.Problem
	Consequences     []api.Problem
	Effects          []api.Problem // the consequences that are shown outside the details
	Acknowledgements []api.Acknowledgement
	// Unacknowledged are the nodes on which this user can still acknowledge the problem.
	Unacknowledged []cluster.NodeName
}

// NodeList returns the failed nodes, separated by spaces.
func (p problemView) NodeList() string { return strings.ReplaceAll(api.JoinNames(p.Nodes), ",", "") }

// buildClusterView builds the view from the newest snapshot. It never waits for the store.
func (s *webUI) buildClusterView(role auth.Role) *clusterView {
	v := &clusterView{role: role, series: s.API.Live.LoadSeries}
	snap, ok := s.API.Live.Snapshot()
	if !ok {
		v.Health.State = api.HealthUnknown
		return v
	}
	snap = s.API.AddRecloneChecks(snap)
	v.snapshot, v.Status, v.AgeMillis = snap, api.RedactForRole(role, api.NewStatus(snap)), s.snapshotAge(snap).Milliseconds()
	if v.Phase == cluster.PhaseSteady { // A wait without a reason only notes what this node's agent leaves unchanged.
		v.Waiting = slices.DeleteFunc(slices.Clone(v.Waiting), func(w api.WaitCondition) bool { return w.For == cluster.NoReason })
	}
	v.Steps, v.StepsStartedAt = s.progress.recentSteps()
	for _, p := range v.Health.RootCauses() {
		v.Problems = append(v.Problems, s.newProblemView(p, v))
	}
	return v
}

// snapshotAge returns how long the next snapshot is overdue. An idle agent publishes one snapshot
// per poll interval. That interval is several seconds in a cluster with a long lease.
func (s *webUI) snapshotAge(snap api.Snapshot) time.Duration {
	return max(0, s.Now().Sub(snap.Wall)-snap.Settings.PollInterval())
}

func (s *webUI) newProblemView(p api.Problem, c *clusterView) problemView {
	view := problemView{Problem: p, Consequences: c.Health.ConsequencesOf(p), Effects: c.Health.DistinctEffectsOf(p)}
	if !c.role.Allows(auth.Viewer) {
		view.Next = nil // the commands are withheld
	}
	if p.Reason == cluster.NodeUnreachable {
		p.ReportedBy = p.Nodes
	}
	for _, n := range p.ReportedBy {
		all := s.acknowledgements.get(s.Now(), s.API.Acknowledgements)
		if i := slices.IndexFunc(all, func(a api.Acknowledgement) bool { return a.Reason == p.Reason && a.Node == n }); i >= 0 {
			view.Acknowledgements = append(view.Acknowledgements, api.RedactForRole(c.role, all[i]))
		} else if c.mayOperate() {
			view.Unacknowledged = append(view.Unacknowledged, n)
		}
	}
	return view
}

// mayOperate reports whether the page offers cluster operations to the user. Every operation needs
// a reachable store.
func (c *clusterView) mayOperate() bool {
	return c.role.Allows(auth.Operator) && c.HasRecord && c.HasQuorum()
}

func (c *clusterView) explain() api.Explanation {
	return api.NewExplanation(c.snapshot, c.snapshot.History)
}

// HasQuorum reports whether this node reaches a quorum of the store.
func (c *clusterView) HasQuorum() bool { return c.Node != "" && !c.Store.Unreachable }

// IsReady reports whether a failover would work without any risk.
func (c *clusterView) IsReady() bool { return c.Readiness != nil && c.Readiness.State == "ready" }

// HealthCode returns the cluster's health state, or "no-quorum" if the state is unknown because
// this node has no quorum.
func (c *clusterView) HealthCode() string {
	if c.Health.State == api.HealthUnknown && c.Store.Unreachable {
		return "no-quorum"
	}
	return string(c.Health.State)
}

// Icon returns the name of the browser tab's icon.
func (c *clusterView) Icon() string { return tabIcon(c.HealthCode()) }

// WouldLoseQuorum reports whether the loss of the primary's host would leave no quorum.
func (c *clusterView) WouldLoseQuorum() bool {
	return c.Readiness != nil && slices.ContainsFunc(c.Readiness.Reasons, func(r cluster.ReadinessReason) bool {
		return r.Reason == cluster.NoStoreQuorum || r.Reason == cluster.NoLeaseQuorum || r.Reason == cluster.VotesShareHost
	})
}

// LossRows returns the rows of the table of loss forecasts: the hosts if two votes share one, and
// otherwise the sites.
func (c *clusterView) LossRows() (rows []api.SiteStatus) {
	if len(c.Hosts) == 0 {
		return c.Sites
	}
	for _, h := range c.Hosts {
		rows = append(rows, api.SiteStatus{Name: api.JoinNames(h.Nodes), Nodes: h.Nodes, IfLost: h.IfLost})
	}
	return rows
}

// FailoverTime returns the estimated duration of an automatic failover, or nil if it is unknown.
func (c *clusterView) FailoverTime() *timeline.Millis {
	if f := c.explain().Forecast; f != nil {
		return f.Took.Total
	}
	return nil
}

// PrimaryFailsChecks reports whether the active node of a service fails a health check.
func (c *clusterView) PrimaryFailsChecks() bool {
	return c.snapshot.Facts[c.Primary].Value.Service.HasFailingCheck()
}

// PrimaryUnreachableFor returns the time since the last contact with a primary that is down, or else 0.
func (c *clusterView) PrimaryUnreachableFor() time.Duration {
	n := c.findNode(c.Primary)
	if n == nil || n.State != api.NodeUnreachable || n.AgentAgeMS == nil || c.Health.WritablePrimary != "" {
		return 0
	}
	return time.Duration(*n.AgentAgeMS) * time.Millisecond
}

// FailoverTarget returns the node that a manual failover would promote while the primary is down.
func (c *clusterView) FailoverTarget() cluster.NodeName {
	if c.Health.State != api.Down || c.Health.BlockedPrimary != "" || c.Phase != cluster.PhaseSteady || c.Preview == nil {
		return ""
	}
	return c.Preview.Failover.Candidate
}

// UnlistedVerdict returns the reason why Baton takes no action. It returns nil if the page already
// lists that reason as a problem or a wait condition.
func (c *clusterView) UnlistedVerdict() *api.Verdict {
	if c.Verdict == nil || slices.ContainsFunc(c.Health.Problems, func(p api.Problem) bool { return p.Reason == c.Verdict.Reason }) ||
		slices.ContainsFunc(c.Waiting, func(w api.WaitCondition) bool { return w.For == c.Verdict.Reason }) {
		return nil
	}
	return c.Verdict
}

// Peers returns the other nodes that serve the web UI.
func (c *clusterView) Peers() []api.NodeStatus {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n api.NodeStatus) bool { return n.Name == c.Node || n.AgentURL == "" })
}

// ProblemsOf returns the problems that concern a node.
func (c *clusterView) ProblemsOf(n cluster.NodeName) []problemView {
	return slices.DeleteFunc(slices.Clone(c.Problems), func(p problemView) bool {
		return !slices.Contains(p.Nodes, n) && !slices.ContainsFunc(p.Consequences, func(c api.Problem) bool { return slices.Contains(c.Nodes, n) })
	})
}

// RejectionOf returns why a failover would not promote a node, or nil.
func (c *clusterView) RejectionOf(n cluster.NodeName) *api.RejectedCandidate {
	if c.Preview != nil {
		for _, r := range c.Preview.Failover.Rejected {
			if r.Node == n {
				return &r
			}
		}
	}
	return nil
}

// History returns the failovers and switchovers, newest first. The result is not redacted, so the
// templates must show its free text only to users with at least the viewer role.
func (c *clusterView) History() []timeline.Switch {
	all := slices.Clone(c.snapshot.History)
	slices.Reverse(all)
	return all
}

// Interruptions returns the outages without a change of the primary, newest first.
func (c *clusterView) Interruptions() (all []timeline.Interruption) {
	for _, s := range c.snapshot.History {
		all = append(all, s.Interruptions...)
	}
	slices.Reverse(all)
	return all
}

// Rejoins returns the rewinds and reclones, newest first. Like History, it is not redacted.
func (c *clusterView) Rejoins() (all []timeline.Rejoin) {
	for _, s := range c.snapshot.History {
		all = append(all, s.Rejoins...)
	}
	slices.Reverse(all)
	return all
}

// IsInProgress reports whether an unfinished entry of the history can still finish.
func (c *clusterView) IsInProgress(epoch cluster.Epoch) bool {
	return !slices.ContainsFunc(c.snapshot.History, func(s timeline.Switch) bool { return s.Epoch > epoch })
}

// showCluster renders the overview, which is the home page.
func (s *webUI) showCluster(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	v.requestID = r.FormValue("asked")
	if state, ok := s.API.Live.RequestState(v.requestID); ok {
		v.View = api.RedactForRole(v.Who.Role, &state)
	}
	return s.render(w, http.StatusOK, "cluster", v)
}

// showNode renders the details of one node.
func (s *webUI) showNode(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	name := cluster.NodeName(r.FormValue("name"))
	if v.Live = s.buildClusterView(v.Who.Role); v.Live.findNode(name) == nil {
		return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("the cluster has no node %q", name), Hint: "choose a node on the overview"}
	}
	v.selectedNode = name
	return s.render(w, http.StatusOK, "node", v)
}

// SelectedNode returns the node whose details the page shows, or nil.
func (v *pageContext) SelectedNode() *nodeView { return v.Live.findNode(v.selectedNode) }

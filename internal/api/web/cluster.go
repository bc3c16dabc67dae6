package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

// clusterView is the data of the cluster page.
type clusterView struct {
	api.Status
	Tone        string // The banner's style: "well", "busy" or "bad".
	FailsChecks bool   // True if the active node of a service serves although a health check fails.
	Forecast    *api.FailoverForecast
	Primary     []api.NodeStatus // The primary node. The slice is empty if there is no primary.
	Others      []api.NodeStatus // The data nodes other than the primary.
	Witnesses   []api.NodeStatus
	Alerts      []alertGroup
	Steps       []ProgressStep
	Request     *api.RequestState
}

// IsMaintained reports whether a node is in maintenance mode.
func (s clusterView) IsMaintained(n cluster.NodeName) bool {
	return slices.ContainsFunc(s.Maintenance, func(m cluster.Maintenance) bool { return m.Node == n })
}

// NodesOfSite returns the nodes of a site: the primary first, and the witnesses last.
func (s clusterView) NodesOfSite(site string) []api.NodeStatus {
	return slices.DeleteFunc(slices.Concat(s.Primary, s.Others, s.Witnesses), func(n api.NodeStatus) bool { return n.Site != site })
}

// alertGroup is one condition with all the nodes that report it.
type alertGroup struct {
	reasons.Entry
	Nodes            []cluster.NodeName
	Detail           string
	Acknowledgements []api.Acknowledgement // There is one entry for each node on which the condition is acknowledged.
}

// UnacknowledgedNodes returns the nodes on which no operator has acknowledged the condition.
func (t alertGroup) UnacknowledgedNodes() []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(t.Nodes), func(n cluster.NodeName) bool {
		return slices.ContainsFunc(t.Acknowledgements, func(x api.Acknowledgement) bool { return x.Node == n })
	})
}

// historyCache caches the history and the acknowledgements, so that page requests do not wait for
// the store.
type historyCache struct {
	mu               sync.Mutex
	switches         []timeline.Switch
	acknowledgements []api.Acknowledgement
	readAt           time.Time
	epoch            cluster.Epoch
	isRefreshing     bool
}

const (
	historyTTL = 30 * time.Second
	// initialHistoryWait is how long a page waits for the first read of the history. After that it
	// is rendered without the history.
	initialHistoryWait = 150 * time.Millisecond
)

// cachedHistory returns the cached failovers and switchovers. It starts a background refresh if the
// cache is old or the primary has changed.
func (s *webUI) cachedHistory() []timeline.Switch {
	p := &s.progress.history
	var newest cluster.Epoch
	if snap, ok := s.API.Live.Snapshot(); ok && snap.LastSwitch != nil {
		newest = snap.LastSwitch.Epoch
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	age := s.Now().Sub(p.readAt)
	if p.isRefreshing || age >= 0 && age < historyTTL && p.epoch == newest {
		return p.switches
	}
	p.isRefreshing = true
	ready := make(chan struct{})
	go func() {
		defer close(ready)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		all, err := s.API.History(ctx)
		acknowledged, _ := s.API.Acknowledgements(ctx) // on error the page shows no acknowledgements
		p.mu.Lock()
		defer p.mu.Unlock()
		p.isRefreshing, p.readAt, p.epoch, p.acknowledgements = false, s.Now(), newest, acknowledged
		if err == nil {
			p.switches = all
		}
	}()
	if p.readAt.IsZero() {
		p.mu.Unlock()
		select {
		case <-ready:
		case <-time.After(initialHistoryWait):
		}
		p.mu.Lock()
	}
	return p.switches
}

// buildClusterView builds the cluster page's data from the newest snapshot, as visible to the given
// role.
func (s *webUI) buildClusterView(role auth.Role) clusterView {
	snap, ok := s.API.Live.Snapshot()
	if !ok {
		return clusterView{Tone: "busy"}
	}
	e := api.NewExplanation(snap, s.cachedHistory())
	v := clusterView{Status: api.RedactForRole(role, api.NewStatus(snap)), Forecast: api.RedactForRole(role, e.Forecast), Steps: s.progress.recentSteps()}
	v.Alerts = s.addAcknowledgements(groupAlerts(v.Nodes), role)
	for _, r := range v.Nodes {
		switch {
		case r.Role == cluster.WitnessRole:
			v.Witnesses = append(v.Witnesses, r)
		case r.Name == v.Status.Primary:
			v.Primary = append(v.Primary, r)
		default:
			v.Others = append(v.Others, r)
		}
	}

	switch serves := len(v.Primary) == 1 && v.Primary[0].RuntimeRole == api.RolePrimary; {
	case v.Phase == cluster.PhaseSteady && serves && !v.Store.Unreachable:
		v.Tone = "well"
		if v.FailsChecks = v.Service && snap.Facts[v.Status.Primary].Value.Service.HasFailingCheck(); v.FailsChecks {
			v.Tone = "bad"
		}
	case v.Phase == cluster.PhaseSteady && v.HasRecord:
		v.Tone = "bad"
	default:
		v.Tone = "busy"
	}
	return v
}

// addAcknowledgements adds the matching acknowledgements to each alert.
func (s *webUI) addAcknowledgements(all []alertGroup, role auth.Role) []alertGroup {
	p := &s.progress.history
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, t := range all {
		for _, x := range p.acknowledgements {
			if x.Reason == t.Reason && slices.Contains(t.Nodes, x.Node) {
				all[i].Acknowledgements = append(all[i].Acknowledgements, api.RedactForRole(role, x))
			}
		}
	}
	return all
}

// groupAlerts groups the nodes' conditions by reason and detail, most severe first.
func groupAlerts(nodes []api.NodeStatus) []alertGroup {
	var all []alertGroup
	for _, n := range nodes {
		for _, c := range n.Conditions {
			i := slices.IndexFunc(all, func(t alertGroup) bool { return t.Reason == c.Reason && t.Detail == c.Detail })
			if i >= 0 {
				all[i].Nodes = append(all[i].Nodes, n.Name)
				continue
			}
			row, _ := reasons.Explain(c.Reason)
			all = append(all, alertGroup{Entry: row, Nodes: []cluster.NodeName{n.Name}, Detail: c.Detail})
		}
	}
	order := []reasons.Severity{reasons.Critical, reasons.Warning, reasons.Notice, reasons.Normal}
	slices.SortStableFunc(all, func(a, b alertGroup) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	return all
}

// showCluster renders the cluster page, which is the home page.
func (s *webUI) showCluster(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	view := s.buildClusterView(v.Who.Role)
	if state, ok := s.API.Live.Request(r.FormValue("asked")); ok {
		view.Request = api.RedactForRole(v.Who.Role, &state)
	}
	v.View = view
	return s.render(w, http.StatusOK, "cluster", v)
}

// phaseTexts describes each phase of a failover or switchover.
var phaseTexts = map[cluster.Phase]string{
	cluster.PhaseSteady:    "%s is accepting writes",
	cluster.PhaseHandoff:   "switchover to %s",
	cluster.PhaseFencing:   "fencing the old primary, or waiting for its lease to expire",
	cluster.PhaseElecting:  "the replicas report their positions",
	cluster.PhasePromoting: "%s is being promoted",
}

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

// state is what the first page shows.
type state struct {
	api.Status
	Tone    string // of the headline: well, busy, bad
	Gone    *api.FailoverForecast
	Primary []api.NodeStatus // one, or none
	Others  []api.NodeStatus // the other data nodes
	Watch   []api.NodeStatus // witnesses
	Wrong   []trouble
	Steps   []Step
	Asked   *api.RequestState
}

// IsMaintained reports whether somebody works on a node.
func (s state) IsMaintained(n cluster.NodeName) bool {
	return slices.ContainsFunc(s.Maintenance, func(m cluster.Maintenance) bool { return m.Node == n })
}

// trouble is one thing that is out of order, on all nodes that say so.
type trouble struct {
	reasons.Row
	Nodes  []cluster.NodeName
	Detail string
	Takes  []api.Acknowledgement // who looks after it, by node
}

// Free are the nodes on which nobody does.
func (t trouble) Free() []cluster.NodeName {
	return slices.DeleteFunc(slices.Clone(t.Nodes), func(n cluster.NodeName) bool {
		return slices.ContainsFunc(t.Takes, func(x api.Acknowledgement) bool { return x.Node == n })
	})
}

// past keeps the history, which is read from the store, beside those who look.
type past struct {
	mu       sync.Mutex
	switches []timeline.Switch
	taken    []api.Acknowledgement
	read     time.Time
	of       cluster.Epoch
	reading  bool
}

const (
	historyFresh = 30 * time.Second
	// firstLook is how long the first page waits for the history. It says less without.
	firstLook = 150 * time.Millisecond
)

// history returns the switches as they were read last, and has them read anew if that is
// long ago, or another has been since.
func (s *site) history() []timeline.Switch {
	p := &s.film.past
	var newest cluster.Epoch
	if snap, ok := s.API.Live.Snapshot(); ok && snap.LastSwitch != nil {
		newest = snap.LastSwitch.Epoch
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	age := s.Now().Sub(p.read)
	if p.reading || age >= 0 && age < historyFresh && p.of == newest {
		return p.switches
	}
	p.reading = true
	ready := make(chan struct{})
	go func() {
		defer close(ready)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		all, err := s.API.History(ctx)
		taken, _ := s.API.Acknowledgements(ctx) // without it the page says less
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reading, p.read, p.of, p.taken = false, s.Now(), newest, taken
		if err == nil {
			p.switches = all
		}
	}()
	if p.read.IsZero() {
		p.mu.Unlock()
		select {
		case <-ready:
		case <-time.After(firstLook):
		}
		p.mu.Lock()
	}
	return p.switches
}

// look makes what the first page shows of the newest snapshot to a role.
func (s *site) look(role auth.Role) state {
	snap, ok := s.API.Live.Snapshot()
	if !ok {
		return state{Tone: "busy"}
	}
	e := api.NewExplanation(snap, s.history())
	v := state{Status: api.VisibleTo(role, api.NewStatus(snap)), Gone: api.VisibleTo(role, e.Forecast), Steps: s.film.shown()}
	v.Wrong = s.looked(troubles(v.Nodes), role)
	for _, r := range v.Nodes {
		switch {
		case r.Role == cluster.WitnessRole:
			v.Watch = append(v.Watch, r)
		case r.Name == v.Status.Primary:
			v.Primary = append(v.Primary, r)
		default:
			v.Others = append(v.Others, r)
		}
	}

	switch serves := len(v.Primary) == 1 && v.Primary[0].Part == api.RolePrimary; {
	case v.Phase == cluster.PhaseSteady && serves && !v.Store.Unreachable:
		v.Tone = "well"
	case v.Phase == cluster.PhaseSteady && v.HasRecord:
		v.Tone = "bad"
	default:
		v.Tone = "busy"
	}
	return v
}

// looked adds who looks after what.
func (s *site) looked(all []trouble, role auth.Role) []trouble {
	p := &s.film.past
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, t := range all {
		for _, x := range p.taken {
			if x.Reason == t.Reason && slices.Contains(t.Nodes, x.Node) {
				all[i].Takes = append(all[i].Takes, api.VisibleTo(role, x))
			}
		}
	}
	return all
}

// troubles lists what is out of order, the worst first.
func troubles(nodes []api.NodeStatus) []trouble {
	var all []trouble
	for _, n := range nodes {
		for _, c := range n.Conditions {
			i := slices.IndexFunc(all, func(t trouble) bool { return t.Reason == c.Reason && t.Detail == c.Detail })
			if i >= 0 {
				all[i].Nodes = append(all[i].Nodes, n.Name)
				continue
			}
			row, _ := reasons.Explain(c.Reason)
			all = append(all, trouble{Row: row, Nodes: []cluster.NodeName{n.Name}, Detail: c.Detail})
		}
	}
	order := []reasons.Severity{reasons.Critical, reasons.Warning, reasons.Notice, reasons.Normal}
	slices.SortStableFunc(all, func(a, b trouble) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	return all
}

// cluster is the first page.
func (s *site) cluster(w http.ResponseWriter, r *http.Request, v *visit) error {
	view := s.look(v.Who.Role)
	if state, ok := s.API.Live.Request(r.FormValue("asked")); ok {
		view.Asked = api.VisibleTo(v.Who.Role, &state)
	}
	v.View = view
	return s.render(w, http.StatusOK, "cluster", v)
}

// phases are the steps of a switch in words.
var phases = map[cluster.Phase]string{
	cluster.PhaseSteady:    "%s takes the clients' writes",
	cluster.PhaseHandoff:   "the role is handed over to %s",
	cluster.PhaseFencing:   "the old primary is kept from its clients, or its lease runs out",
	cluster.PhaseElecting:  "the replicas say what they have",
	cluster.PhasePromoting: "%s takes over",
}

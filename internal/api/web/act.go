package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// question is what somebody is asked before anything happens.
type question struct {
	Kind   cluster.RequestKind
	To     cluster.NodeName
	Node   cluster.NodeName
	Force  bool
	Epoch  cluster.Epoch // that the person looks at
	Status api.Status

	Plan    *api.SwitchPlan       // of a switch
	Takes   *api.DurationEstimate // of a planned one
	Rejoin  *api.RejoinPlan       // of a rejoin
	Refused string                // why nothing would come of it
	Others  []cluster.NodeName
}

// plan shows what would happen, and asks for a yes.
func (s *site) plan(w http.ResponseWriter, r *http.Request, v *visit) error {
	ask, err := askOf(r)
	if err != nil {
		return err
	}
	q := question{Kind: ask.Kind, To: ask.To, Node: ask.Node, Force: ask.Force}
	e, err := v.client.Explain(r.Context())
	if err != nil {
		return err
	}
	if q.Status, err = v.client.Status(r.Context()); err != nil {
		return err
	}
	q.Epoch = q.Status.Epoch
	switch ask.Kind {
	case cluster.RequestSwitchover, cluster.RequestFailover:
		q.foresee(e)
	case cluster.RequestRejoin:
		plan, err := v.client.PlanRejoin(r.Context(), ask)
		if err != nil {
			return err
		}
		q.Rejoin, q.Refused = &plan, plan.Refused
	}
	v.View = q
	return s.render(w, http.StatusOK, "do", v)
}

// foresee says who would take over, and why nobody would.
func (q *question) foresee(e api.Explanation) {
	if q.Status.Preview == nil {
		q.Refused = "this node cannot think it through now"
		return
	}
	plan := q.Status.Preview.Switchover
	if q.Kind == cluster.RequestFailover {
		plan = q.Status.Preview.Failover
	} else {
		q.Takes = e.SwitchoverEstimate
	}
	q.Plan, q.Refused = &plan, plan.Refused
	if plan.Candidate != "" {
		q.Others = append(q.Others, plan.Candidate)
	}
	for _, other := range plan.Rejected {
		switch {
		case other.Eligible:
			q.Others = append(q.Others, other.Node)
		case other.Node == q.To:
			q.Refused = fmt.Sprintf("%s: %s %s", other.Node, other.Reason, other.Detail)
		}
	}
	if q.To == "" {
		q.To = plan.Candidate
	}
}

// askOf reads what is asked for, of an address or of a form.
func askOf(r *http.Request) (api.OperationRequest, error) {
	ask := api.OperationRequest{Kind: cluster.RequestKind(r.FormValue("kind")), To: cluster.NodeName(r.FormValue("to")),
		Node: cluster.NodeName(r.FormValue("node")), Force: r.FormValue("force") != "", Why: r.FormValue("why"),
		SlowWriters: r.FormValue("slow_writers") != ""}
	if text := r.FormValue("at"); text != "" {
		at, err := time.ParseInLocation("2006-01-02T15:04", text, time.Local)
		if err != nil {
			return ask, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is no time", text), Hint: "write it as 2026-03-01T03:10"}
		}
		ask.At = at.Format(time.RFC3339)
	}
	kinds := []cluster.RequestKind{cluster.RequestSwitchover, cluster.RequestFailover, cluster.RequestPause, cluster.RequestResume,
		cluster.RequestMaintenance, cluster.RequestMaintenanceEnd, cluster.RequestRejoin}
	if !slices.Contains(kinds, ask.Kind) {
		return ask, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("there is nothing called %q to do", ask.Kind),
			Hint: "use the buttons of the first page"}
	}
	return ask, nil
}

// do asks the cluster for it, with the epoch that the person was looking at.
func (s *site) do(w http.ResponseWriter, r *http.Request, v *visit) error {
	ask, err := askOf(r)
	if err != nil {
		return err
	}
	epoch, err := strconv.ParseUint(r.FormValue("epoch"), 10, 64)
	if err != nil {
		return &api.Error{Status: http.StatusBadRequest, Message: "this form does not say which state it was made for",
			Hint: "go back to the first page, and choose again"}
	}
	ask.Epoch = cluster.Epoch(epoch)
	if now, ok := s.API.Live.Snapshot(); ok && now.Record.Epoch != ask.Epoch {
		return &api.Error{Status: http.StatusConflict, Message: "the cluster has changed since this page was made: nothing was done",
			Hint: "look at the first page, and choose again"}
	}
	state, err := v.client.Submit(r.Context(), ask)
	if err != nil {
		return err
	}
	if state.Status == api.Waits {
		goTo(w, "actions")
		return nil
	}
	goTo(w, "./?asked="+url.QueryEscape(state.ID))
	return nil
}

// take says that whoever asks looks after something that is out of order.
func (s *site) take(w http.ResponseWriter, r *http.Request, v *visit) error {
	reason := cluster.Reason(r.PostFormValue("reason")) // this reads the form
	for _, n := range r.PostForm["node"] {
		if _, err := v.client.Acknowledge(r.Context(), api.Acknowledgement{Reason: reason, Node: cluster.NodeName(n)}); err != nil {
			return err
		}
	}
	s.film.past.mu.Lock()
	s.film.past.read = time.Time{} // so that the next page says it
	s.film.past.mu.Unlock()
	goTo(w, "./")
	return nil
}

// goTo sends a browser to a page beside this one, below whatever path a proxy has put it.
func goTo(w http.ResponseWriter, beside string) {
	w.Header().Set("Location", beside)
	w.WriteHeader(http.StatusSeeOther)
}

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

// confirmationView is the data of the page that asks the operator to confirm an operation.
type confirmationView struct {
	Kind   cluster.RequestKind
	To     cluster.NodeName
	Node   cluster.NodeName
	Force  bool
	Epoch  cluster.Epoch // the epoch that the operator sees
	Status api.Status

	Plan     *api.SwitchPlan       // The plan is set only for a switchover or failover.
	Estimate *api.DurationEstimate // The duration estimate is set only for a switchover.
	Rejoin   *api.RejoinPlan       // The rejoin plan is set only for a rejoin.
	Refused  string                // why the operation would be refused
	Others   []cluster.NodeName
}

// showConfirmation shows what an operation would do and asks for confirmation.
func (s *webUI) showConfirmation(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	op, err := parseOperation(r)
	if err != nil {
		return err
	}
	q := confirmationView{Kind: op.Kind, To: op.To, Node: op.Node, Force: op.Force}
	e, err := v.client.Explain(r.Context())
	if err != nil {
		return err
	}
	if q.Status, err = v.client.Status(r.Context()); err != nil {
		return err
	}
	q.Epoch = q.Status.Epoch
	switch op.Kind {
	case cluster.RequestSwitchover, cluster.RequestFailover:
		q.fillPrimaryChangePlan(e)
	case cluster.RequestRejoin:
		plan, err := v.client.PlanRejoin(r.Context(), op)
		if err != nil {
			return err
		}
		q.Rejoin, q.Refused = &plan, plan.Refused
	}
	v.View = q
	return s.render(w, http.StatusOK, "confirm", v)
}

// fillPrimaryChangePlan adds the node that would become primary to the confirmation page, or the reason
// why no node would.
func (q *confirmationView) fillPrimaryChangePlan(e api.Explanation) {
	if q.Status.Preview == nil {
		q.Refused = "this node cannot compute a plan now"
		return
	}
	plan := q.Status.Preview.Switchover
	if q.Kind == cluster.RequestFailover {
		plan = q.Status.Preview.Failover
	} else {
		q.Estimate = e.SwitchoverEstimate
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

// parseOperation reads the requested operation from the query or the form.
func parseOperation(r *http.Request) (api.OperationRequest, error) {
	op := api.OperationRequest{Kind: cluster.RequestKind(r.FormValue("kind")), To: cluster.NodeName(r.FormValue("to")),
		Node: cluster.NodeName(r.FormValue("node")), Force: r.FormValue("force") != "", Why: r.FormValue("why"),
		SlowWriters: r.FormValue("slow_writers") != ""}
	if text := r.FormValue("at"); text != "" {
		at, err := time.ParseInLocation("2006-01-02T15:04", text, time.Local)
		if err != nil {
			return op, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("invalid time %q", text), Hint: "write it as 2026-03-01T03:10"}
		}
		op.At = at.Format(time.RFC3339)
	}
	kinds := []cluster.RequestKind{cluster.RequestSwitchover, cluster.RequestFailover, cluster.RequestPause, cluster.RequestResume,
		cluster.RequestMaintenance, cluster.RequestMaintenanceEnd, cluster.RequestRejoin}
	if !slices.Contains(kinds, op.Kind) {
		return op, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("unknown operation %q", op.Kind),
			Hint: "use the buttons on the cluster page"}
	}
	return op, nil
}

// submitOperation submits the confirmed operation with the epoch that the operator saw.
func (s *webUI) submitOperation(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	op, err := parseOperation(r)
	if err != nil {
		return err
	}
	epoch, err := strconv.ParseUint(r.FormValue("epoch"), 10, 64)
	if err != nil {
		return &api.Error{Status: http.StatusBadRequest, Message: "the form has no valid epoch",
			Hint: "return to the cluster page and try again"}
	}
	op.Epoch = cluster.Epoch(epoch)
	if now, ok := s.API.Live.Snapshot(); ok && now.Record.Epoch != op.Epoch {
		return &api.Error{Status: http.StatusConflict, Message: "the cluster has changed since this page was loaded: nothing was done",
			Hint: "check the cluster page and try again"}
	}
	state, err := v.client.SubmitRequest(r.Context(), op)
	if err != nil {
		return err
	}
	if state.Status == api.Scheduled {
		redirectRelative(w, "actions")
		return nil
	}
	redirectRelative(w, "./?asked="+url.QueryEscape(state.ID))
	return nil
}

// acknowledgeCondition records that the current user is handling a condition.
func (s *webUI) acknowledgeCondition(w http.ResponseWriter, r *http.Request, v *pageContext) error {
	reason := cluster.Reason(r.PostFormValue("reason")) // PostFormValue also parses the form, which the loop below needs.
	for _, n := range r.PostForm["node"] {
		if _, err := v.client.AcknowledgeCondition(r.Context(), api.Acknowledgement{Reason: reason, Node: cluster.NodeName(n)}); err != nil {
			return err
		}
	}
	s.progress.history.mu.Lock()
	s.progress.history.readAt = time.Time{} // Invalidate the cache, so that the next page shows the acknowledgement.
	s.progress.history.mu.Unlock()
	redirectRelative(w, "./")
	return nil
}

// redirectRelative redirects the browser to a relative path, which works under any path prefix of a
// reverse proxy.
func redirectRelative(w http.ResponseWriter, path string) {
	w.Header().Set("Location", path)
	w.WriteHeader(http.StatusSeeOther)
}

package server

import (
	"context"
	"net/http"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

// RejoinInspector inspects the hosts that a rejoin would affect.
type RejoinInspector interface {
	// InspectRejoin checks the prerequisites on the hosts that a rejoin plan involves. It changes
	// nothing.
	InspectRejoin(ctx context.Context, p decide.RejoinPlan) (api.RejoinInspection, error)
}

// planRejoin performs a dry run of a rejoin and inspects the hosts. A problem on a host marks the
// plan as refused.
func (s *Server) planRejoin(w http.ResponseWriter, r *http.Request) error {
	snap, q, _, err := s.parseRequest(w, r)
	if err != nil {
		return err
	}
	if q.Kind != cluster.RequestRejoin {
		return &api.Error{Status: http.StatusBadRequest, Message: "the request is not a rejoin", Hint: "set kind to rejoin"}
	}
	if snap.World == nil {
		return api.NewError(http.StatusServiceUnavailable,
			cluster.NewMessage("cannot-plan-rejoin", "this node cannot plan a rejoin now: the cluster has no record, or the store is unreachable"),
			"see `baton status`")
	}

	p := api.RejoinPlan{RejoinPlan: decide.PlanRejoin(*snap.World, q, snap.WorldAt)}
	if snap.Store.Unreachable { // the plan is based on outdated reports
		refusal := noQuorumError(snap, "see `baton status`")
		p.RejoinPlan = decide.RejoinPlan{Node: q.Node, Method: q.Method, Refused: refusal.Error(), Refusal: refusal.Refusal}
	}
	if p.Refused == "" && p.Method == cluster.RejoinReclone && s.Rejoins != nil {
		inspection, err := s.Rejoins.InspectRejoin(r.Context(), p.RejoinPlan)
		if err != nil {
			return inspectionError(err)
		}
		if p.Inspection = &inspection; len(inspection.Problems) > 0 {
			p.Refusal = cluster.NewMessage("host-not-ready", "%s", inspection.Problems[0])
			p.Refused = p.Refusal.Text
		}
	}
	return writeJSON(w, http.StatusOK, p)
}

func inspectionError(cause error) error {
	return api.NewError(http.StatusServiceUnavailable, cluster.NewMessage("inspection-failed", "%s", cause),
		"check that the agents of both nodes are running and can reach each other (peer.port)")
}

// nextRejoinState returns the state of a rejoin request after the snapshot s.
func (t *trackedRequest) nextRejoinState(st api.RequestState, s api.Snapshot) api.RequestState {
	r := s.Record
	st.Epoch, st.Phase, st.Primary = r.Epoch, r.Phase, r.Primary
	switch done := r.Rejoined; {
	case r.Rejoin != nil && r.Rejoin.ID == t.ID:
		st.Status = api.Accepted
	case done != nil && done.ID == t.ID && done.Failed != "":
		st.Status, st.Reason, st.Detail = api.Failed, cluster.RejoinFailed, done.Failed
	case done != nil && done.ID == t.ID && done.Method == cluster.RejoinHold,
		t.request.Method == cluster.RejoinHold && t.seenInStore && s.Rev != t.seenRev:
		st.Status, st.Detail = api.Done, string(t.request.Node)+" is left as it is"
	case done != nil && done.ID == t.ID && done.EndedEarly:
		st.Status, st.Detail = api.Done, string(done.Node)+" is repaired, and `baton status` shows when it replicates; "+done.Detail
	case done != nil && done.ID == t.ID:
		st.Status, st.Detail = api.Done, string(done.Node)+" is replicating again; "+done.Detail
	case st.Status == api.Accepted:
		st.Status, st.Detail = api.Failed, "the rejoin is no longer running and its result is unknown: see `baton status`"
	}
	return st
}

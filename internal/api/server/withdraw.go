package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
)

// withdrawTimeout is how long the withdrawal of a switchover waits for the primary to stop waiting
// for the candidate to catch up.
const withdrawTimeout = 2 * time.Second

// cancelSwitchover cancels a switchover request that still waits for its candidate or for hooks.
// It stores the request as refused, so that a command that waits for the request on any node ends.
func (s *Server) cancelSwitchover(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	switch state, known := s.Live.RequestState(id); {
	case !known:
		return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("request %q is unknown to this node", id),
			Hint: "use the id that POST /v1/requests returned"}
	case state.Kind != cluster.RequestSwitchover || state.Status != api.Pending:
		return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("request %s is %s: only a pending switchover can be withdrawn",
			id, state.Status), Hint: "see `baton status`"}
	}
	q := s.Live.submittedRequest(id)
	q.Refused = "withdrawn by " + auth.PrincipalFromContext(r.Context()).Name
	if err := s.Agent.RefuseRequest(r.Context(), q); err != nil {
		if _, isAPIError := errors.AsType[*api.Error](err); isAPIError {
			return err
		}
		return storeUnavailableError(err)
	}
	if err := s.awaitSwitchoverCancelled(r.Context(), id); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, s.Live.markRequestCancelled(q))
}

// awaitSwitchoverCancelled waits until the switchover request is no longer pending and the primary
// has stopped waiting for the candidate to catch up. The wait is needed because the primary can
// begin the switchover before it sees the cancellation.
func (s *Server) awaitSwitchoverCancelled(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	for ; ctx.Err() == nil; clock.Sleep(ctx, 10*time.Millisecond) {
		snap, _ := s.Live.Snapshot()
		if snap.Record.Request == id {
			return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("the handoff of request %s has begun", id),
				Hint: "see `baton status`"}
		}
		pending := slices.ContainsFunc(snap.Requests, func(q cluster.Request) bool { return q.ID == id && q.Refused == "" })
		if c := snap.Facts[snap.Record.Primary].Value.CatchUp; !pending && (c == nil || c.Request != id) {
			return nil
		}
	}
	snap, _ := s.Live.Snapshot()
	return &api.Error{Status: http.StatusServiceUnavailable,
		Message: snap.Settings.Terminology().Sprintf("the primary has not confirmed the withdrawal of request %s", id), Hint: "see `baton status`"}
}

// submittedRequest returns the request with the given ID as it was submitted.
func (l *LiveState) submittedRequest(id string) cluster.Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trackRequest(cluster.Request{ID: id}).request
}

// markRequestCancelled returns the state of a canceled request. If the request is still pending on
// this node, it is marked as refused. This happens when another node read and deleted the refused
// request before this node saw the refusal.
func (l *LiveState) markRequestCancelled(q cluster.Request) api.RequestState {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.trackRequest(q)
	if t.Status == api.Pending {
		t.Status, t.Reason, t.Detail = api.Refused, cluster.RequestRefused, q.Refused
		state := t.RequestState
		l.appendEvents(l.current.Wall, []api.Event{{Kind: api.RequestChanged, Request: &state}})
	}
	return t.RequestState
}

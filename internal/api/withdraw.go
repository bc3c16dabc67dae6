package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/baton-db/baton/internal/access"
	"github.com/baton-db/baton/internal/core/cluster"
)

// withdraw deletes a switchover request that still waits for its candidate or for hooks. A handoff
// that begins in the same instant goes on.
func (s *Server) withdraw(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	switch state, known := s.Live.Request(id); {
	case !known:
		return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("this node knows of no request %q", id),
			Mend: "use the id that POST /v1/requests returned"}
	case state.Kind != cluster.RequestSwitchover || state.Status != Pending:
		return &Error{Status: http.StatusConflict, Message: fmt.Sprintf("request %s is %s: only a pending switchover can be withdrawn",
			id, state.Status), Mend: "see `baton status`"}
	}
	if err := s.Agent.Forget(r.Context(), id); err != nil {
		return silent(err)
	}
	return reply(w, http.StatusOK, s.Live.withdrawn(id, access.Of(r.Context()).Name))
}

// withdrawn ends a request that was deleted, unless it has begun meanwhile, and returns its state.
func (l *Live) withdrawn(id, by string) RequestState {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.track(cluster.Request{ID: id})
	if t.Status == Pending {
		t.Status, t.Reason, t.Detail = Refused, cluster.RequestRefused, "withdrawn by "+by
		state := t.RequestState
		l.add(l.now.Wall, []Event{{Kind: RequestChanged, Request: &state}})
	}
	return t.RequestState
}

// Withdraw takes back a switchover that has not begun. Its status is Refused if that succeeded.
func (c *Client) Withdraw(ctx context.Context, id string) (RequestState, error) {
	return answer[RequestState](ctx, c, http.MethodDelete, "/v1/requests/"+url.PathEscape(id), nil)
}

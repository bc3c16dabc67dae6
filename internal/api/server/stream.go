package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/api"
)

// keepAliveInterval is how often an idle event stream sends a keepalive comment.
const keepAliveInterval = 15 * time.Second

// handleRequestState responds with a request's state. With ?wait=, it first waits until the state
// is final or the time has passed.
func (s *Server) handleRequestState(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("id")
	wait, err := parseWait(r)
	if err != nil {
		return err
	}
	extendDeadline(w, wait)
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	state, ok := s.awaitRequest(ctx, id)
	if !ok {
		return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("request %q is unknown to this node", id),
			Hint: "it may have finished long ago: see `baton history`"}
	}
	if state.Status == api.Refused {
		s.deleteRefusedRequest(r.Context(), id)
	}
	return writeJSON(w, http.StatusOK, state)
}

// deleteRefusedRequest deletes a refused request from the store, where it is kept until a client
// has read the refusal. If the deletion fails, the next read of the request retries it.
func (s *Server) deleteRefusedRequest(ctx context.Context, id string) {
	if err := s.Agent.DeleteRequest(ctx, id); err != nil {
		s.Log.DebugContext(ctx, "failed to delete a refused request", "id", id, "err", err)
	}
}

// extendDeadline extends the connection's timeouts, so that the response may take longer by the
// given duration.
func extendDeadline(w http.ResponseWriter, more time.Duration) {
	c := http.NewResponseController(w)
	_ = c.SetReadDeadline(time.Time{}) // This call fails only if the connection does not support deadlines.
	_ = c.SetWriteDeadline(time.Now().Add(more + 10*time.Second))
}

// parseWait returns the duration in the wait parameter, limited to MaxWait.
func parseWait(r *http.Request) (time.Duration, error) {
	text := r.FormValue("wait")
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("wait=%q is not a duration", text),
			Hint: "write for example wait=10s"}
	}
	return min(d, api.MaxWait), nil
}

func (s *Server) awaitRequest(ctx context.Context, id string) (api.RequestState, bool) {
	_, more := s.Live.EventsSince(0)
	for {
		state, ok := s.Live.RequestState(id)
		if !ok || state.Status.IsFinal() {
			return state, ok
		}
		select {
		case <-more:
			_, more = s.Live.EventsSince(0)
		case <-ctx.Done():
			return state, true
		}
	}
}

// streamEvents sends events as server-sent events (WHATWG HTML, section 9.2). It starts after the
// event given in ?after= or in the Last-Event-ID header, or else with the next new event.
func (s *Server) streamEvents(w http.ResponseWriter, r *http.Request) error {
	after, err := s.eventStreamStartSeq(r)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	out := http.NewResponseController(w)
	alive := time.NewTicker(keepAliveInterval)
	defer alive.Stop()
	for {
		events, more := s.Live.EventsSince(after)
		extendDeadline(w, keepAliveInterval)
		for _, e := range events {
			b, err := json.Marshal(e)
			if err != nil {
				s.Log.ErrorContext(r.Context(), "failed to encode an event", "kind", e.Kind, "err", err)
				continue
			}
			after = e.Seq
			if _, err := fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", e.Seq, e.Kind, b); err != nil {
				return nil // the client disconnected
			}
		}

		if err := out.Flush(); err != nil {
			return nil
		}
		select {
		case <-more:
		case <-alive.C:
			if _, err := fmt.Fprint(w, ": alive\n\n"); err != nil {
				return nil
			}
		case <-r.Context().Done():
			return nil
		}
	}
}

func (s *Server) eventStreamStartSeq(r *http.Request) (uint64, error) {
	text := r.URL.Query().Get("after")
	if text == "" {
		text = r.Header.Get("Last-Event-ID")
	}
	if text == "" {
		events, _ := s.Live.EventsSince(0)
		if len(events) == 0 {
			return 0, nil
		}
		return events[len(events)-1].Seq, nil
	}

	after, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not an event ID", text),
			Hint: "use the id of the last event you have seen, or 0"}
	}
	return after, nil
}

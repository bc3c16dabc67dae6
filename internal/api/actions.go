package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// noteFor is how long the store may take to note who does something. Nobody is kept from
// acting by a store that is silent: this node's log has it, too.
const noteFor = time.Second

// begin notes that somebody does something.
func (s *Server) begin(r *http.Request, a auth.Action) auth.Action {
	snap, _ := s.Live.Snapshot()
	a.Who, a.Node, a.At = auth.PrincipalFromContext(r.Context()), string(snap.Node), auth.FormatTimestamp(s.Now())
	a.ID = cmp.Or(a.ID, strings.ToLower(rand.Text()[:10]))
	a.Epoch = cmp.Or(a.Epoch, uint64(snap.Record.Epoch))
	s.byWhom(r).InfoContext(r.Context(), "asked for", "what", a.What, "detail", a.Detail, "why", a.Why, "id", a.ID)
	s.note(r.Context(), a)
	return a
}

// end notes what has come of it.
func (s *Server) end(ctx context.Context, a auth.Action, err error) {
	a.Result = string(Done)
	var known *Error
	if err != nil {
		a.Result, a.Detail = string(Failed), err.Error()
	}
	if errors.As(err, &known) && known.Status < http.StatusInternalServerError {
		a.Result = string(Refused)
	}
	s.note(ctx, a)
}

func (s *Server) note(ctx context.Context, a auth.Action) {
	if s.Notes == nil {
		return
	}
	// Whoever asked may be gone before it is written.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteFor)
	defer cancel()
	if err := auth.RecordAction(ctx, s.Notes, a); err != nil {
		s.Log.WarnContext(ctx, "the list of actions lacks one", "what", a.What, "who", a.Who.Name, "err", err)
	}
}

// expect remembers the action of a request whose fate is open.
func (s *Server) expect(id string, a auth.Action) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[string]auth.Action{}
	}
	s.open[id] = a
}

// conclude notes what becomes of requests, until ctx ends.
func (s *Server) conclude(ctx context.Context) {
	var seen uint64
	for {
		events, more := s.Live.Since(seen)
		for _, e := range events {
			seen = e.Seq
			if e.Request == nil || !e.Request.Status.Final() {
				continue
			}
			s.mu.Lock()
			a, known := s.open[e.Request.ID]
			delete(s.open, e.Request.ID)
			s.mu.Unlock()
			if known && e.Request.Status == Refused && a.Who.Method != auth.MethodSocket {
				s.forget(ctx, e.Request.ID) // who asked sees it in a page, or asks this agent
			}
			if known {
				a.Result, a.Detail = string(e.Request.Status), e.Request.Detail
				s.note(ctx, a)
			}
		}
		select {
		case <-more:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) actions(ctx context.Context) ([]auth.Action, error) {
	if s.Notes == nil {
		return []auth.Action{}, nil
	}
	return auth.ListActions(ctx, s.Notes)
}

// wording is a request in words.
func wording(q cluster.Request) string {
	words := []string{string(q.Kind)}
	if q.Node != "" {
		words = append(words, "of", string(q.Node))
	}
	if q.To != "" {
		words = append(words, "to", string(q.To))
	}
	if q.Method != "" {
		words = append(words, "by", string(q.Method))
	}
	if q.Force {
		words = append(words, "by force")
	}
	if q.SlowWriters {
		words = append(words, "with slowed writers")
	}
	if q.Drop {
		words = append(words, "and drop the old data")
	}
	return strings.Join(words, " ")
}

// needs is the role that a request takes: what can lose data is for administrators.
func needs(q cluster.Request) auth.Role {
	if q.Force || q.Drop {
		return auth.Administrator
	}
	return auth.Operator
}

func (s *Server) me(w http.ResponseWriter, r *http.Request) error {
	return reply(w, http.StatusOK, auth.PrincipalFromContext(r.Context()))
}

// Actions lists who did what, the newest first.
func (c *Client) Actions(ctx context.Context) ([]auth.Action, error) {
	return get[[]auth.Action](ctx, c, "/v1/actions")
}

// Me is who this client is to the daemon.
func (c *Client) Me(ctx context.Context) (auth.Principal, error) {
	return get[auth.Principal](ctx, c, "/v1/me")
}

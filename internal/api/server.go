package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Options describe a Server. All fields are needed but where they say so.
type Options struct {
	Live    *Live
	Agent   Agent
	Rejoins Rejoins          // nil: a plan says nothing of the hosts
	Shares  Shares           // nil: no settings are kept
	Public  http.Handler     // what package public answers; nil: nothing
	Notes   auth.SharedNotes // where the cluster keeps who may do what, and who did; nil: nowhere
	Now     func() time.Time // wall clock, for the time of a request
	Log     *slog.Logger
}

// Server answers the API.
type Server struct {
	Options
	Book   *auth.TokenStore // of tokens
	inside http.Handler     // for As

	mu   sync.Mutex
	open map[string]auth.Action // by the request whose fate is open
}

// NewServer returns a server that does not listen yet.
func NewServer(o Options) *Server {
	s := &Server{Options: o, Book: auth.NewTokenStore(o.Notes, o.Now)}
	s.inside = s.mux(func(r *http.Request) (auth.Principal, error) { return auth.PrincipalFromContext(r.Context()), nil })
	return s
}

// maxBody is how much of a request's body is read.
const maxBody = 64 << 10

// maxWait is how long a reader may wait for a request to become final in one
// call. The client calls again.
const maxWait = 30 * time.Second

// Serve answers on l until ctx ends, and returns when the last reader is gone
// or has been cut off.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// Readers that wait (events, requests) end with ctx.
	h := &http.Server{
		Handler: s.Handler(), ConnContext: withPeer, ReadHeaderTimeout: 5 * time.Second,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
	}
	var noting sync.WaitGroup
	defer noting.Wait()
	noting.Go(func() { s.conclude(ctx) })
	noting.Go(func() { s.keepAppointments(ctx) })
	return Until(ctx, h, l, func() {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if err := h.Shutdown(grace); err != nil {
			_ = h.Close() // those who do not go are cut off; nothing is lost by it
		}
	})
}

// Until has a server answer on l until ctx ends, and end has ended it.
func Until(ctx context.Context, h *http.Server, l net.Listener, end func()) error {
	ended := make(chan error, 1)
	go func() { ended <- h.Serve(l) }()
	select {
	case err := <-ended:
		return fmt.Errorf("answer over HTTP on %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	end()
	<-ended
	return nil
}

func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	var known *Error
	var refusal *auth.AccessError
	if errors.As(err, &refusal) {
		known = &Error{Status: refusal.Status, Message: refusal.Message, Mend: refusal.Hint}
	} else if !errors.As(err, &known) {
		known = &Error{Status: http.StatusInternalServerError, Message: err.Error()}
	}
	if known.Status >= 500 {
		s.Log.WarnContext(r.Context(), "api request", "method", r.Method, "path", r.URL.Path,
			"status", known.Status, "err", err)
	}
	_ = reply(w, known.Status, known) // the reader may be gone already
}

func reply(w http.ResponseWriter, status int, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %T: %w", v, err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // whoever asked has hung up: nobody to tell
	return nil
}

func (s *Server) snapshot() (Snapshot, error) {
	snap, ok := s.Live.Snapshot()
	if !ok {
		return Snapshot{}, &Error{Status: http.StatusServiceUnavailable,
			Message: "the agent has only just started and has not read the store yet", Mend: "try again in a moment"}
	}
	return snap, nil
}

func (s *Server) status(context.Context) (Status, error) {
	snap, err := s.snapshot()
	return StatusOf(snap), err
}

func (s *Server) facts(context.Context) (RawFacts, error) {
	snap, err := s.snapshot()
	return rawFacts(snap), err
}

func (s *Server) readHistory(ctx context.Context) ([]timeline.Switch, error) {
	parts, err := s.Agent.Parts(ctx)
	if err != nil {
		return nil, &Error{Status: http.StatusServiceUnavailable,
			Message: fmt.Sprintf("read the history from the store: %v", err)}
	}
	return timeline.Switches(parts), nil
}

// History returns all recorded switches, oldest first.
func (s *Server) History(ctx context.Context) ([]timeline.Switch, error) { return s.readHistory(ctx) }

func (s *Server) switches(ctx context.Context) ([]timeline.Switch, error) {
	all, err := s.readHistory(ctx)
	return append([]timeline.Switch{}, all...), err // an empty list, and not null
}

// known is what can be thought through with: the history is left out if it cannot be read.
func (s *Server) known(ctx context.Context) (Snapshot, []timeline.Switch, error) {
	snap, err := s.snapshot()
	if err != nil {
		return snap, nil, err
	}
	past, err := s.readHistory(ctx)
	if err != nil {
		s.Log.InfoContext(ctx, "answer without the history", "err", err)
	}
	return snap, past, nil
}

func (s *Server) oneSwitch(w http.ResponseWriter, r *http.Request) error {
	epoch, err := strconv.ParseUint(r.PathValue("epoch"), 10, 64)
	if err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not an epoch", r.PathValue("epoch")),
			Mend: "an epoch is a number, as `baton history` lists them"}
	}
	all, err := s.readHistory(r.Context())
	if err != nil {
		return err
	}
	one, ok := timeline.Find(all, cluster.Epoch(epoch))
	if !ok {
		return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("no switch is recorded for epoch %d", epoch),
			Mend: "`baton history` lists those there are"}
	}
	return reply(w, http.StatusOK, one)
}

// asked reads what somebody asks for, and refuses what cannot be meant.
func (s *Server) asked(w http.ResponseWriter, r *http.Request) (snap Snapshot, q cluster.Request, ask Ask, err error) {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&ask); err != nil {
		return snap, q, ask, &Error{Status: http.StatusBadRequest,
			Message: fmt.Sprintf("read the request's body: %v", err),
			Mend:    `send for example {"kind": "switchover", "to": "db2"}`}
	}

	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return snap, q, ask, &Error{Status: http.StatusBadRequest,
			Message: "there is something after the request's body", Mend: "send one request at a time"}
	}
	if snap, err = s.snapshot(); err != nil {
		return snap, q, ask, err
	}
	if err := check(ask, snap.Settings); err != nil {
		return snap, q, ask, err
	}
	q = cluster.Request{
		SchemaVersion: cluster.SchemaVersion, ID: fmt.Sprintf("%s-%s", ask.Kind, strings.ToLower(rand.Text()[:10])),
		Kind: ask.Kind, To: ask.To, Node: ask.Node, Force: ask.Force, Method: ask.Method, Drop: ask.Drop, Why: ask.Why,
		By: fmt.Sprintf("%s@%s", auth.PrincipalFromContext(r.Context()).Name, snap.Node), Epoch: cmp.Or(ask.Epoch, snap.Record.Epoch),
		At: s.Now().UTC().Format(time.RFC3339Nano), SlowWriters: ask.SlowWriters,
	}
	return snap, q, ask, nil
}

func (s *Server) submit(w http.ResponseWriter, r *http.Request) error {
	_, q, ask, err := s.asked(w, r)
	if err != nil {
		return err
	}
	a := s.begin(r, auth.Action{ID: q.ID, What: wording(q), Why: q.Why, Epoch: uint64(q.Epoch)})
	if err := Allowed(a.Who, needs(q)); err != nil {
		s.end(r.Context(), a, err)
		return err
	}
	if state, later, err := s.plan(r.Context(), q, ask); later {
		a.What += " at " + ask.At
		s.end(r.Context(), a, err)
		if err != nil {
			return err
		}
		return reply(w, http.StatusAccepted, state)
	}
	s.expect(q.ID, a)
	if err := s.Agent.Submit(r.Context(), q); err != nil {
		err = &Error{Status: http.StatusServiceUnavailable,
			Message: fmt.Sprintf("write request %s into the store: %v", q.ID, err),
			Mend:    "nothing has been asked for; see `baton status` on another node"}
		s.end(r.Context(), a, err)
		return err
	}
	s.Live.Expect(q)
	state, _ := s.Live.Request(q.ID)
	return reply(w, http.StatusAccepted, state)
}

// check refuses what cannot be meant, before the store is bothered with it.
func check(a Ask, settings cluster.Settings) error {
	bad := func(message, mend string) error {
		return &Error{Status: http.StatusBadRequest, Message: message, Mend: mend}
	}
	data := settings.DataNodes()
	takesTo := a.Kind == cluster.RequestSwitchover || a.Kind == cluster.RequestFailover || a.Kind == cluster.RequestRejoin
	switch {
	case !slices.Contains([]cluster.RequestKind{
		cluster.RequestSwitchover, cluster.RequestFailover, cluster.RequestPause,
		cluster.RequestResume, cluster.RequestRejoin,
		cluster.RequestMaintenance, cluster.RequestMaintenanceEnd}, a.Kind):
		return bad(fmt.Sprintf("there is no request of kind %q", a.Kind),
			"use switchover, failover, pause, resume, maintenance, maintenance-end or rejoin")

	case a.To != "" && !takesTo:
		return bad(fmt.Sprintf("a %s has no \"to\"", a.Kind), "leave it out")
	case a.Force && a.Kind != cluster.RequestFailover && a.Kind != cluster.RequestRejoin:
		return bad(fmt.Sprintf("a %s cannot be forced", a.Kind), "only a failover and a rejoin can")
	case a.SlowWriters && a.Kind != cluster.RequestSwitchover:
		return bad(fmt.Sprintf("a %s has no \"slow_writers\"", a.Kind), "only a switchover has; leave it out")
	case (a.Method != "" || a.Drop) && a.Kind != cluster.RequestRejoin:
		return bad(fmt.Sprintf("a %s has no \"method\" and drops nothing", a.Kind), "leave it out")
	case a.To != "" && !slices.Contains(data, a.To):
		return bad(fmt.Sprintf("%q is no data node of cluster %s", a.To, settings.Cluster),
			fmt.Sprintf("use one of %s", Names(data)))
	case a.Kind == cluster.RequestRejoin && !slices.Contains(data, a.Node):
		return bad(fmt.Sprintf("%q is no data node of cluster %s", a.Node, settings.Cluster),
			fmt.Sprintf("name one of %s", Names(data)))
	case a.Kind == cluster.RequestMaintenance || a.Kind == cluster.RequestMaintenanceEnd:
		if _, ok := settings.Node(a.Node); !ok {
			return bad(fmt.Sprintf("%q is no node of cluster %s", a.Node, settings.Cluster),
				fmt.Sprintf("name one of %s", Names(allNodes(settings))))
		}
	}

	return nil
}

func allNodes(settings cluster.Settings) []cluster.NodeName {
	var all []cluster.NodeName
	for _, n := range settings.Nodes {
		all = append(all, n.Name)
	}
	return all
}

// Names lists nodes for people.
func Names(nodes []cluster.NodeName) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = string(n)
	}
	return strings.Join(names, ", ")
}

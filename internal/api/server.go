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

// Options configures a Server. All fields are required unless their comment says otherwise.
type Options struct {
	Live           *LiveState
	Agent          Agent
	Rejoins        RejoinInspector  // if nil, a rejoin plan has no host inspection
	SharedSettings SettingsManager  // if nil, there are no shared settings
	Public         http.Handler     // health checks and metrics; may be nil
	Notes          auth.SharedNotes // storage for tokens and the audit log; may be nil
	Now            func() time.Time // wall clock, for request timestamps
	Log            *slog.Logger
}

// Server serves the API.
type Server struct {
	Options
	Tokens       *auth.TokenStore
	localHandler http.Handler // used by As

	mu             sync.Mutex
	pendingActions map[string]auth.Action // audit log entries of unfinished requests, by request ID
}

// NewServer returns a server that does not listen yet.
func NewServer(o Options) *Server {
	s := &Server{Options: o, Tokens: auth.NewTokenStore(o.Notes, o.Now)}
	s.localHandler = s.newMux(func(r *http.Request) (auth.Principal, error) { return auth.PrincipalFromContext(r.Context()), nil })
	return s
}

// maxBody is the maximum number of bytes that are read from a request body.
const maxBody = 64 << 10

// maxWait is the maximum time that one call waits for a request to become final. The client then
// repeats the call.
const maxWait = 30 * time.Second

// Serve serves the API on l until ctx is canceled. It returns after all clients have disconnected
// or have been disconnected.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	// Long-running calls (event streams, waits for requests) end when ctx is canceled.
	h := &http.Server{
		Handler: s.Handler(), ConnContext: withPeer, ReadHeaderTimeout: 5 * time.Second,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
	}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { s.recordRequestResults(ctx) })
	background.Go(func() { s.runScheduler(ctx) })
	return ServeUntilDone(ctx, h, l, func() {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if err := h.Shutdown(grace); err != nil {
			_ = h.Close() // disconnect the remaining clients; no data is lost
		}
	})
}

// ServeUntilDone serves HTTP on l until ctx is canceled, then calls shutdown and waits for the
// server to stop.
func ServeUntilDone(ctx context.Context, h *http.Server, l net.Listener, shutdown func()) error {
	ended := make(chan error, 1)
	go func() { ended <- h.Serve(l) }()
	select {
	case err := <-ended:
		return fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	shutdown()
	<-ended
	return nil
}

func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	var apiErr *Error
	var refusal *auth.AccessError
	if errors.As(err, &refusal) {
		apiErr = &Error{Status: refusal.Status, Message: refusal.Message, Hint: refusal.Hint}
	} else if !errors.As(err, &apiErr) {
		apiErr = &Error{Status: http.StatusInternalServerError, Message: err.Error()}
	}
	if apiErr.Status >= 500 {
		s.Log.WarnContext(r.Context(), "API request failed", "method", r.Method, "path", r.URL.Path,
			"status", apiErr.Status, "err", err)
	}
	_ = writeJSON(w, apiErr.Status, apiErr) // the client may have disconnected
}

func writeJSON(w http.ResponseWriter, status int, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %T: %w", v, err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // an error means that the client disconnected
	return nil
}

func (s *Server) snapshot() (Snapshot, error) {
	snap, ok := s.Live.Snapshot()
	if !ok {
		return Snapshot{}, &Error{Status: http.StatusServiceUnavailable,
			Message: "the agent has only just started and has not read the store yet", Hint: "try again in a moment"}
	}
	return snap, nil
}

func (s *Server) status(context.Context) (Status, error) {
	snap, err := s.snapshot()
	return NewStatus(snap), err
}

func (s *Server) facts(context.Context) (RawFacts, error) {
	snap, err := s.snapshot()
	return newRawFacts(snap), err
}

func (s *Server) readHistory(ctx context.Context) ([]timeline.Switch, error) {
	parts, err := s.Agent.TimelineParts(ctx)
	if err != nil {
		return nil, &Error{Status: http.StatusServiceUnavailable,
			Message: fmt.Sprintf("read the history from the store: %v", err)}
	}
	return timeline.GroupSwitches(parts), nil
}

// History returns all recorded switches, oldest first.
func (s *Server) History(ctx context.Context) ([]timeline.Switch, error) { return s.readHistory(ctx) }

func (s *Server) listSwitches(ctx context.Context) ([]timeline.Switch, error) {
	all, err := s.readHistory(ctx)
	return append([]timeline.Switch{}, all...), err // encode an empty list, not null
}

// snapshotAndHistory returns the current snapshot and the history. It omits the history if that
// cannot be read.
func (s *Server) snapshotAndHistory(ctx context.Context) (Snapshot, []timeline.Switch, error) {
	snap, err := s.snapshot()
	if err != nil {
		return snap, nil, err
	}
	past, err := s.readHistory(ctx)
	if err != nil {
		s.Log.InfoContext(ctx, "failed to read the history, responding without it", "err", err)
	}
	return snap, past, nil
}

func (s *Server) handleSwitch(w http.ResponseWriter, r *http.Request) error {
	epoch, err := strconv.ParseUint(r.PathValue("epoch"), 10, 64)
	if err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not an epoch", r.PathValue("epoch")),
			Hint: "an epoch is a number, as `baton history` lists them"}
	}
	all, err := s.readHistory(r.Context())
	if err != nil {
		return err
	}
	one, ok := timeline.Find(all, cluster.Epoch(epoch))
	if !ok {
		return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("no switch is recorded for epoch %d", epoch),
			Hint: "`baton history` lists the recorded switches"}
	}
	return writeJSON(w, http.StatusOK, one)
}

// parseRequest decodes and validates an OperationRequest and converts it to a cluster.Request.
func (s *Server) parseRequest(w http.ResponseWriter, r *http.Request) (snap Snapshot, q cluster.Request, op OperationRequest, err error) {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&op); err != nil {
		return snap, q, op, &Error{Status: http.StatusBadRequest,
			Message: fmt.Sprintf("read the request's body: %v", err),
			Hint:    `send for example {"kind": "switchover", "to": "db2"}`}
	}

	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return snap, q, op, &Error{Status: http.StatusBadRequest,
			Message: "unexpected data after the request body", Hint: "send one request at a time"}
	}
	if snap, err = s.snapshot(); err != nil {
		return snap, q, op, err
	}
	if err := validateRequest(op, snap.Settings); err != nil {
		return snap, q, op, err
	}
	q = cluster.Request{
		SchemaVersion: cluster.SchemaVersion, ID: fmt.Sprintf("%s-%s", op.Kind, strings.ToLower(rand.Text()[:10])),
		Kind: op.Kind, To: op.To, Node: op.Node, Force: op.Force, Method: op.Method, Drop: op.Drop, Why: op.Why,
		By: fmt.Sprintf("%s@%s", auth.PrincipalFromContext(r.Context()).Name, snap.Node), Epoch: cmp.Or(op.Epoch, snap.Record.Epoch),
		At: s.Now().UTC().Format(time.RFC3339Nano), SlowWriters: op.SlowWriters,
	}
	return snap, q, op, nil
}

func (s *Server) submit(w http.ResponseWriter, r *http.Request) error {
	_, q, op, err := s.parseRequest(w, r)
	if err != nil {
		return err
	}
	a := s.beginAction(r, auth.Action{ID: q.ID, What: describeRequest(q), Why: q.Why, Epoch: uint64(q.Epoch)})
	if err := Authorize(a.Who, requiredRole(q)); err != nil {
		s.endAction(r.Context(), a, err)
		return err
	}
	if state, later, err := s.scheduleRequest(r.Context(), q, op); later {
		a.What += " at " + op.At
		s.endAction(r.Context(), a, err)
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusAccepted, state)
	}
	s.trackAction(q.ID, a)
	if err := s.Agent.Submit(r.Context(), q); err != nil {
		err = &Error{Status: http.StatusServiceUnavailable,
			Message: fmt.Sprintf("write request %s into the store: %v", q.ID, err),
			Hint:    "the request was not submitted; see `baton status` on another node"}
		s.endAction(r.Context(), a, err)
		return err
	}
	s.Live.TrackSubmitted(q)
	state, _ := s.Live.Request(q.ID)
	return writeJSON(w, http.StatusAccepted, state)
}

// validateRequest rejects an invalid request before it is written to the store.
func validateRequest(a OperationRequest, settings cluster.Settings) error {
	bad := func(message, hint string) error {
		return &Error{Status: http.StatusBadRequest, Message: message, Hint: hint}
	}
	data := settings.DataNodes()
	takesTo := a.Kind == cluster.RequestSwitchover || a.Kind == cluster.RequestFailover || a.Kind == cluster.RequestRejoin
	switch {
	case !slices.Contains([]cluster.RequestKind{
		cluster.RequestSwitchover, cluster.RequestFailover, cluster.RequestPause,
		cluster.RequestResume, cluster.RequestRejoin,
		cluster.RequestMaintenance, cluster.RequestMaintenanceEnd}, a.Kind):
		return bad(fmt.Sprintf("unknown request kind %q", a.Kind),
			"use switchover, failover, pause, resume, maintenance, maintenance-end or rejoin")

	case a.To != "" && !takesTo:
		return bad(fmt.Sprintf("a %s does not accept \"to\"", a.Kind), "omit the field")
	case a.Force && a.Kind != cluster.RequestFailover && a.Kind != cluster.RequestRejoin:
		return bad(fmt.Sprintf("a %s cannot be forced", a.Kind), "only a failover or a rejoin can be forced")
	case a.SlowWriters && a.Kind != cluster.RequestSwitchover:
		return bad(fmt.Sprintf("a %s does not accept \"slow_writers\"", a.Kind), "the field applies only to a switchover; omit it")
	case (a.Method != "" || a.Drop) && a.Kind != cluster.RequestRejoin:
		return bad(fmt.Sprintf("a %s does not accept \"method\" or \"drop\"", a.Kind), "omit these fields")
	case a.To != "" && !slices.Contains(data, a.To):
		return bad(fmt.Sprintf("%q is not a data node of cluster %s", a.To, settings.Cluster),
			fmt.Sprintf("use one of %s", JoinNames(data)))
	case a.Kind == cluster.RequestRejoin && !slices.Contains(data, a.Node):
		return bad(fmt.Sprintf("%q is not a data node of cluster %s", a.Node, settings.Cluster),
			fmt.Sprintf("name one of %s", JoinNames(data)))
	case a.Kind == cluster.RequestMaintenance || a.Kind == cluster.RequestMaintenanceEnd:
		if _, ok := settings.Node(a.Node); !ok {
			return bad(fmt.Sprintf("%q is not a node of cluster %s", a.Node, settings.Cluster),
				fmt.Sprintf("name one of %s", JoinNames(allNodes(settings))))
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

// JoinNames returns the node names as a comma-separated list.
func JoinNames(nodes []cluster.NodeName) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = string(n)
	}
	return strings.Join(names, ", ")
}

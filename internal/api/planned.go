package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Appointment is a request that waits for its time.
type Appointment struct {
	ID string `json:"id"`
	At string `json:"at"` // RFC 3339
	By string `json:"by"`
	Ask
}

const (
	plannedKind = "planned"
	mostPlanned = 100
	// furthest is how far ahead something can be planned.
	furthest = 366 * 24 * time.Hour
	// plansFresh is how often the primary's agent reads what is planned.
	plansFresh = 10 * time.Second
	// tooLate is how long after its time nothing is done any more: nobody expects it then.
	tooLate = 5 * time.Minute
)

// plan keeps a request for later; false if it is for now.
func (s *Server) plan(ctx context.Context, q cluster.Request, ask Ask) (RequestState, bool, error) {
	if ask.At == "" {
		return RequestState{}, false, nil
	}
	at, err := time.Parse(time.RFC3339, ask.At)
	bad := func(format string, args ...any) (RequestState, bool, error) {
		return RequestState{}, true, &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf(format, args...),
			Mend: "write a time that is to come, like 2026-03-01T03:10:00+01:00"}
	}
	switch in := at.Sub(s.Now()); {
	case err != nil:
		return bad("%q is no time", ask.At)
	case in <= 0:
		return bad("%s is past", ask.At)
	case in > furthest:
		return bad("%s is more than a year ahead", ask.At)
	case ask.Kind == cluster.RequestFailover || ask.Kind == cluster.RequestRejoin:
		return RequestState{}, true, &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("a %s cannot be planned", ask.Kind),
			Mend: "somebody has to look at it when it happens"}
	}

	value, err := json.Marshal(Appointment{ID: q.ID, At: at.UTC().Format(time.RFC3339), By: q.By, Ask: ask})
	if err == nil {
		err = s.Notes.PutNote(ctx, plannedKind, q.ID, value, mostPlanned)
	}
	if err != nil {
		return RequestState{}, true, silent(err)
	}
	return RequestState{ID: q.ID, Kind: q.Kind, Status: Waits, Detail: "at " + ask.At}, true, nil
}

func (s *Server) planned(ctx context.Context) ([]Appointment, error) {
	all := []Appointment{}
	if s.Notes == nil {
		return all, nil
	}
	notes, err := s.Notes.SharedNotes(ctx, plannedKind)
	if err != nil {
		return nil, silent(err)
	}
	for id, value := range notes {
		var p Appointment
		if json.Unmarshal(value, &p) == nil && p.ID == id {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b Appointment) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.ID, b.ID)) })
	return all, nil
}

func (s *Server) cancelPlanned(w http.ResponseWriter, r *http.Request) error {
	id := r.PathValue("name")
	all, err := s.planned(r.Context())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(p Appointment) bool { return p.ID == id }) {
		return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("nothing is planned as %q", id),
			Mend: "`baton planned` lists what is"}
	}
	if err := s.Notes.DeleteNote(r.Context(), plannedKind, id); err != nil {
		return silent(err)
	}
	return reply(w, http.StatusOK, struct{}{})
}

// keepAppointments asks for what was planned, when its time has come, until ctx ends. The
// primary's agent does it, and forgets first: what comes between is not done twice.
func (s *Server) keepAppointments(ctx context.Context) {
	for {
		pause := plansFresh
		snap, ok := s.Live.Snapshot()
		if ok && snap.Record.Primary == snap.Node && snap.Record.Phase == cluster.PhaseSteady {
			pause = min(pause, max(s.due(ctx, snap), 10*time.Millisecond))
		}
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		}
	}
}

// due asks for everything whose time has come, and returns how long the next one has left.
func (s *Server) due(ctx context.Context, snap Snapshot) time.Duration {
	all, err := s.planned(ctx)
	if err != nil {
		return plansFresh
	}
	for _, p := range all {
		at, err := time.Parse(time.RFC3339, p.At)
		if left := at.Sub(s.Now()); err == nil && left > 0 {
			return left
		}
		if s.Notes.ClaimNote(ctx, plannedKind, p.ID) != nil {
			return plansFresh // another agent has it, or the next look tries again
		}
		s.keep(ctx, snap, p, s.Now().Sub(at))
	}
	return plansFresh
}

func (s *Server) keep(ctx context.Context, snap Snapshot, p Appointment, late time.Duration) {
	q := cluster.Request{SchemaVersion: cluster.SchemaVersion, ID: p.ID, Kind: p.Kind, To: p.To, Node: p.Node, Why: p.Why, By: p.By,
		SlowWriters: p.SlowWriters, Epoch: snap.Record.Epoch, At: s.Now().UTC().Format(time.RFC3339Nano)}
	a := auth.Action{ID: p.ID, At: auth.FormatTimestamp(s.Now()), Who: auth.Principal{Name: p.By}, Node: string(snap.Node),
		What: wording(q) + ", as planned", Why: p.Why, Epoch: uint64(q.Epoch)}
	err := fmt.Errorf("its time was %s ago, and no primary was there to ask for it", late.Round(time.Second))
	if late <= tooLate {
		s.note(ctx, a)
		s.expect(q.ID, a)
		if err = s.Agent.Submit(ctx, q); err == nil {
			s.Live.Expect(q)
			return
		}
	}
	s.end(ctx, a, err)
	s.Log.WarnContext(ctx, "what was planned is not done", "id", p.ID, "what", a.What, "err", err)
}

// Planned lists what waits for its time.
func (c *Client) Planned(ctx context.Context) ([]Appointment, error) {
	return get[[]Appointment](ctx, c, "/v1/planned")
}

// CancelPlanned forgets one of them.
func (c *Client) CancelPlanned(ctx context.Context, id string) error {
	_, err := answer[struct{}](ctx, c, http.MethodDelete, "/v1/planned/"+url.PathEscape(id), nil)
	return err
}

package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Taken says that somebody looks after something that is out of order, so that nobody else
// has to. It ends with the condition.
type Taken struct {
	Reason cluster.Reason   `json:"reason"`
	Node   cluster.NodeName `json:"node"`
	Why    string           `json:"why,omitempty"`
	By     string           `json:"by,omitempty"`
	At     string           `json:"at,omitempty"` // RFC 3339
}

const (
	takenKind = "taken"
	mostTaken = 200
)

func (t Taken) name() string { return string(t.Node) + "." + string(t.Reason) }

// isSo reports whether a node says that something is out of order.
func isSo(snap Snapshot, r cluster.Reason, n cluster.NodeName) bool {
	return slices.ContainsFunc(snap.Facts[n].Value.Conditions, func(c cluster.Condition) bool { return c.Reason == r })
}

func (s *Server) take(w http.ResponseWriter, r *http.Request) error {
	var t Taken
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&t); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Mend: `send for example {"reason": "replica-broken", "node": "db2"}`}
	}
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	if !isSo(snap, t.Reason, t.Node) {
		return &Error{Status: http.StatusConflict, Message: fmt.Sprintf("there is no %s on %q now", t.Reason, t.Node),
			Mend: "see GET /v1/status"}
	}
	t.By, t.At = auth.PrincipalFromContext(r.Context()).Name, s.Now().UTC().Format(time.RFC3339)
	value, err := json.Marshal(t)
	if err == nil {
		err = s.Notes.PutNote(r.Context(), takenKind, t.name(), value, mostTaken)
	}
	if err != nil {
		return silent(err)
	}
	return reply(w, http.StatusOK, t)
}

// TakenCare lists what somebody looks after, and forgets what is over.
func (s *Server) TakenCare(ctx context.Context) ([]Taken, error) {
	all := []Taken{}
	snap, ok := s.Live.Snapshot()
	if s.Notes == nil || !ok {
		return all, nil
	}
	notes, err := s.Notes.SharedNotes(ctx, takenKind)
	if err != nil {
		return nil, silent(err)
	}
	for name, value := range notes {
		var t Taken
		switch {
		case json.Unmarshal(value, &t) != nil || t.name() != name:
		case isSo(snap, t.Reason, t.Node):
			all = append(all, t)
		case len(snap.Facts[t.Node].Value.Agent) > 0: // it has been heard of, and says that it is over
			if err := s.Notes.DeleteNote(ctx, takenKind, name); err != nil {
				s.Log.DebugContext(ctx, "forget who looked after something", "name", name, "err", err)
			}
		}
	}
	slices.SortFunc(all, func(a, b Taken) int { return cmp.Compare(a.name(), b.name()) })
	return all, nil
}

package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

const (
	acknowledgementStoreKind = "taken"
	maxAcknowledgements      = 200
)

func acknowledgementKey(t api.Acknowledgement) string { return string(t.Node) + "." + string(t.Reason) }

// hasCondition reports whether a node currently reports the given condition, or is unreachable.
func hasCondition(snap api.Snapshot, r cluster.Reason, n cluster.NodeName) bool {
	if r == cluster.NodeUnreachable {
		return slices.ContainsFunc(api.AssessCurrentHealth(snap).Problems, func(p api.Problem) bool { return p.Reason == r && slices.Contains(p.Nodes, n) })
	}
	return slices.ContainsFunc(snap.Facts[n].Value.Conditions, func(c cluster.Condition) bool { return c.Reason == r })
}

func (s *Server) acknowledgeCondition(w http.ResponseWriter, r *http.Request) error {
	var t api.Acknowledgement
	if err := decodeBody(w, r, api.MaxBody, &t, `{"reason": "replica-broken", "node": "db2"}`); err != nil {
		return err
	}
	if err := validateReasonLength(t.Why); err != nil {
		return err
	}
	snap, err := s.snapshot()
	if err != nil {
		return err
	}
	if !hasCondition(snap, t.Reason, t.Node) {
		return &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("the condition %s is not active on %q", t.Reason, t.Node),
			Hint: "see GET /v1/status"}
	}
	t.By, t.At = auth.PrincipalFromContext(r.Context()).Name, s.Now().UTC().Format(time.RFC3339)
	value, err := json.Marshal(t)
	if err == nil {
		err = s.Notes.PutDocument(r.Context(), acknowledgementStoreKind, acknowledgementKey(t), value, maxAcknowledgements)
	}
	if err != nil {
		return storeUnavailableError(err)
	}
	return writeJSON(w, http.StatusOK, t)
}

// Acknowledgements lists the conditions (problems reported by nodes) that operators have
// acknowledged. It also deletes the acknowledgements of conditions that have ended.
func (s *Server) Acknowledgements(ctx context.Context) ([]api.Acknowledgement, error) {
	all := []api.Acknowledgement{}
	snap, ok := s.Live.Snapshot()
	if !ok {
		return all, nil
	}
	notes, err := s.Notes.ListDocuments(ctx, acknowledgementStoreKind)
	if err != nil {
		return nil, storeUnavailableError(err)
	}
	for name, value := range notes {
		var t api.Acknowledgement
		switch {
		case json.Unmarshal(value, &t) != nil || acknowledgementKey(t) != name:
		case hasCondition(snap, t.Reason, t.Node):
			all = append(all, t)
		case len(snap.Facts[t.Node].Value.Agent) > 0: // the node's latest report no longer has the condition
			if err := s.Notes.DeleteDocument(ctx, acknowledgementStoreKind, name); err != nil {
				s.Log.DebugContext(ctx, "failed to delete an obsolete acknowledgement", "name", name, "err", err)
			}
		}
	}
	slices.SortFunc(all, func(a, b api.Acknowledgement) int { return cmp.Compare(acknowledgementKey(a), acknowledgementKey(b)) })
	return all, nil
}

func (s *Server) clearHookFailures(w http.ResponseWriter, r *http.Request) error {
	snap, err := s.snapshot()
	cleared := api.ClearedHookFailures{Node: snap.Node}
	if err == nil && s.ClearHookFailures != nil {
		cleared.Failures, err = s.ClearHookFailures(r.Context())
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, cleared)
}

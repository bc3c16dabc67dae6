package server

import (
	"context"
	"fmt"
	"net/http"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

// Recoverer recovers a cluster that has lost a majority of its nodes, and readmits the lost nodes.
// It writes its own audit log entries, because the store that has lost its quorum accepts no
// writes.
type Recoverer interface {
	// Recover plans or starts a recovery, or returns the progress of one that has started.
	Recover(ctx context.Context, q api.RecoveryRequest) (api.Recovery, error)
	// CheckMayProceed returns an error while a recovery keeps the agent from opening the store.
	CheckMayProceed() error
	// ReadmitNode performs the next step of a lost node's return.
	ReadmitNode(ctx context.Context, n cluster.NodeName) (api.Readmission, error)
}

var errNoRecoverer = &api.Error{Status: http.StatusNotFound, Message: "this agent cannot recover a cluster"}

func (s *Server) recoverCluster(w http.ResponseWriter, r *http.Request) error {
	var q api.RecoveryRequest
	const example = `{"lost_site": "idc1", "dry_run": true}`
	if err := decodeBody(w, r, api.MaxBody, &q, example); err != nil {
		return err
	}
	if err := validateReasonLength(q.Why); err != nil {
		return err
	}
	isCancel := q.Decision == api.CancelRecovery
	switch {
	case q.Decision != "" && !isCancel && q.Decision != api.ContinueRecovery:
		return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("the decision %q is unknown", q.Decision), Hint: `use "cancel" or "continue"`}
	case isCancel && (q.DryRun || q.ConfirmationText() != ""):
		return &api.Error{Status: http.StatusBadRequest, Message: "a request to cancel takes no lost nodes and has no dry run", Hint: `send {"decision": "cancel"}`}
	case !isCancel && (q.LostSite == "") == (len(q.Lost) == 0):
		return &api.Error{Status: http.StatusBadRequest, Message: "the request must specify either lost_site or lost", Hint: "send for example " + example}
	case !q.DryRun && q.Confirm != q.ConfirmationText():
		return &api.Error{Status: http.StatusBadRequest, Message: "the recovery is not confirmed",
			Hint: fmt.Sprintf("review a dry run, then set confirm to %q", q.ConfirmationText())}
	case s.Recoverer == nil:
		return errNoRecoverer
	}
	progress, err := s.Recoverer.Recover(r.Context(), q)
	if err == nil {
		return writeJSON(w, http.StatusOK, progress)
	}
	what := "recover without " + q.ConfirmationText()
	if isCancel {
		what = "cancel the recovery"
	}
	if !q.DryRun {
		s.auditActionResult(r.Context(), s.auditActionStart(r, auth.Action{What: what, Why: q.Why}), err)
	}
	return err
}

func (s *Server) readmitNode(w http.ResponseWriter, r *http.Request) error {
	if s.Recoverer == nil {
		return errNoRecoverer
	}
	progress, err := s.Recoverer.ReadmitNode(r.Context(), cluster.NodeName(r.PathValue("node")))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, progress)
}

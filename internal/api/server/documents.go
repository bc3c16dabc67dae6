package server

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func (s *Server) rawStoreContents(context.Context) (api.RawFacts, error) {
	snap, err := s.snapshot()
	return api.NewRawFacts(snap), err
}

func (s *Server) currentLoadSeries(context.Context) (api.Series, error) {
	_, err := s.snapshot()
	return s.Live.LoadSeries(), err
}

// readHistory returns the history. If the store does not respond, it returns the history as this node
// last read it.
func (s *Server) readHistory(ctx context.Context) ([]timeline.Switch, error) {
	snap, _ := s.snapshot() // without a snapshot, nothing is cached
	if snap.Store.Unreachable && len(snap.History) > 0 {
		return snap.History, nil
	}
	parts, err := s.Agent.NodeTimelines(ctx)
	switch {
	case err != nil && len(snap.History) > 0:
		s.Log.InfoContext(ctx, "failed to read the history, responding with the cached one", "err", err)
		return snap.History, nil
	case err != nil:
		return nil, &api.Error{Status: http.StatusServiceUnavailable, Message: fmt.Sprintf("read the history from the store: %v", err),
			Hint: "this agent has not read the history since it started: ask another node, or see `baton status`", IsStoreFailure: true}
	}
	return timeline.GroupByPrimaryChange(parts), nil
}

func (s *Server) listPrimaryChanges(ctx context.Context) ([]timeline.Switch, error) {
	all, err := s.readHistory(ctx)
	return append([]timeline.Switch{}, all...), err // Return an empty slice, so that the JSON is [] and not null.
}

// snapshotAndHistory returns the current snapshot and as much of the history as is available.
func (s *Server) snapshotAndHistory(ctx context.Context) (api.Snapshot, []timeline.Switch, error) {
	snap, err := s.snapshot()
	if err != nil || snap.Store.Unreachable {
		return snap, snap.History, err
	}
	past, _ := s.readHistory(ctx)
	return s.waitForRecloneChecks(ctx, snap), past, nil
}

func (s *Server) handleGetPrimaryChange(w http.ResponseWriter, r *http.Request) error {
	epoch, err := strconv.ParseUint(r.PathValue("epoch"), 10, 64)
	if err != nil {
		return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not an epoch", r.PathValue("epoch")),
			Hint: "an epoch is a number, as `baton history` lists them"}
	}
	all, err := s.readHistory(r.Context())
	if err != nil {
		return err
	}
	one, ok := timeline.FindByEpoch(all, cluster.Epoch(epoch))
	if !ok {
		return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("no switch is recorded for epoch %d", epoch),
			Hint: "`baton history` lists the recorded switches"}
	}
	return writeJSON(w, http.StatusOK, one)
}

func (s *Server) listClientLogins(ctx context.Context) ([]convergence.NodeLogins, error) {
	return s.Agent.ConnectedClients(ctx), nil
}

func (s *Server) explainClusterState(ctx context.Context) (api.Explanation, error) {
	snap, past, err := s.snapshotAndHistory(ctx)
	return api.NewExplanation(snap, past), err
}

func (s *Server) inventory(context.Context) ([]api.Item, error) {
	snap, err := s.snapshot()
	if err != nil {
		return nil, err
	}
	return api.BuildInventory(snap), nil
}

// EstimateOutage returns the outage estimate. Unlike its JSON form, the result can be translated.
func (s *Server) EstimateOutage(ctx context.Context) (api.OutageEstimate, error) {
	snap, past, err := s.snapshotAndHistory(ctx)
	var clientPath api.ClientPath
	if err == nil {
		clientPath = s.Agent.InspectClientPath(ctx)
	}
	return api.EstimateOutage(snap, past, clientPath), err
}

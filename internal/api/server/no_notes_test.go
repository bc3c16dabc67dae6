package server_test

import (
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestServer_RefusesWritesAndListsNothingWithoutDocumentStore(t *testing.T) {
	var live server.LiveState
	live.Publish(apitest.BrokenCluster())
	s := server.NewServer(server.Options{Live: &live, Now: apitest.WallTime, Log: slog.New(slog.DiscardHandler)})
	client, ctx := s.InProcessClientFor(auth.Principal{Name: "ann", Role: auth.Administrator}), t.Context()

	_, scheduleErr := client.SubmitRequest(ctx, api.OperationRequest{Kind: cluster.RequestPause, At: timeAfter(time.Hour)})
	_, acknowledgeErr := client.AcknowledgeCondition(ctx, api.Acknowledgement{Reason: cluster.ReplicaBroken, Node: "db2"})
	_, tokenErr := client.AddToken(ctx, api.CreateTokenRequest{Name: "ci", Role: auth.Viewer})
	for name, err := range map[string]error{"schedule": scheduleErr, "acknowledge": acknowledgeErr, "create a token": tokenErr} {
		if apiErr, ok := errors.AsType[*api.Error](err); !ok || apiErr.Status != http.StatusServiceUnavailable {
			t.Errorf("%s: got %v, want status 503", name, err)
		}
	}
	if all, err := client.ScheduledRequests(ctx); err != nil || len(all) != 0 {
		t.Errorf("scheduled requests: %v, %v", all, err)
	}
	if all, err := client.AuditLog(ctx); err != nil || len(all) != 0 {
		t.Errorf("audit log: %v, %v", all, err)
	}
}

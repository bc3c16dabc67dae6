package server_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestWithdrawRequest_CancelsPendingSwitchover(t *testing.T) {
	submit := func(t *testing.T) (*apitest.Cluster, *api.Client, string) {
		c, client := startServer(t, apitest.HealthyCluster())
		c.SetBehaviour(apitest.IgnoreRequests)
		state, err := client.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestSwitchover})
		if err != nil {
			t.Fatal(err)
		}
		return c, client, state.ID
	}

	t.Run("other nodes see the refusal", func(t *testing.T) {
		c, client, id := submit(t)
		var other server.LiveState
		other.Publish(c.Snapshot())
		if state, err := client.CancelRequest(t.Context(), id); err != nil || state.Status != api.Refused {
			t.Fatalf("got %+v, %v; want a refusal", state, err)
		}
		other.Publish(c.Snapshot())
		if state, _ := other.RequestState(id); state.Status != api.Refused || !strings.HasPrefix(state.Detail, "withdrawn by ") {
			t.Errorf("another node reports %+v", state)
		}
	})

	t.Run("the audit log names the request", func(t *testing.T) {
		_, client, id := submit(t)
		if _, err := client.CancelRequest(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		all, err := client.AuditLog(t.Context())
		if err != nil || !slices.ContainsFunc(all, func(a auth.Action) bool { return a.What == "withdraw "+id }) {
			t.Errorf("audit log: %+v, %v; want the entry \"withdraw %s\"", all, err, id)
		}
	})

	t.Run("the handoff begins first", func(t *testing.T) {
		c, client, id := submit(t)
		c.SetBehaviour(apitest.AcceptRequests)
		if state, err := client.CancelRequest(t.Context(), id); err == nil || !strings.Contains(err.Error(), "has begun") {
			t.Errorf("got %+v, %v; want a conflict", state, err)
		}
	})
}

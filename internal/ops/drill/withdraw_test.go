package drill

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestSwitchoverRequest_WithdrawnIfDrillIsInterrupted(t *testing.T) {
	c := apitest.Start(t, filepath.Join(testsuite.ShortTempDir(t), "shop.sock"), apitest.HealthyCluster())
	c.SetBehaviour(apitest.IgnoreRequests)
	d := &drill{Options: Options{Agent: api.NewClient(c.Socket)}}
	defer d.Agent.Close()
	state, err := d.Agent.SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestSwitchover})
	if err != nil {
		t.Fatal(err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := d.awaitSwitchover(interrupted, state.ID); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the interrupt", err)
	}
	if got := c.Snapshot().Requests; len(got) != 1 || !strings.HasPrefix(got[0].Refused, "withdrawn by") {
		t.Errorf("the store has %+v, want a withdrawn request", got)
	}
}

package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// The session panics if the step stops the receiver.
func TestReconnect_DoesNotStopReceiverWhileApplierIsBusy(t *testing.T) {
	server := cluster.ServerFact{State: cluster.ServerUp}
	executed, err := gtid.Parse("0-1-100")
	received, err2 := gtid.Parse("0-1-101")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	server.Executed, server.Replica.Received, server.Replica.Receiver = executed, received, true
	h := (&fakeHost{}).host()
	h.Database = &failingServer{}
	h.Observe = func(context.Context) (cluster.Reading, error) { return server.Reading(), nil }
	if _, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepReconnect, Node: "db2"}); !errors.Is(err, errApplierBusy) {
		t.Errorf("got %v, want %v", err, errApplierBusy)
	}
}

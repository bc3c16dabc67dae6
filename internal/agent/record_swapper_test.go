package agent

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

func TestRecordSwapper_SwitchoverRequiresUnchangedRequest(t *testing.T) {
	w := decide.World{Record: cluster.Record{Phase: cluster.PhaseSteady}, Requests: []decide.Observed[cluster.Request]{
		{Value: cluster.Request{ID: "other"}, Rev: 5},
		{Value: cluster.Request{ID: "switchover"}, Rev: 7},
	}}
	for phase, want := range map[cluster.Phase]cluster.Revision{cluster.PhaseHandoff: 7, cluster.PhaseFencing: 0} {
		sent := make(chan swapRequest)
		p := recordSwapper{timeout: time.Minute, wall: time.Now,
			swap:     func(context.Context, swapRequest) (cluster.Revision, error) { return 8, nil },
			onResult: func(s swapRequest, _ cluster.Revision, _ error) { sent <- s }}
		p.startSwap(t.Context(), decide.Outcome{Next: &cluster.Record{Phase: phase, Request: "switchover"}}, w)
		if got := (<-sent).requestRev; got != want {
			t.Errorf("the swap to phase %s requires revision %d of the request, want %d", phase, got, want)
		}
	}
}

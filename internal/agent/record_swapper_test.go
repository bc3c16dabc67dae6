package agent

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/platform/clock"
)

func TestRecordUpdate_StartsSwitchoverOnlyIfRequestIsUnchanged(t *testing.T) {
	w := decide.World{Record: cluster.Record{Phase: cluster.PhaseSteady}, Requests: []decide.ObservedValue[cluster.Request]{
		{Value: cluster.Request{ID: "other"}, Rev: 5},
		{Value: cluster.Request{ID: "switchover"}, Rev: 7},
	}}
	for phase, want := range map[cluster.Phase]cluster.Revision{cluster.PhaseHandoff: 7, cluster.PhaseFencing: 0} {
		sent := make(chan recordSwapRequest)
		p := clusterRecordWriter{timeout: time.Minute, wall: time.Now,
			swap:     func(context.Context, recordSwapRequest) (cluster.Revision, error) { return 8, nil },
			onResult: func(s recordSwapRequest, _ cluster.Revision, _ error) { sent <- s }}
		p.startCompareAndSwap(t.Context(), decide.Outcome{Next: &cluster.Record{Phase: phase, Request: "switchover"}}, w)
		if got := (<-sent).requestRev; got != want {
			t.Errorf("the swap to phase %s requires revision %d of the request, want %d", phase, got, want)
		}
	}
}

// The result of a swap usually arrives before the watch reports the deletion of the request.
func TestRecordUpdate_CompletedRequestIsNotExecutedAgain(t *testing.T) {
	l := newPrimaryLoop()
	l.timeline, l.observeNow = newRecorderInSwitch(5), func() {}
	l.saveState = func(persistentState) {}
	l.node.Cache.UpdateRequest(cluster.Request{ID: "pause", Kind: cluster.RequestPause}, 52, clock.Now())
	l.node.Cache.UpdateRequest(cluster.Request{ID: "resume", Kind: cluster.RequestResume}, 53, clock.Now())
	paused := l.node.Cache.Record
	paused.Paused = &cluster.Pause{By: "root"}

	a := &environment{events: make(chan loopEvent, 1), recorder: l.timeline}
	a.Log = slog.New(slog.DiscardHandler)
	a.onRecordSwapResult(recordSwapRequest{nextRecord: paused, completedRequests: []string{"pause"}}, 54, nil)
	(<-a.events)(l)

	if pending := l.node.Cache.SortedRequests(); l.node.Cache.RecordRev != 54 || len(pending) != 1 || pending[0].Value.ID != "resume" {
		t.Errorf("at revision %d, the pending requests are %+v; want only the resume at revision 54", l.node.Cache.RecordRev, pending)
	}
}

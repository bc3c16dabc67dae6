package agent

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// db1 has just handed over the primary role and must disable semi-sync. If the step saw the
// previous record, db1 would act as the primary and return success for the waiting commits.
func TestMainLoop_StepSeesLatestClusterRecord(t *testing.T) {
	l := newPrimaryLoop()
	l.node.Mode, l.liveState, l.observeNow = cluster.ModeActive, &server.LiveState{}, func() {}
	l.timeline = timeline.NewRecorder(timeline.Options{Node: l.node.Self, Clock: "c", Now: clock.Now})
	l.factPublisher, l.viewPublisher = &storeValuePublisher[cluster.Fact]{}, &storeValuePublisher[cluster.View]{}
	l.swapper, l.setHeartbeat, l.queryLeaseExpiry = &clusterRecordWriter{isBusy: true}, func(*node.Heartbeat) {}, func(node.LeaseExpiryQuery) {}
	l.clusterState.set(l.node.Cache.Record, nil)

	seen := make(chan cluster.Record, 1)
	l.stepQueues = &stepQueueRunner{timeline: l.timeline, log: l.log, results: make(chan stepResult, 16),
		cancelFuncs: map[reconcile.Lane]context.CancelFunc{},
		performStep: func(_ context.Context, s reconcile.Step) (node.StepResult, error) {
			if s.StepKind == reconcile.StepSemiSyncSource {
				r, _ := l.clusterState.get()
				seen <- r
			}
			return node.StepResult{}, nil
		}}

	// The loop has state to save, and is slower than the steps.
	l.state.Errant = gtid.MustParse("0-1-9")
	l.saveState = func(persistentState) { l.stepQueues.runningSteps.Wait() }

	l.node.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2",
		Previous: "db1", Planned: true}
	l.node.UpdateServerStatus(cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true, SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}, clock.Now())
	l.tick(t.Context())
	l.stepQueues.runningSteps.Wait()

	select {
	case r := <-seen:
		if r.Epoch != 6 || r.Primary != "db2" {
			t.Errorf("the step saw epoch %d with primary %s", r.Epoch, r.Primary)
		}
	default:
		t.Fatalf("semi-sync was not disabled: %+v", l.node.Plan)
	}
}

package agent

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// TestAStepSeesTheRecordThatAskedForIt: db1 has just handed the role over, and its commits are to wait
// no more. By the record before, it would take itself for the primary, and answer those that wait.
func TestAStepSeesTheRecordThatAskedForIt(t *testing.T) {
	l := reviewed()
	l.Mode, l.live, l.kick = cluster.ModeActive, &api.Live{}, func() {}
	l.timeline = timeline.NewRecorder(timeline.Options{Node: l.Self, Clock: "c", Now: clock.Now})
	l.facts, l.views = &publisher[cluster.Fact]{}, &publisher[cluster.View]{}
	l.swapper, l.tell, l.inquire = &swapper{busy: true}, func(*node.Heartbeat) {}, func(node.ExpiryQuery) {}
	l.situation.set(l.Cache.Record, nil)

	seen := make(chan cluster.Record, 1)
	l.lanes = &lanes{timeline: l.timeline, log: l.log, results: make(chan finished, 16),
		cancels: map[reconcile.Lane]context.CancelFunc{},
		perform: func(_ context.Context, s reconcile.Step) (node.StepResult, error) {
			if s.StepKind == reconcile.StepSemiSyncSource {
				r, _ := l.situation.get()
				seen <- r
			}
			return node.StepResult{}, nil
		}}

	// The loop has something to remember, and the disk is slower than the steps.
	l.memory.Errant = gtid.MustParse("0-1-9")
	l.remember = func(memory) error { l.lanes.all.Wait(); return nil }

	l.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2",
		Previous: "db1", Planned: true}
	l.UpdateServer(cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true, SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}, clock.Now())
	l.step(t.Context())
	l.lanes.all.Wait()

	select {
	case r := <-seen:
		if r.Epoch != 6 || r.Primary != "db2" {
			t.Errorf("the step went by epoch %d, of %s", r.Epoch, r.Primary)
		}
	default:
		t.Fatalf("commits wait on: %+v", l.Plan)
	}
}

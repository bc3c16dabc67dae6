package api_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func TestExplanation_NoPromotionWithoutQuorum(t *testing.T) {
	if g := api.NewExplanation(apitest.OneHostDown(), nil).Forecast; g.Promoted != "" || g.PromotedIfForced != "" || g.Blocked == nil {
		t.Errorf("with one of three hosts down, the forecast is %+v", g)
	}
}

func TestFailoverReadiness_IsSameInAllAPIResponses(t *testing.T) {
	for name, tt := range map[string]struct {
		in   api.Snapshot
		want cluster.ReadinessState
	}{
		"healthy":          {apitest.HealthyCluster(), cluster.FailoverReady},
		"asynchronous":     {apitest.LaggingCluster(), cluster.FailoverAtRisk},
		"one host down":    {apitest.OneHostDown(), cluster.FailoverNotPossible},
		"no store contact": {apitest.StoreUnreachable(), cluster.FailoverNotPossible},
	} {
		t.Run(name, func(t *testing.T) {
			r, x := api.NewStatus(tt.in).Readiness, api.NewExplanation(tt.in, nil)
			if r.State != tt.want {
				t.Errorf("the status says %+v, want %s", r, tt.want)
			}
			if diff := cmp.Diff(r, x.Readiness); diff != "" {
				t.Errorf("(-status +explanation):\n%s", diff)
			}
			if g := x.Forecast; g.Promoted != r.Winner || (g.Blocked != nil) != (r.State == cluster.FailoverNotPossible) {
				t.Errorf("%+v contradicts %+v", g, r)
			}
		})
	}
}

func TestStatus_OutageTimeGrowsWhileElectionIsBlocked(t *testing.T) {
	s := apitest.BrokenCluster()
	s.LastSwitch = new(api.SummarizePrimaryChange(timeline.Switch{Epoch: 8, Kind: timeline.KindFailover, From: "db1",
		At:      s.Wall.Add(-26 * time.Second).UTC().Format(time.RFC3339Nano),
		Stopped: new(timeline.Millis(-time.Second)), Took: timeline.Millis(1130 * time.Millisecond)}))
	if got := api.NewStatus(s).LastSwitch; !got.Ongoing || got.Took.Duration() != 27*time.Second {
		t.Errorf("after 27 s without a primary: %+v", got)
	}

	s.Record = apitest.HealthyCluster().Record
	if got := api.NewStatus(s).LastSwitch; got.Ongoing || !got.TookAtLeast || got.Took != s.LastSwitch.Took {
		t.Errorf("with a primary that serves: %+v", got)
	}
}

func TestFailoverPreview_DoesNotAwaitUnneededReplica(t *testing.T) {
	s := apitest.HealthyCluster()
	shown, known := s.Facts["db3"], s.World.Facts["db3"]
	shown.Value.Server.State, known.Value.Server.State = cluster.ServerStopped, cluster.ServerStopped
	s.Facts["db3"], s.World.Facts["db3"] = shown, known
	if waits := api.NewStatus(s).Preview.Failover.Waits; len(waits) != 2 || waits[1].Detail != "the replicas db2 report their positions" {
		t.Errorf("the plan waits for %+v", waits)
	}
}

func TestLastSwitch_IsNeverOlderThanThePrimary(t *testing.T) {
	for phase, isShown := range map[cluster.Phase]bool{cluster.PhaseHandoff: true, cluster.PhasePromoting: false, cluster.PhaseSteady: false} {
		s := apitest.HealthyCluster()
		s.Record.Epoch, s.Record.Phase = s.LastSwitch.Epoch+1, phase
		if got := api.NewStatus(s).LastSwitch; (got != nil) != isShown {
			t.Errorf("%s, before the history has the new epoch: got %+v", phase, got)
		}
		s.LastSwitch.Epoch++
		if api.NewStatus(s).LastSwitch == nil {
			t.Errorf("%s: the switch of the current epoch is missing", phase)
		}
	}
}

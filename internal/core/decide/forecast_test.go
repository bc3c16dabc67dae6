package decide

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

// forecastSummary holds the parts of a forecast that the tests compare.
type forecastSummary struct {
	Winner, Forced cluster.NodeName
	By             cluster.Reason
	Held, Stuck    cluster.Reason
	Needed         []cluster.NodeName
	Proven         bool
	Unheard        string
	ToApply        uint64
	Passed         map[cluster.NodeName]cluster.Reason
}

func summarizeForecast(o FailoverForecast) forecastSummary {
	t := forecastSummary{Winner: o.Choice.Winner, Forced: o.ForcedWinner, By: o.Choice.DecidedBy, Held: o.DeferReason, Stuck: o.BlockReason,
		Needed: o.CriticalNodes, Proven: o.Choice.Winner != "" && o.Loss.IsLossless(),
		Unheard: o.Unreplicated.String(), ToApply: o.ToApply}
	for _, p := range o.Choice.Rejected {
		if t.Passed == nil {
			t.Passed = map[cluster.NodeName]cluster.Reason{}
		}
		t.Passed[p.Node] = p.Reason
	}
	return t
}

func TestForecastFailover_PredictsWinnerAndDataLoss(t *testing.T) {
	type passed = map[cluster.NodeName]cluster.Reason
	both := []cluster.NodeName{"db2", "db3"}
	async := editRecord(func(r *cluster.Record) { r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}} })
	wrote := editFact("db1", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-130") })
	for name, tt := range map[string]struct {
		world World
		want  forecastSummary
	}{
		"healthy: either replica could win, and both must promise": {
			newWorld(),
			forecastSummary{Winner: "db2", By: cluster.RejectedByNameOrder, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedByNameOrder}}},
		"the replica that received more wins, and its backlog is counted": {
			newWorld(editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID("0-1-120") })),
			forecastSummary{Winner: "db3", By: cluster.RejectedIncomplete, ToApply: 20, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db2": cluster.RejectedIncomplete}}},
		"an unresponsive ack set member blocks the election": {
			newWorld(withStaleFact("db3"), wrote),
			forecastSummary{Stuck: cluster.AwaitingPromises, Forced: "db2", Unheard: "0-1-101..130"}},
		"the unresponsive replica has left the ack set": {
			newWorld(withStaleFact("db3"), editRecord(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{"db2"} })),
			forecastSummary{Winner: "db2", By: cluster.OnlyCandidate, Needed: []cluster.NodeName{"db2"}, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedNoPromise}}},
		"empty ack set: only the primary's data may be elected": {
			newWorld(wrote, editRecord(func(r *cluster.Record) { r.Quorums[0].Members = nil })),
			forecastSummary{Stuck: cluster.AwaitingPromises, Forced: "db2", Unheard: "0-1-101..130"}},
		"asynchronous: unreplicated transactions are lost": {
			newWorld(wrote, async),
			forecastSummary{Winner: "db2", By: cluster.RejectedByNameOrder, Unheard: "0-1-101..130",
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedByNameOrder}}},
		"paused: the failover is deferred": {
			newWorld(editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "ann"} })),
			forecastSummary{Held: cluster.ClusterPaused, Winner: "db2", By: cluster.RejectedByNameOrder, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedByNameOrder}}},
		"the hourly limit has just been reached": {
			newWorld(editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_000, 999_100, 1_000_000} })),
			forecastSummary{Held: cluster.TooManyFailovers, Winner: "db2", By: cluster.RejectedByNameOrder, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedByNameOrder}}},
		"all replicas are in observe mode or held": {
			newWorld(editFact("db2", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve }),
				editFact("db3", func(f *cluster.Fact) { f.HoldReason = "waits for an operator" })),
			forecastSummary{Stuck: cluster.AwaitingPromises, Unheard: "0-1-100"}},
		"the primary and only one replica are upgraded": {
			newWorld(editFact("db1", func(f *cluster.Fact) { f.Server.Version = "11.8.2" }),
				editFact("db3", func(f *cluster.Fact) { f.Server.Version = "11.8.2" })),
			forecastSummary{Winner: "db3", By: cluster.OnlyCandidate, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db2": cluster.OlderServer}}},
		"a pending request does not affect the forecast": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestPause})),
			forecastSummary{Winner: "db2", By: cluster.RejectedByNameOrder, Needed: both, Proven: true,
				Passed: passed{"db1": cluster.RejectedNoPromise, "db3": cluster.RejectedByNameOrder}}},
	} {
		t.Run(name, func(t *testing.T) {
			before := newWorld()
			tt.world.ExternalStore = true // elections only: TestAssessReadiness_ReportsFailoverRisksAndObstacles covers the store's quorum
			o, ok := ForecastFailover(tt.world, testNow)
			if !ok {
				t.Fatal("got no forecast although there is a primary")
			}
			if diff := cmp.Diff(tt.want, summarizeForecast(o)); diff != "" {
				t.Errorf("(-want +got):\n%s\n%+v", diff, o)
			}
			if o.BlockReason != cluster.NoReason && o.BlockDetail == "" {
				t.Error("the election is blocked, but no detail is given")
			}
			if strings.Contains(o.DeferDetail, "is pending") {
				t.Errorf("the assumed failure is given as a fact: %s", o.DeferDetail)
			}
			if before.Facts["db2"].Value.Promise != nil || tt.world.Facts["db2"].Value.Promise != nil {
				t.Error("the forecast modified its input")
			}
		})
	}

	if o, ok := ForecastFailover(newWorld(electingAfterDb1), testNow); ok {
		t.Errorf("got a forecast without a primary: %+v", o)
	}
}

// The forecast must match what the real decisions do with the same input.
func TestForecastFailover_MatchesRealDecision(t *testing.T) {
	w := newWorld(editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID("0-1-120") }))
	o, _ := ForecastFailover(w, testNow)

	later := testNow.Add(3 * w.Settings.Lease)
	out := Next(w, later)
	if out.Next == nil || out.Why != cluster.LeaseExpired {
		t.Fatalf("want a failover after lease expiry, got %+v", out)
	}
	w.Record, w.RecordRev, w.PhaseStartedAt = *out.Next, w.RecordRev+1, later
	for _, n := range []cluster.NodeName{"db2", "db3"} {
		s := w.Facts[n]
		s.At = later
		s.Value.Promise = &cluster.Promise{Epoch: w.Record.Epoch, Incarnation: s.Value.Server.Incarnation,
			Executed: s.Value.Server.Executed, Received: s.Value.Server.Replica.Received, Marker: 5}
		w.Facts[n] = s
	}
	out = Next(w, later)
	if out.Next == nil || out.Next.Primary != o.Choice.Winner || !out.Next.Required.Equal(o.Choice.Required) {
		t.Errorf("forecast %+v\nbut got %s: %s, %+v", o.Choice, out.Why, out.Detail, out.Next)
	}
}

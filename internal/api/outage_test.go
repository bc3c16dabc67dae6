package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func millis(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }

// buildMilestones builds milestones from pairs of a name and the milliseconds since the previous
// milestone.
func buildMilestones(names ...any) (all []timeline.Milestone, at timeline.Millis) {
	for i := 0; i < len(names); i += 2 {
		after := millis(names[i+1].(int))
		at += after
		all = append(all, timeline.Milestone{Name: names[i].(string), At: at, After: after})
	}
	return all, at
}

func recordedFailover(why cluster.Reason, names ...any) timeline.Switch {
	ms, at := buildMilestones(names...)
	s := timeline.Switch{Kind: timeline.KindFailover, Epoch: 9, Ended: true, To: "db2", Reason: why,
		Milestones: ms, Serving: &at, Took: at}
	for _, m := range ms {
		if m.Name == timeline.MilestoneFenced {
			s.Changes = []timeline.Change{{ClusterRecordSummary: timeline.ClusterRecordSummary{Phase: cluster.PhaseElecting}, At: m.At}}
		}
	}
	return s
}

func findScenario(t *testing.T, b api.OutageEstimate, name string) api.OutageScenario {
	t.Helper()
	for _, w := range b.Scenarios {
		if w.Name == name {
			return w
		}
	}
	t.Fatalf("scenario %q not found in %+v", name, b.Scenarios)
	return api.OutageScenario{}
}

// TestEstimateOutage_SumsKnownPhases checks that the estimate combines the settings, past
// failovers, and past switchovers for the phases that both have in common.
func TestEstimateOutage_SumsKnownPhases(t *testing.T) {
	ms, at := buildMilestones(timeline.MilestoneRequestAccepted, 0, timeline.MilestoneDrained, 10, timeline.MilestoneRelayLogApplied, 5, timeline.MilestoneCandidateChosen, 10,
		timeline.MilestonePromoted, 30, timeline.MilestoneFirewallOpened, 4, timeline.MilestoneVIPBound, 6)
	planned := timeline.Switch{Kind: timeline.KindSwitchover, Epoch: 8, Ended: true, To: "db2",
		Milestones: ms, Serving: &at, Took: at,
		Spans: []timeline.Span{{Node: "db2", Step: "endpoint dns", Took: millis(700), Outcome: timeline.OutcomeOK}}}
	past := []timeline.Switch{
		planned,
		recordedFailover(cluster.PrimaryResigned, timeline.MilestoneFailureConfirmed, 5, timeline.MilestoneFenced, 15, timeline.MilestoneVotesReceived, 20,
			timeline.MilestoneCandidateChosen, 10, timeline.MilestoneFirewallOpened, 40),
		recordedFailover(cluster.PrimaryHung, timeline.MilestoneFailureConfirmed, 1005, timeline.MilestoneFenced, 45, timeline.MilestoneVotesReceived, 20,
			timeline.MilestoneCandidateChosen, 10, timeline.MilestoneFirewallOpened, 40),
	}

	s := apitest.HealthyCluster()
	s.Endpoints = []api.EndpointSetting{{Name: "dns", Kind: "dns", CacheTTL: time.Minute}}
	b := api.EstimateOutage(s, past, api.ClientPath{})
	for name, want := range map[string]timeline.Millis{
		"the host is gone, or cut off": millis(778) +
			millis(30+30+40), // the promotion time comes from the switchover
		"the server dies, and its agent does not": millis(20 + 30 + 30 + 40),
		"the server hangs":                        millis(1000 + 50 + 30 + 30 + 40),
		api.ScenarioSwitchover:                    millis(10 + 15 + 30 + 10),
	} {
		w := findScenario(t, b, name)
		if w.Total == nil || w.Total.Duration().Round(time.Millisecond) != want.Duration() {
			t.Errorf("%s: %+v, want a total of %s", name, w, want.Duration())
		}
	}

	if w := findScenario(t, b, "the server hangs"); w.Measured.Runs != 1 || w.Measured.Median != millis(1120) {
		t.Errorf("wrong measured duration of a hang: %+v", w.Measured)
	}
	if w := findScenario(t, b, "the host is gone, or cut off"); w.Measured.Runs != 0 {
		t.Errorf("no host was lost, but the measured duration is %+v", w.Measured)
	}
	if len(b.Endpoints) != 1 || b.Endpoints[0].UpdateTime.Median != millis(700) || b.Endpoints[0].CacheTTL == nil {
		t.Errorf("the endpoints are %+v", b.Endpoints)
	}
	if len(b.RecentSwitches) != 3 || b.RecentSwitches[0].Reason != cluster.PrimaryHung {
		t.Errorf("the last switches are %+v", b.RecentSwitches)
	}
	if len(b.Advice) != 3 || !strings.HasSuffix(b.Advice[2].Text,
		"the longest phase is: wait for the lease to expire, 778 ms of 878 ms") ||
		!strings.Contains(b.Advice[0].Text, "cached by clients for 1m0s") || b.Advice[0].Saves.Duration() != 55*time.Second ||
		!strings.Contains(b.Advice[1].Text, "updating dns took up to 700ms") {
		t.Errorf("the advice is %+v", b.Advice)
	}
}

func TestEstimateOutage_OmitsDrainWhileClientsWrite(t *testing.T) {
	ms, at := buildMilestones(timeline.MilestoneRequestAccepted, 0, timeline.MilestoneDrained, 750, timeline.MilestoneCandidateChosen, 10,
		timeline.MilestonePromoted, 30, timeline.MilestoneFirewallOpened, 10)
	planned := timeline.Switch{Kind: timeline.KindSwitchover, Epoch: 8, Ended: true, Milestones: ms, Serving: &at, Stopped: new(millis(700))}
	w := findScenario(t, api.EstimateOutage(apitest.HealthyCluster(), []timeline.Switch{planned}, api.ClientPath{}), api.ScenarioSwitchover)
	if want := millis(50 + 10 + 30 + 10); w.Total == nil || *w.Total != want || w.Measured.Median != want {
		t.Errorf("got %+v, want a total of %s", w, want.Duration())
	}
}

// TestEstimateOutage_LeavesUnknownPhasesEmpty checks that a phase without a setting or history has
// no duration, and that the total is then unknown too.
func TestEstimateOutage_LeavesUnknownPhasesEmpty(t *testing.T) {
	s := apitest.HealthyCluster()
	s.Settings.Lease, s.Settings.HangTimeout = 2*time.Second, 3*time.Second
	b := api.EstimateOutage(s, nil, api.ClientPath{})
	for _, w := range b.Scenarios {
		if w.Total != nil {
			t.Errorf("%s has a total of %s, want unknown", w.Name, w.Total.Duration())
		}
	}

	var texts []string
	for _, a := range b.Advice {
		texts = append(texts, a.Text)
	}
	if joined := strings.Join(texts, "\n"); len(b.Advice) != 3 || !strings.Contains(texts[0], "timing.hang is 3s") ||
		!strings.Contains(texts[1], "timing.lease is 2s") || !strings.Contains(texts[2], "baton switchover") {
		t.Errorf("the advice is\n%s", joined)
	}
}

package timeline

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestComputeDurationStats_ReturnsMedianAndWorstDuration(t *testing.T) {
	ms := func(n int) Millis { return Millis(time.Duration(n) * time.Millisecond) }
	failover := func(electing, serving int) Switch {
		at := ms(serving)
		return Switch{Kind: KindFailover, Ended: true, Serving: &at, Took: ms(serving + 700), Changes: []Change{
			{ClusterRecordSummary: ClusterRecordSummary{Phase: cluster.PhaseFencing}},
			{ClusterRecordSummary: ClusterRecordSummary{Phase: cluster.PhaseElecting}, At: ms(electing)},
			{ClusterRecordSummary: ClusterRecordSummary{Phase: cluster.PhaseElecting}, At: ms(electing + 50)}, // a candidate that failed
		}}
	}
	at := ms(60)
	planned := Switch{Kind: KindSwitchover, Ended: true, Began: ms(-20), Serving: &at, Took: ms(30)}
	undone := planned
	undone.Kind = KindRolledBack
	inProgress := failover(10, 20)
	inProgress.Ended = false
	unknown := failover(10, 20)
	unknown.Serving = nil
	all := []Switch{failover(100, 150), planned, failover(0, 40), undone, failover(300, 900), inProgress, unknown,
		failover(20, 80), {Kind: KindBootstrap, Ended: true, Serving: &at}}

	if got, want := ComputeDurationStats(all, ElectionDuration), (DurationStats{Runs: 4, Median: ms(50), Worst: ms(600)}); got != want {
		t.Errorf("elections took %+v, want %+v", got, want)
	}
	if got, want := ComputeDurationStats(all, SwitchoverDuration), (DurationStats{Runs: 1, Median: ms(80), Worst: ms(80)}); got != want {
		t.Errorf("switchovers took %+v, want %+v", got, want)
	}
	if got := ComputeDurationStats(nil, ElectionDuration); got != (DurationStats{}) {
		t.Errorf("an empty history has the statistics %+v", got)
	}
}

// A replica that attaches, or a marker that is acknowledged, while clients still wait for the VIPs
// must not shorten the measured phase.
func TestMilestoneDurationFunc_IgnoresParallelSteps(t *testing.T) {
	ms := func(n int) Millis { return Millis(time.Duration(n) * time.Millisecond) }
	at := ms(820)
	s := Switch{Kind: KindFailover, Ended: true, Began: ms(-20), Serving: &at, Took: ms(840), Milestones: []Milestone{
		{Name: MilestoneFailureConfirmed}, {Name: MilestoneFenced}, {Name: MilestoneVotesReceived, At: ms(165)}, {Name: MilestoneCandidateChosen, At: ms(170)},
		{Name: MilestonePromoted, At: ms(300)},
		{Name: MilestoneFirewallOpened, At: ms(320)}, {Name: MilestoneFirstWriteAcked, At: ms(600)}, {Name: MilestoneReplicasAttached, At: ms(700)},
		{Name: MilestoneVIPBound, At: ms(820)}, {Name: MilestoneEndpointsVerified, At: ms(830)},
	}, Spans: []Span{
		{Node: "db2", Step: ClientRouteCheckStep("db3"), Start: ms(821), Took: ms(4), Outcome: OutcomeOK},
		{Node: "db2", Step: ClientRouteCheckStep("db1"), Start: ms(821), Took: ms(9), Outcome: OutcomeOK},
		{Node: "db2", Step: ClientRouteCheckStep("w1"), Start: ms(821), Took: ms(900), Outcome: OutcomeFailed},
	}}

	var sum Millis
	for _, tt := range []struct {
		names []string
		want  Millis
	}{{[]string{MilestoneFailureConfirmed, MilestoneFenced}, ms(20)}, {[]string{MilestoneVotesReceived, MilestoneCandidateChosen}, ms(170)},
		{[]string{MilestonePromoted, MilestoneLeaseAcquired}, ms(130)}, {[]string{MilestoneFirewallOpened, MilestoneVIPBound}, ms(520)}} {
		got, ok := MilestoneDurationFunc(KindFailover, tt.names...)(s)
		if sum += got; !ok || got != tt.want {
			t.Errorf("reaching %v took %s, want %s", tt.names, got.Duration(), tt.want.Duration())
		}
	}

	if sum != s.Took {
		t.Errorf("the phases add up to %s, but the total is %s", sum.Duration(), s.Took.Duration())
	}
	if got, ok := RoutingVerificationDelay(s); !ok || got != ms(10) {
		t.Errorf("the verification delay is %s (%v), want 10ms", got.Duration(), ok)
	}
}

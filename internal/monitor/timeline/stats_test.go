package timeline

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestComputeStats(t *testing.T) {
	ms := func(n int) Millis { return Millis(time.Duration(n) * time.Millisecond) }
	failover := func(electing, serving int) Switch {
		at := ms(serving)
		return Switch{Kind: Failover, Ended: true, Serving: &at, Took: ms(serving + 700), Changes: []Change{
			{RecordSummary: RecordSummary{Phase: cluster.PhaseFencing}},
			{RecordSummary: RecordSummary{Phase: cluster.PhaseElecting}, At: ms(electing)},
			{RecordSummary: RecordSummary{Phase: cluster.PhaseElecting}, At: ms(electing + 50)}, // a candidate that failed
		}}
	}
	at := ms(60)
	planned := Switch{Kind: Switchover, Ended: true, Began: ms(-20), Serving: &at, Took: ms(30)}
	undone := planned
	undone.Kind = RolledBack
	inProgress := failover(10, 20)
	inProgress.Ended = false
	unknown := failover(10, 20)
	unknown.Serving = nil
	all := []Switch{failover(100, 150), planned, failover(0, 40), undone, failover(300, 900), inProgress, unknown,
		failover(20, 80), {Kind: Bootstrap, Ended: true, Serving: &at}}

	if got, want := ComputeStats(all, ElectionDuration), (DurationStats{Runs: 4, Median: ms(50), Worst: ms(600)}); got != want {
		t.Errorf("elections took %+v, want %+v", got, want)
	}
	if got, want := ComputeStats(all, SwitchoverDuration), (DurationStats{Runs: 1, Median: ms(80), Worst: ms(80)}); got != want {
		t.Errorf("switchovers took %+v, want %+v", got, want)
	}
	if got := ComputeStats(nil, ElectionDuration); got != (DurationStats{}) {
		t.Errorf("an empty history has the statistics %+v", got)
	}
}

// A replica that attaches, or a marker that is acknowledged, while clients still wait for the VIPs
// must not shorten the measured phase.
func TestMilestoneDuration_IgnoresParallelSteps(t *testing.T) {
	ms := func(n int) Millis { return Millis(time.Duration(n) * time.Millisecond) }
	at := ms(820)
	s := Switch{Kind: Failover, Ended: true, Began: ms(-20), Serving: &at, Took: ms(840), Milestones: []Milestone{
		{Name: Confirmed}, {Name: Fenced}, {Name: PromisesReceived, At: ms(165)}, {Name: Chosen, At: ms(170)},
		{Name: Promoted, At: ms(300)},
		{Name: GateOpen, At: ms(320)}, {Name: MarkerAcknowledged, At: ms(600)}, {Name: ReplicasAttached, At: ms(700)},
		{Name: AddressBound, At: ms(820)}, {Name: Verified, At: ms(830)},
	}, Spans: []Span{
		{Node: "db2", Step: SeenFromStep("db3"), Start: ms(821), Took: ms(4), Outcome: OK},
		{Node: "db2", Step: SeenFromStep("db1"), Start: ms(821), Took: ms(9), Outcome: OK},
		{Node: "db2", Step: SeenFromStep("w1"), Start: ms(821), Took: ms(900), Outcome: Failed},
	}}

	var sum Millis
	for _, tt := range []struct {
		names []string
		want  Millis
	}{{[]string{Confirmed, Fenced}, ms(20)}, {[]string{PromisesReceived, Chosen}, ms(170)},
		{[]string{Promoted, LeaseHeld}, ms(130)}, {[]string{GateOpen, AddressBound}, ms(520)}} {
		got, ok := MilestoneDuration(Failover, tt.names...)(s)
		if sum += got; !ok || got != tt.want {
			t.Errorf("reaching %v took %s, want %s", tt.names, got.Duration(), tt.want.Duration())
		}
	}

	if sum != s.Took {
		t.Errorf("the phases add up to %s, but the total is %s", sum.Duration(), s.Took.Duration())
	}
	if got, ok := VerificationDelay(s); !ok || got != ms(10) {
		t.Errorf("the verification delay is %s (%v), want 10ms", got.Duration(), ok)
	}
}

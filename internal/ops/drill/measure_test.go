package drill

import (
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

func TestMeasureOutages_FindsStartAndEndOfEachOutage(t *testing.T) {
	began := time.Unix(1000, 0)
	at := func(all ...int) (times []time.Time) {
		for _, ms := range all {
			times = append(times, began.Add(time.Duration(ms)*time.Millisecond))
		}
		return times
	}
	ms := func(n int) timeline.Millis { return timeline.Millis(time.Duration(n) * time.Millisecond) }

	for name, tt := range map[string]struct {
		answered []time.Time
		want     ProbeResult
	}{
		"none": {at(30, 90, 110, 150, 220), ProbeResult{Usual: ms(60), Longest: ms(80), Answered: 5}},
		"two": {at(50, 90, 600, 650, 1000, 1080), ProbeResult{Usual: ms(50), Longest: ms(510), Answered: 6, Out: ms(860),
			Outages: []Outage{{At: ms(-10), Took: ms(510)}, {At: ms(550), Took: ms(350)}}}},
		"an outage that has not ended": {at(50, 90), ProbeResult{Usual: ms(50), Longest: ms(1010), Answered: 2, Out: ms(1010),
			Outages: []Outage{{At: ms(-10), Took: ms(1010), Open: true}}}},
	} {
		now := at(1100)[0]
		if name == "none" {
			now = at(300)[0]
		}
		if got := measureOutages(tt.answered, began, at(100)[0], now); !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestProbeResult_CancelledCheckIsNoOutageAfterRecovery(t *testing.T) {
	began := time.Now().Add(-2 * time.Second)
	p := probe{startedAt: began, successes: []time.Time{began.Add(50 * time.Millisecond), began.Add(time.Second)}}
	for hasRecovered, wantOutages := range map[bool]int{true: 1, false: 2} {
		r := Report{Watched: []ProbeResult{p.result(began.Add(100*time.Millisecond), hasRecovered)}}
		if got := r.Watched[0].Outages; r.Failed() == hasRecovered || len(got) != wantOutages {
			t.Errorf("recovered %t: failed is %t, with the outages %+v", hasRecovered, r.Failed(), got)
		}
	}
}

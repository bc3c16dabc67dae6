package drill

import (
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// minOutage is the shortest gap between successful probes that counts as an outage. Users do not
// notice shorter gaps.
const minOutage = 100 * time.Millisecond

// measureOutages finds the gaps between successful probes from the fault until now. successes must
// be sorted and must start before the fault.
func measureOutages(successes []time.Time, began, faultAt, now time.Time) ProbeResult {
	var w ProbeResult
	last := began
	for _, at := range append(successes[:len(successes):len(successes)], now) {
		gap := at.Sub(last)
		switch {
		case at.Before(faultAt):
			w.Usual = max(w.Usual, timeline.Millis(gap))
		default:
			w.Longest = max(w.Longest, timeline.Millis(gap))
			if gap > max(minOutage, 2*w.Usual.Duration()) {
				w.Outages = append(w.Outages, Outage{At: timeline.Millis(last.Sub(faultAt)), Took: timeline.Millis(gap)})
				w.Out += timeline.Millis(gap)
			}
		}
		last = at
	}

	w.Answered = len(successes)
	if n := len(w.Outages); n > 0 && (len(successes) == 0 || w.Outages[n-1].At == timeline.Millis(successes[len(successes)-1].Sub(faultAt))) {
		w.Outages[n-1].Open = true
	}
	return w
}

package drill

import (
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
)

// shortest is the shortest time without an answer that counts as an outage: less nobody
// notices.
const shortest = 100 * time.Millisecond

// measure finds the times without an answer, from when something was broken until now.
// answered is in order, and begins before that.
func measure(answered []time.Time, began, broken, now time.Time) Watched {
	var w Watched
	last := began
	for _, at := range append(answered[:len(answered):len(answered)], now) {
		gap := at.Sub(last)
		switch {
		case at.Before(broken):
			w.Usual = max(w.Usual, timeline.Millis(gap))
		default:
			w.Longest = max(w.Longest, timeline.Millis(gap))
			if gap > max(shortest, 2*w.Usual.Duration()) {
				w.Outages = append(w.Outages, Outage{At: timeline.Millis(last.Sub(broken)), Took: timeline.Millis(gap)})
				w.Out += timeline.Millis(gap)
			}
		}
		last = at
	}

	w.Answered = len(answered)
	if n := len(w.Outages); n > 0 && (len(answered) == 0 || w.Outages[n-1].At == timeline.Millis(answered[len(answered)-1].Sub(broken))) {
		w.Outages[n-1].Open = true
	}
	return w
}

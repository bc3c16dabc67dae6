package node

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Hearing keeps whether the store answers this node. A store that has no
// leader must not look like a primary that does not renew: whoever cannot hear
// the store concludes nothing from its silence.
type Hearing struct {
	// Every is how often the store is asked when it sends nothing by itself, and Call the deadline of that.
	Every, Call time.Duration

	last   cluster.Instant // the store last proved that it is alive
	back   cluster.Instant // it last came back after a silence
	failed bool            // a read has failed since last
}

// Listens returns how often the store is to be asked when it sends nothing by itself: as often as a living
// primary renews there, or at every beat if it does not.
func Listens(r cluster.Record, s cluster.Settings) time.Duration {
	if len(r.Voters) > 0 {
		return s.HeartbeatInterval
	}
	return s.PollInterval()
}

// limit is how long the store may be quiet before nothing is concluded from it any more.
func (h *Hearing) limit() time.Duration { return 2*h.Every + 2*h.Call }

// Heard notes that the store answered or sent news at now. A gap longer than
// the limit counts as a silence although no read failed: this process may have
// been frozen.
func (h *Hearing) Heard(now cluster.Instant) {
	if now < h.last {
		return
	}
	if h.failed || h.last != 0 && now.Sub(h.last) > h.limit() {
		h.back = now
	}
	h.last, h.failed = now, false
}

// Missed notes that a read of the store failed.
func (h *Hearing) Missed() { h.failed = true }

// State reports whether the store is silent at now, and when it last came back.
func (h *Hearing) State(now cluster.Instant) (silent bool, back cluster.Instant) {
	return h.failed || h.last == 0 || now.Sub(h.last) > h.limit(), h.back
}

// Last is when the store proved last that it is alive; 0: never yet.
func (h *Hearing) Last() cluster.Instant { return h.last }

// Quiet reports for how long the store has not been heard.
func (h *Hearing) Quiet(now cluster.Instant) time.Duration { return now.Sub(h.last) }

// Overdue reports for how long the store has owed an answer; below 0, until when it may be quiet.
func (h *Hearing) Overdue(now cluster.Instant) time.Duration {
	if h.failed {
		return h.Quiet(now)
	}
	return h.Quiet(now) - 3*h.Every/2 // which is looked at twice in that time
}

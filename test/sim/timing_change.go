package sim

import (
	"math/rand/v2"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TimingChange restarts one agent with a different lease duration.
const TimingChange Fault = "other-timing"

// maybeAddTimingChange changes the cluster's timing settings in one run in three, using its own
// random generator. The agents restart one after another, so the nodes temporarily use different
// lease durations.
func (w *world) maybeAddTimingChange(seed uint64) {
	own := rand.New(rand.NewPCG(seed, 0x7e717e))
	if own.IntN(3) != 0 {
		return
	}
	// The invariant checks use the longer timing, because its limits also hold for the shorter
	// timing.
	short := w.settings
	f := []float64{0.3, 0.5, 0.8}[own.IntN(3)]
	for _, d := range []*time.Duration{&short.Lease, &short.RenewInterval, &short.StoreTimeout, &short.AckLeaveTimeout, &short.PromiseWait} {
		*d = time.Duration(float64(*d) * f)
	}
	from, to := w.settings, short
	if own.IntN(2) == 0 {
		from, to = to, from
	}
	w.trace("", "the lease duration will change from %s to %s during the run", from.Lease, to.Lease)
	for _, h := range w.nodes {
		h.settingsOverride = &from
	}

	at := time.Duration(own.Int64N(int64(w.params.faultPeriod)))
	for _, h := range w.nodes {
		at += time.Duration(own.Int64N(int64(4 * time.Second)))
		w.scheduleAfter(at, func() {
			w.chaos.recordCoverage(TimingChange)
			h.settingsOverride = &to
			if h.agent != nil {
				downtime := time.Duration(own.Int64N(int64(300 * time.Millisecond)))
				if downtime > short.Lease/2 {
					h.markFaulted() // the lease may expire while the agent is down
				}
				h.killAgent()
				w.scheduleAfter(downtime, h.startAgent)
			}
		})
	}
}

// baseSettings returns the host's settings override if it has one, or else the world's settings.
func (h *host) baseSettings() cluster.Settings {
	if h.settingsOverride != nil {
		return *h.settingsOverride
	}
	return h.w.settings
}

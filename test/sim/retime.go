package sim

import (
	"math/rand/v2"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// OtherTiming is that one agent gets a lease of another length.
const OtherTiming Fault = "other-timing"

// retimings draws from numbers of their own whether the cluster's timing is changed in a run,
// as by new settings: the agents are replaced one after the other, and meanwhile, or for as
// long as one of them is away, nodes count leases of different lengths.
func (w *world) retimings(seed uint64) {
	own := rand.New(rand.NewPCG(seed, 0x7e717e))
	if own.IntN(3) != 0 {
		return
	}
	// The checks know the longer timing: what it allows, the shorter one does.
	short := w.settings
	f := []float64{0.3, 0.5, 0.8}[own.IntN(3)]
	for _, d := range []*time.Duration{&short.Lease, &short.RenewInterval, &short.StoreTimeout, &short.AckLeaveTimeout, &short.PromiseWait} {
		*d = time.Duration(float64(*d) * f)
	}
	from, to := w.settings, short
	if own.IntN(2) == 0 {
		from, to = to, from
	}
	w.trace("", "the lease of %s becomes %s while the cluster runs", from.Lease, to.Lease)
	for _, h := range w.nodes {
		h.timing = &from
	}

	at := time.Duration(own.Int64N(int64(w.draw.faults)))
	for _, h := range w.nodes {
		at += time.Duration(own.Int64N(int64(4 * time.Second)))
		w.after(at, func() {
			w.chaos.count(OtherTiming)
			h.timing = &to
			if h.agent != nil {
				away := time.Duration(own.Int64N(int64(300 * time.Millisecond)))
				if away > short.Lease/2 {
					h.sicken() // its lease may run out meanwhile
				}
				h.killAgent()
				w.after(away, h.startAgent)
			}
		})
	}
}

// settings are those that an agent starts with on this host.
func (h *host) settings() cluster.Settings {
	if h.timing != nil {
		return *h.timing
	}
	return h.w.settings
}

package sim

import (
	"math/rand/v2"
	"time"
)

// Mishaps are faults aimed at the lease, which the other faults bring about only when several of
// them happen to meet.
const (
	AsksLost     Fault = "asks-lost"     // some of what agents tell each other directly, to a host or from it
	AsksLate     Fault = "asks-late"     // likewise, so that one message overtakes the other
	BlindVoter   Fault = "blind-restart" // a voter's agent restarts while it is cut off from the store
	LateWord     Fault = "late-word"     // the primary's agent is stopped, and what it wrote reaches the store after that
	BlindPrimary Fault = "blind-primary" // it alone is cut off from the store, also for longer than voters bear that
)

var allMishaps = []Fault{AsksLost, AsksLate, BlindVoter, LateWord, BlindPrimary}

// noise is what troubles direct messages on their way to a host, or from it.
type noise struct {
	loss float64
	late time.Duration // at most
}

// mishaps draws from numbers of their own whether a run has any, so that the others keep their course.
func (w *world) mishaps(seed uint64) {
	own := rand.New(rand.NewPCG(seed, 0x1ea5e))
	if own.IntN(3) != 0 || !w.draw.linked {
		return
	}
	var next func()
	next = func() {
		if w.chaos.over > 0 {
			return
		}
		if !w.chaos.calm {
			w.chaos.strikeLease(allMishaps[own.IntN(len(allMishaps))])
		}
		w.after(w.between(w.draw.apart, 4*w.draw.apart), next)
	}
	w.after(w.between(5*time.Second, 10*time.Second), next)
}

// strikeLease has a mishap begin, if there is a primary whose lease voters keep.
func (c *chaos) strikeLease(f Fault) {
	w, l := c.w, c.w.settings.Lease
	p := w.node(w.store.record.value.Primary)
	if p == nil || p.agent == nil || len(w.store.record.value.Voters) == 0 {
		return
	}
	h := p
	if f == BlindVoter || (f == AsksLost || f == AsksLate) && w.chance(0.5) {
		h = w.nodes[(p.i+1+w.rng.IntN(len(w.nodes)-1))%len(w.nodes)]
	}
	c.count(f)
	w.trace("***", "%s at %s", f, h.name)
	h.sicken()
	switch f {
	case AsksLost:
		c.disturb(h, noise{loss: min(1, 0.3+w.rng.Float64())})
	case AsksLate:
		c.disturb(h, noise{late: w.between(l/4, 2*l)})
	case BlindVoter:
		c.blind(h, 4*l)
		h.killAgent()
		c.lasts(time.Millisecond, l/4, h.startAgent)
	case BlindPrimary:
		c.blind(h, 20*time.Second)
	case LateWord:
		a := h.agent
		a.late = w.between(l/4, 2*l)
		a.deliver(func() { a.n.ShuttingDown = true; a.look() })
		c.lasts(10*time.Millisecond, l/4, func() { h.killAgent(); h.startAgent() })
	}
}

// disturb has direct messages be troubled for a while, one way.
func (c *chaos) disturb(h *host, n noise) {
	way, l := &h.noiseIn, c.w.settings.Lease
	if c.w.chance(0.5) {
		way = &h.noiseOut
	}
	*way = n
	c.lasts(l/4, 4*l, func() { *way = noise{}; h.sicken() })
}

// blind keeps one host from the store for a while.
func (c *chaos) blind(h *host, longest time.Duration) {
	c.w.store.unreached[h.i]++
	c.lasts(c.w.settings.Lease, longest, func() { c.w.store.unreached[h.i]--; h.sicken() })
}

// disturbed draws what noise does to one direct message.
func (w *world) disturbed(from, to *host) (late time.Duration, lost bool) {
	loss := max(from.noiseOut.loss, to.noiseIn.loss)
	return w.between(0, max(from.noiseOut.late, to.noiseIn.late)), loss > 0 && w.chance(loss)
}

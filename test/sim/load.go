package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Load is no fault, but it makes every step of a switch take longer.
const (
	LargeTransaction Fault = "large-transaction"
	SlowApplier      Fault = "slow-applier" // a replica applies more slowly than clients write
)

var allLoads = []Fault{LargeTransaction, SlowApplier}

// addLoad gives one run in four large transactions and slow appliers. It draws from its own
// generator, so that the other runs keep their course.
func (w *world) addLoad(seed uint64) {
	own := rand.New(rand.NewPCG(seed, 0x10ad))
	if own.IntN(4) != 0 {
		return
	}
	upTo := func(d time.Duration) time.Duration { return time.Duration(own.Int64N(int64(d))) }
	var next func()
	next = func() {
		if w.chaos.over > 0 {
			return
		}
		w.after(5*time.Second+upTo(25*time.Second), next)
		s, h := w.settings, w.nodes[own.IntN(len(w.nodes))]
		switch p := w.node(w.store.record.value.Primary); {
		case w.chaos.calm || p == nil:
		case own.IntN(2) == 0 && takes(p) && !p.srv.locking && !p.srv.large.committing:
			w.note(LargeTransaction, p)
			p.srv.commitLarge(size{commit: upTo(3 * s.HangTimeout), transfer: upTo(2 * s.AckLeaveTimeout), apply: upTo(3 * s.PromoteStallTimeout)})
		case h.data && !h.srv.lagging:
			w.note(SlowApplier, h)
			h.srv.lagging = true
			w.chaos.lasts(5*time.Second, 30*time.Second, func() { h.srv.lagging = false })
		}
	}
	w.after(5*time.Second+upTo(10*time.Second), next)
	w.watchLag(func() bool { return w.chaos.over == 0 && !slices.ContainsFunc(w.nodes, w.isTroubled) })
}

// isTroubled reports whether a fault affects a host, its links or the store, or did so lately.
func (w *world) isTroubled(h *host) bool {
	return !h.up || h.agent == nil || h.shut > 0 || h.old || h.noiseIn != noise{} || h.noiseOut != noise{} ||
		h.data && !h.srv.answers() || !w.calm(h) || w.now-max(w.chaos.storeSick, w.chaos.storeDown) < w.recovery() ||
		w.chaos.storeLoss > 0 || w.chaos.storeSlow > 0 || w.store.unreached[h.i] > 0
}

// isLoaded reports whether a large commit, transfer or rollback may have held up clients lately.
func (w *world) isLoaded() bool {
	return w.loadUntil != 0 && w.now < w.loadUntil+int64(2*w.settings.AckLeaveTimeout+4*time.Second)
}

// hasBacklog reports whether a replica lacks a transaction that takes long to receive or apply.
func (w *world) hasBacklog() bool {
	p := w.node(w.store.record.value.Primary)
	return p != nil && slices.ContainsFunc(p.srv.log, func(t txn) bool {
		return t.size() != size{} && slices.ContainsFunc(w.nodes, func(h *host) bool {
			return h.data && h.srv.replica.connected && !has(h.srv.log, t)
		})
	})
}

// checkKill checks that an agent kills no server that is working on a large transaction.
func (w *world) checkKill(s *server) {
	if working := s.large.committing || s.isApplyingLarge() || w.now < s.large.undoneAt; working && s.answers() && !s.full {
		w.violate("the server of %s is killed while it works on a large transaction: %+v", s.h.name, s.large)
	}
}

// checkStall checks that no candidate is given up for the time that it needs to apply.
func (w *world) checkStall(before, next cluster.Record) {
	if before.Phase != cluster.PhasePromoting || next.Phase == before.Phase || next.Reason != cluster.CandidateStalled {
		return
	}
	c := w.node(before.Primary)
	if w.well(c) && c.srv.isApplyingLarge() && w.now-c.srv.large.applyingSince > int64(2*w.settings.HeartbeatInterval) &&
		!c.srv.set().Contains(before.Required) {
		w.violate("%s is given up while it applies a large transaction: %s", c.name, next.Detail)
	}
}

// lagSample is a replica's true lag at one time.
type lagSample struct {
	at           int64
	time         time.Duration
	transactions int
}

func (w *world) trueLag(primary, replica *server) lagSample {
	replica.set() // brings last up to date
	sample, applied := lagSample{at: w.now}, slices.Max(replica.last[:])
	for _, t := range slices.Backward(primary.log) {
		if t.seq <= applied {
			break
		}
		sample.transactions++
		sample.time = time.Duration(w.now - t.committedAt)
	}
	return sample
}

// watchLag checks, whenever isCalm holds, that every node reports each replica's true lag.
func (w *world) watchLag(isCalm func() bool) {
	window := 2 * (w.settings.HeartbeatInterval + w.settings.PollInterval()) // the age of a reading, and of the primary's position before it
	history := map[*host][]lagSample{}
	calmSince := w.now
	var look func()
	look = func() {
		w.after(50*ms, look)
		r := w.store.record.value
		if r.Phase != cluster.PhaseSteady || !isCalm() {
			clear(history)
			calmSince = w.now
			return
		}
		for _, h := range w.nodes {
			if !h.data || h.name == r.Primary || !h.errant.IsZero() {
				continue
			}
			samples := append(history[h], w.trueLag(w.node(r.Primary).srv, h.srv))
			if w.now-samples[0].at > int64(window) {
				samples = samples[1:]
				observed := samples[0].at-int64(samples[0].time) >= calmSince // all nodes saw the commit
				if wrong := w.wrongLag(h, samples); wrong != "" && observed {
					w.violate("%s", wrong)
				}
			}
			history[h] = samples
		}
	}
	look()
}

// wrongLag describes a report that is more than a beat away from all recent true lags of a replica.
func (w *world) wrongLag(replica *host, recent []lagSample) string {
	low, high := recent[0], recent[0]
	for _, s := range recent {
		low.time, low.transactions = min(low.time, s.time), min(low.transactions, s.transactions)
		high.time, high.transactions = max(high.time, s.time), max(high.transactions, s.transactions)
	}
	tolerance := w.settings.HeartbeatInterval + high.time/20
	perBeat := int(w.settings.HeartbeatInterval/(20*ms)) * len(w.clients) // more than the clients write
	for _, h := range w.nodes {
		if h.agent == nil || h.agent.n.Cache.Record.Epoch != w.store.record.value.Epoch || h.clock().Sub(h.agent.started) < 3*w.settings.HeartbeatInterval {
			continue
		}
		lag := h.agent.last.World.Lags[replica.name]
		isLowerBound := lag.LowerBound && !w.draw.linked // only beats carry the other agents' measurements
		if !isLowerBound && (!lag.IsExact() || lag.Time < low.time-tolerance) || lag.Time > high.time+tolerance ||
			int(lag.Transactions) < low.transactions-perBeat || int(lag.Transactions) > high.transactions+len(w.clients) {
			return fmt.Sprintf("%s reports the lag of %s as %+v; it was %s to %s, and %d to %d transactions",
				h.name, replica.name, lag, low.time, high.time, low.transactions, high.transactions)
		}
	}
	return ""
}

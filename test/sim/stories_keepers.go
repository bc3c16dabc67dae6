package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The stories of this file have a primary be wrong about who keeps its lease, or about who wrote its key.

// unheardChange: the primary hands its lease to the store and never learns that it did. The voters
// answer it again, while the others go by the store.
func unheardChange(t *telling) {
	w, p := t.w, t.p
	t.do("the primary's asks get lost, and it hears nothing of its swaps", func() {
		p.sicken()
		w.store.leader, w.stage.toTheEnd = t.others[0].i, true
		w.stage.unasked = func(from, _ *host) bool { return from == p }
		w.stage.answer = func(h *host, o operation) time.Duration {
			if h == p && o == swaps {
				return time.Second
			}
			return 0
		}
		t.deaf(p)
	})
	t.perhaps(time.Second, func() bool { return len(t.record().Voters) == 0 })
	t.do("it loses the store, and its asks arrive", func() {
		t.blind(p)
		w.stage.unasked = nil
	})
	outlasted(t)
}

// lateChange: an agent is killed while it hands the lease to the store. Its swap arrives when the
// next one serves by the voters' word.
func lateChange(t *telling) {
	w, p := t.w, t.p
	sent := false
	t.do("the primary's asks get lost, and its swap is late", func() {
		p.sicken()
		w.store.leader, w.stage.toTheEnd = t.others[0].i, true
		w.stage.unasked = func(from, _ *host) bool { return from == p }
		w.stage.late = func(h *host, o operation) time.Duration {
			if h != p || o != swaps {
				return 0
			}
			sent = true
			return 600 * ms
		}
	})
	t.perhaps(time.Second, func() bool { return sent })
	t.do("its agent restarts, and the asks arrive", func() {
		w.stage.unasked, w.stage.late = nil, nil
		t.restart(p)
	})
	servesBlind(t)
}

// storeBackFirst: after a blip of the primary's link the store answers a moment before the voters do, and
// would be slow to take a swap. The role stays.
func storeBackFirst(t *telling) {
	w, p, epoch := t.w, t.p, t.record().Epoch
	t.do("the primary reaches nobody", func() {
		p.sicken()
		w.store.leader = t.others[0].i
		w.store.unreached[p.i]++
		w.stage.unasked = func(from, _ *host) bool { return from == p }
	})
	t.pass(w.settings.Lease * 6 / 10)

	back := p.clock()
	t.do("the store answers it", func() {
		w.store.unreached[p.i]--
		w.stage.late = func(h *host, o operation) time.Duration {
			if h == p && o == swaps {
				return w.settings.Lease
			}
			return 0
		}
	})
	t.perhaps(w.settings.Lease/5, func() bool { return p.agent.hearing.LastResponseAt() > back })
	t.do("the voters do", func() { w.stage.unasked = nil })

	t.pass(3 * w.settings.Lease)
	w.stage.late = nil
	t.never("the blip has ended the term", t.record().Epoch != epoch || !takes(p))
	t.point()
}

// lateKey: an agent sets out to take the lease, fences itself and is killed. Its write of the key and
// its word arrive, in that order, when the next one serves.
func lateKey(t *telling) {
	w, p, epoch := t.w, t.p, t.record().Epoch
	taking, said := false, false
	t.do("the primary's agent restarts, and what it writes is late", func() {
		w.store.leader = t.others[0].i
		w.stage.late = func(h *host, o operation) time.Duration {
			switch {
			case h == p && o == renews:
				taking = true
				return 600 * ms
			case h == p && o == putsFact && p.agent.n.FencedEpoch == epoch:
				said = true
				return 650 * ms
			}
			return 0
		}
		t.restart(p)
	})
	t.perhaps(200*ms, func() bool { return taking })
	t.do("it is told to stop", func() { t.stop(p) })
	t.perhaps(200*ms, func() bool { return said })
	t.do("it is killed, and started again", func() {
		w.stage.late = nil
		t.restart(p)
	})
	servesBlind(t)
}

// servesBlind has the primary's new agent lose the store as soon as it serves: it will not hear of what
// the one before it has under way.
func servesBlind(t *telling) {
	t.perhaps(400*ms, func() bool { return t.p.agent.keeper.GateOpen && takes(t.p) })
	t.do("it loses the store", func() { t.blind(t.p) })
	t.pass(3 * time.Second)
	t.point()
}

// shorterList: the primary is the first of five to have a list of three nodes, and is cut off with one
// of them. They are a majority of that list, and the rest are one of the record's.
func shorterList(t *telling) {
	w, p := t.w, t.p
	t.do("the primary's agent restarts with a list of three", func() {
		s := w.settings
		s.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n cluster.Node) bool {
			return n.Name == t.others[2].name || n.Name == t.others[3].name
		})
		w.store.leader, w.stage.toTheEnd = t.others[1].i, true
		p.timing, p.called = &s, "three"
		t.restart(p)
		t.later(func() { p.timing, p.called = nil, ""; t.restart(p) })
	})
	t.perhaps(400*ms, func() bool { return p.agent.keeper.GateOpen })
	t.do("two are cut off from three", func() {
		for _, h := range t.others[1:] {
			t.apart(p.i, h.i)
			t.apart(t.others[0].i, h.i)
		}
	})
	outlasted(t)
}

// halfOfTheVoters: the primary's asks reach most of the data nodes, and only half of the voters. The
// other half is enough to end its term.
func halfOfTheVoters(t *telling) {
	w, p, near, epoch := t.w, t.p, t.others[0], t.record().Epoch
	t.do("the primary loses the store, and its asks reach one replica alone", func() {
		w.store.leader = t.others[1].i
		w.stage.unasked = func(from, to *host) bool { return from == p && to != near }
		t.blind(p)
	})
	t.perhaps(2*time.Second, func() bool { return t.record().Epoch > epoch })
	outlasted(t)
}

// changeSentTwice: the swap that hands the lease to the store is carried out and its answer is lost. It is
// sent again and refused, for the record has changed: by the first one.
func changeSentTwice(t *telling) {
	w, p, apart := t.w, t.p, t.others[0]
	sent := 0
	t.do("an agent's port is shut, and the primary will hear nothing of its first swap", func() {
		apart.shut++
		t.later(func() { apart.shut-- })
		w.store.leader, w.stage.toTheEnd = t.others[1].i, true
		w.stage.late = func(h *host, o operation) time.Duration {
			if h == p && o == swaps {
				sent++
				p.sicken()
				t.deaf(p)
			}
			return 0
		}
		w.stage.answer = func(h *host, o operation) time.Duration {
			if h == p && o == swaps && sent == 1 {
				return time.Second
			}
			if h == p && o == swaps {
				return 150 * ms
			}
			return 0
		}
	})
	t.perhaps(time.Minute, func() bool { return sent == 2 })
	t.pass(20 * ms)
	t.do("it loses the store, and notices it", func() { t.blind(p); p.agent.hearing.RecordFailure() })
	outlasted(t)
}

// unaskedKeepers: the nodes reach each other again and are to keep the lease, but the primary's asks get
// lost. It stays with the store.
func unaskedKeepers(t *telling) {
	w, p, apart := t.w, t.p, t.others[0]
	t.do("an agent's port is shut", func() { apart.shut++ })
	t.perhaps(time.Minute, func() bool { return len(t.record().Voters) == 0 })
	apart.shut--

	t.do("it is open again, and the primary's asks get lost", func() {
		p.sicken()
		w.stage.unasked = func(from, _ *host) bool { return from == p }
	})
	changed := t.comes(10*time.Second, func() bool { return len(t.record().Voters) > 0 })
	t.never("those keep the lease who have not granted it", changed)
	t.point()
}

// shorterRenewal: the store keeps the lease. A renewal of an agent that was killed arrives after the last
// one of the next agent, whose leases are longer.
func shorterRenewal(t *telling) {
	w, p, apart := t.w, t.p, t.others[0]
	t.do("an agent's port is shut", func() {
		apart.shut++
		t.later(func() { apart.shut-- })
		w.store.leader = t.others[1].i
	})
	t.perhaps(time.Minute, func() bool { return len(t.record().Voters) == 0 })
	t.pass(time.Second)

	t.do("a renewal is held up, and its agent replaced by one with a longer lease", func() {
		p.agent.late = 600 * ms
		p.agent.renew()
		t.lengthen(p)
		t.restart(p)
	})
	t.pass(400 * ms)
	t.do("that one loses the store", func() { t.blind(p) })
	outlasted(t)
}

// longerInStore: the primary is the first to have a longer lease, and loses the store that keeps it. The
// others have to wait for as long as its renewals said.
func longerInStore(t *telling) {
	t.do("the primary's agent is replaced by one with a longer lease", func() {
		t.w.store.leader = t.others[1].i
		t.lengthen(t.p)
		t.restart(t.p)
	})
	t.pass(time.Second)
	t.do("it loses the store", func() { t.blind(t.p) })
	outlasted(t)
}

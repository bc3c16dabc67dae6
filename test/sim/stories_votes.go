package sim

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The stories of this file have a term end while its primary can still get a majority. The record
// protects nobody then: all rests on what the voters have granted.

// longLease outlasts two elections, so that a second writer does not depend on how fast they are.
const longLease = 4 * time.Second

// lengthen has the next agents of a host ask for a long lease, as while new settings come into force.
func (t *telling) lengthen(h *host) {
	s := t.w.settings
	s.Grace, s.Lease = s.GracePeriod(), longLease
	h.timing = &s
}

// succeeded reports that another one than the first primary takes writes.
func (t *telling) succeeded() bool {
	h := t.w.node(t.record().Primary)
	return h != nil && h != t.p && takes(h)
}

// witness is the cluster's.
func (t *telling) witness() *host { return t.w.node("w1") }

// takenInVain: the primary's next agent takes the lease, and its asks get lost until the others
// have set out to end its term. Their swap is under way, and it will not hear of it.
func takenInVain(t *telling) {
	w, p := t.w, t.p
	decided := false
	t.do("the primary's agent restarts, and its asks get lost", func() {
		w.store.leader = t.others[0].i
		w.stage.unasked = func(from, _ *host) bool { return from == p }
		t.lengthen(p)
		t.restart(p)
	})
	t.perhaps(500*ms, func() bool { return w.store.lease.value.Agent == p.agent.n.Agent })
	t.pass(longLease - 200*ms)
	t.do("it loses the store, and the others' swaps are late", func() {
		t.blind(p)
		w.stage.late = func(_ *host, o operation) time.Duration {
			if o != swaps {
				return 0
			}
			decided = true
			return 300 * ms
		}
	})
	t.perhaps(time.Second, func() bool { return decided })
}

// grantedLate goes on from there: one voter grants the lease after all, just before the term ends.
func grantedLate(t *telling, voter *host) {
	w, p, epoch := t.w, t.p, t.record().Epoch
	takenInVain(t)
	t.do("its asks reach "+string(voter.name), func() {
		w.stage.unasked = func(from, to *host) bool { return from == p && to != voter }
	})
	t.perhaps(time.Second, func() bool { return t.record().Epoch > epoch })
	t.perhaps(0, func() bool { return takes(p) })
	w.stage.late = nil
}

// outlasted ends a story in which the next primary has to wait for the lease of the first.
func outlasted(t *telling) {
	t.perhaps(3*longLease, t.succeeded)
	t.point()
}

// witnessBound: the replica has granted nothing and is elected at once. Only the witness holds it back.
func witnessBound(t *telling) {
	grantedLate(t, t.witness())
	outlasted(t)
}

// witnessRestarts: likewise, and the witness no longer knows what it has granted.
func witnessRestarts(t *telling) {
	grantedLate(t, t.witness())
	t.do("the witness's agent restarts, with the primary's timing", func() {
		t.lengthen(t.witness())
		t.restart(t.witness())
	})
	outlasted(t)
}

// witnessRestartsBlind: nor can it read who may hold a lease.
func witnessRestartsBlind(t *telling) {
	grantedLate(t, t.witness())
	t.do("the witness's agent restarts without the store, and is asked by the replica alone", func() {
		t.w.stage.unasked = func(from, _ *host) bool { return from == t.p }
		t.blind(t.witness())
		t.restart(t.witness())
	})
	t.perhaps(longLease/2, func() bool { return t.w.store.lease.value.Holder != t.p.name })
	t.pass(longLease)
	t.point()
}

// overLongAgo: the record still says that an earlier lease of the same primary is over.
func overLongAgo(t *telling) {
	w, p, epoch := t.w, t.p, t.record().Epoch
	t.do("the primary's agent stands still for longer than its lease, and is the first to say so", func() {
		t.freeze(p, w.settings.Lease+50*ms)
		w.stage.late = func(_ *host, o operation) time.Duration {
			if o == swaps && w.store.facts[p.name].value.FencedEpoch < epoch {
				return -1
			}
			return 0
		}
	})
	t.perhaps(5*time.Second, func() bool {
		r := t.record()
		return r.Epoch > epoch && r.Phase == cluster.PhaseSteady && r.Primary == p.name && r.Released != nil
	})
	t.pass(2 * time.Second)
	witnessBound(t)
}

// candidateGivesUp: the elected one takes the key, never has a majority, and says that it is fenced.
// That says nothing of the lease before its own.
func candidateGivesUp(t *telling) {
	c := t.others[0]
	grantedLate(t, t.witness())
	t.perhaps(longLease/2, func() bool { return t.w.store.lease.value.Holder == c.name })
	t.do("the candidate's agent is told to stop", func() { t.stop(c) })
	t.perhaps(time.Second, func() bool { over := t.record().Released; return over != nil && over.Node == c.name })
	t.do("it is started again", func() { t.restart(c) })
	outlasted(t)
}

// replicaBound: the replica's own vote lets the old primary answer writes, so it has to receive them.
func replicaBound(t *telling) {
	grantedLate(t, t.others[0])
	ended := t.w.now
	t.perhaps(3*longLease, t.succeeded)
	for _, v := range t.w.missing(t.others[0].srv) {
		// The very last ones may be under way when the lease ends: replication is asynchronous.
		t.never(fmt.Sprintf("write %d was acknowledged while the replica was in reach, and is lost", v.n),
			v.at < ended+int64(longLease-time.Second))
	}
	t.point()
}

// askedAfterTheNext: the old primary's asks get through when another one has served and is gone.
func askedAfterTheNext(t *telling) {
	w, next := t.w, t.others[0]
	takenInVain(t)
	w.stage.late = nil
	t.perhaps(longLease, t.succeeded)
	t.perhaps(longLease, func() bool { return len(w.missing(t.p.srv)) > 0 })
	t.do("the new primary's agent is killed, and the old one's asks arrive", func() {
		next.sicken()
		next.killAgent()
		w.stage.unasked = nil
	})
	t.never("the old primary takes writes again, without those of the one after it",
		t.comes(2*time.Second, func() bool { return takes(t.p) }))
	t.point()
}

// shorterKey: when the witness's next agent reads the key, the candidate has written it, with a shorter
// lease than the one that the witness has granted.
func shorterKey(t *telling) {
	grantedLate(t, t.witness())
	t.perhaps(longLease/2, func() bool { return t.w.store.lease.value.Holder != t.p.name })
	t.do("the witness's agent restarts", func() { t.restart(t.witness()) })
	outlasted(t)
}

package sim

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/scenario"
)

// slowDown makes replicas apply more slowly than clients write, until the story ends.
func (t *telling) slowDown(replicas ...*host) {
	t.do("replicas apply slowly", func() {
		for _, h := range replicas {
			h.srv.lagging = true
			t.later(func() { h.srv.lagging = false })
		}
	})
}

// lagOnEveryNode: every node reports the true lag through a slow applier, a large transaction,
// an agent's restart, a wrong wall clock and an idle primary.
func lagOnEveryNode(t *telling) {
	w, watching := t.w, true
	defer func() { watching = false }()
	w.watchLag(func() bool { return watching })
	t.others[0].wallOff = time.Hour
	t.slowDown(t.others[0])
	t.pass(8 * time.Second)
	t.do("a large transaction", func() { t.p.srv.commitLarge(size{commit: time.Second, transfer: time.Second, apply: 6 * time.Second}) })
	t.pass(4 * time.Second)
	t.do("the witness's agent restarts", func() { t.restart(w.node("w1")) })
	t.pass(8 * time.Second)
	t.do("clients pause", func() { w.stage.quiet = true })
	t.pass(4 * time.Second)
	t.never("the slow replica does not lag", w.trueLag(t.p.srv, t.others[0].srv).time < 5*time.Second)
	t.point()
}

// largeTransactionIsNoFailure: each stage takes several times the timeouts, and nothing moves.
func largeTransactionIsNoFailure(t *telling) {
	s, epoch := t.w.settings, t.record().Epoch
	z := size{commit: 4 * s.HangTimeout, transfer: 3 * s.AckLeaveTimeout, apply: 2 * s.PromoteStallTimeout}
	t.do("a large transaction", func() { t.p.srv.commitLarge(z) })
	t.comes(z.commit+z.transfer+z.apply+time.Second, func() bool {
		t.never("the epoch changes", t.record().Epoch != epoch)
		t.never("the ack set is emptied", t.members() == "")
		return false
	})
	t.point()
}

// losePrimaryOnce takes the primary's host away, and expects one election.
func (t *telling) losePrimaryOnce(within time.Duration) {
	epoch := t.record().Epoch
	t.do("the primary's host is lost", func() { t.power(t.p) })
	t.until(within, "another node serves", func() bool {
		return t.record().Phase == cluster.PhaseSteady && t.record().Primary != t.p.name
	})
	t.never(fmt.Sprintf("one lost host caused %d elections", t.record().Epoch-epoch), t.record().Epoch != epoch+1)
	t.point()
}

// lostWhileApplying: all replicas are within one transaction that takes several times timing.promote_stall.
func lostWhileApplying(t *telling) {
	apply := 4 * t.w.settings.PromoteStallTimeout
	t.do("a large transaction", func() { t.p.srv.commitLarge(size{commit: 100 * ms, apply: apply}) })
	t.pass(time.Second)
	t.losePrimaryOnce(apply + 10*time.Second)
}

// lostWhileSending: all replicas must roll back a half-received transaction.
func lostWhileSending(t *telling) {
	t.do("a large transaction", func() { t.p.srv.commitLarge(size{commit: 100 * ms, transfer: 5 * time.Second, apply: time.Second}) })
	t.pass(time.Second)
	t.losePrimaryOnce(20 * time.Second)
}

// lostWhileAllLag: all replicas need longer than timing.promote_stall for their relay logs.
func lostWhileAllLag(t *telling) {
	t.slowDown(t.others...)
	t.pass(2 * t.w.settings.PromoteStallTimeout)
	t.losePrimaryOnce(time.Minute)
}

// switchWithinLimit requests a switchover, and checks for how long no server takes writes at a
// stretch. It reports whether the role has moved, and whether clients were blocked at all.
func (t *telling) switchWithinLimit(to *host) (moved, blocked bool) {
	w, limit := t.w, t.w.settings.BlockLimit()
	t.do("a switchover to "+string(to.name), func() { _ = t.ask(scenario.Switchover, to.name) })
	writableAt := w.now
	t.comes(w.settings.CatchUpLimit()+2*w.settings.HandoffTimeout, func() bool {
		if takes(t.p) || takes(to) {
			t.never(fmt.Sprintf("clients were blocked for %s", time.Duration(w.now-writableAt)),
				blocked && w.now-writableAt > int64(limit))
			writableAt = w.now
		} else {
			blocked = true
		}
		moved = t.record().Phase == cluster.PhaseSteady && t.record().Primary == to.name
		return moved
	})
	t.never("clients are still blocked", !takes(t.p) && !takes(to))
	t.point()
	return moved, blocked
}

// switchToSlowCandidate: the candidate cannot keep up, so clients must not be blocked at all.
func switchToSlowCandidate(t *telling) {
	t.slowDown(t.others[0])
	t.pass(3 * time.Second)
	moved, blocked := t.switchWithinLimit(t.others[0])
	t.never("clients were blocked for a switchover that failed", blocked && !moved)
}

// switchBesideLargeTransaction: the candidate needs longer than timing.handoff for one transaction.
func switchBesideLargeTransaction(t *telling) {
	t.do("a large transaction", func() { t.p.srv.commitLarge(size{commit: 100 * ms, apply: 2 * t.w.settings.HandoffTimeout}) })
	t.pass(2 * time.Second)
	moved, _ := t.switchWithinLimit(t.others[0])
	t.never("the switchover fails although the candidate catches up", !moved)
}

// switchDuringLargeCommit: the transaction reaches the binary log only after the request.
func switchDuringLargeCommit(t *telling) {
	t.do("a large transaction", func() {
		t.p.srv.commitLarge(size{commit: t.w.between(10*ms, time.Second), apply: 3 * time.Second})
	})
	t.switchWithinLimit(t.others[0])
}

package sim

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// In the stories of this file, an epoch ends while its primary can still get a quorum. The record
// then gives no protection, and safety depends only on the voters' grants.

// longLease lasts longer than two elections, so that a split-brain bug appears regardless of how
// fast the elections are.
const longLease = 4 * time.Second

// useLongLease makes the host's future agents request a long lease, as can happen during a settings
// rollout.
func (t *storyRun) useLongLease(h *host) {
	s := t.w.settings
	s.Grace, s.Lease = s.GracePeriod(), longLease
	h.settingsOverride = &s
}

// isNewPrimaryServing reports whether a node other than the initial primary is the primary and
// accepts writes.
func (t *storyRun) isNewPrimaryServing() bool {
	h := t.w.hostByName(t.record().Primary)
	return h != nil && h != t.primary && acceptsWrites(h)
}

// witness returns the cluster's witness host.
func (t *storyRun) witness() *host { return t.w.hostByName("w1") }

// acquireLeaseWithoutVotes restarts the primary's agent, which writes the lease key. Its lease
// requests are dropped until the other nodes have decided to end its epoch. On return, their record
// update is in flight, and the primary will not see it.
func acquireLeaseWithoutVotes(t *storyRun) {
	w, p := t.w, t.primary
	decided := false
	t.runAction("restart the primary's agent and drop its lease requests", func() {
		w.store.leader = t.replicas[0].i
		w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == p }
		t.useLongLease(p)
		t.restartAgent(p)
	})
	t.assumeWithin(500*ms, func() bool { return w.store.lease.value.Agent == p.agent.n.Agent })
	t.advanceBy(longLease - 200*ms)
	t.runAction("disconnect the primary from the store and delay the other nodes' record updates", func() {
		t.disconnectFromStore(p)
		w.overrides.requestDelay = func(_ *host, o storeOp) time.Duration {
			if o != opSwapRecord {
				return 0
			}
			decided = true
			return 300 * ms
		}
	})
	t.assumeWithin(time.Second, func() bool { return decided })
}

// grantLeaseLate calls acquireLeaseWithoutVotes and then lets one voter grant the lease just before
// the epoch ends.
func grantLeaseLate(t *storyRun, voter *host) {
	w, p, epoch := t.w, t.primary, t.record().Epoch
	acquireLeaseWithoutVotes(t)
	t.runAction("deliver the primary's lease requests to "+string(voter.name), func() {
		w.overrides.dropLeaseRequest = func(from, to *host) bool { return from == p && to != voter }
	})
	t.assumeWithin(time.Second, func() bool { return t.record().Epoch > epoch })
	t.assumeWithin(0, func() bool { return acceptsWrites(p) })
	w.overrides.requestDelay = nil
}

// finishAfterFailover ends a story by waiting for a new primary, which must first wait for the old
// primary's lease to expire.
func finishAfterFailover(t *storyRun) {
	t.assumeWithin(3*longLease, t.isNewPrimaryServing)
	t.markCompleted()
}

// storyWitnessGrantsLate lets only the witness grant the old primary's lease. The replica is
// elected immediately, and only the witness prevents it from serving too early.
func storyWitnessGrantsLate(t *storyRun) {
	grantLeaseLate(t, t.witness())
	finishAfterFailover(t)
}

// storyWitnessRestarts extends storyWitnessGrantsLate: the witness restarts and forgets its grant.
func storyWitnessRestarts(t *storyRun) {
	grantLeaseLate(t, t.witness())
	t.runAction("restart the witness's agent with the primary's long lease setting", func() {
		t.useLongLease(t.witness())
		t.restartAgent(t.witness())
	})
	finishAfterFailover(t)
}

// storyWitnessRestartsWithoutStore extends storyWitnessRestarts: the witness also cannot read the
// current lease holder from the store.
func storyWitnessRestartsWithoutStore(t *storyRun) {
	grantLeaseLate(t, t.witness())
	t.runAction("restart the witness's agent without store access and let only the replica's lease requests reach it", func() {
		t.w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == t.primary }
		t.disconnectFromStore(t.witness())
		t.restartAgent(t.witness())
	})
	t.assumeWithin(longLease/2, func() bool { return t.w.store.lease.value.Holder != t.primary.name })
	t.advanceBy(longLease)
	t.markCompleted()
}

// storyStaleLeaseRelease runs storyWitnessGrantsLate while the record still marks an earlier lease
// of the same primary as released.
func storyStaleLeaseRelease(t *storyRun) {
	w, p, epoch := t.w, t.primary, t.record().Epoch
	t.runAction("freeze the primary's agent for longer than its lease, and let it report the expiry first", func() {
		t.freezeAgent(p, w.settings.Lease+50*ms)
		w.overrides.requestDelay = func(_ *host, o storeOp) time.Duration {
			if o == opSwapRecord && w.store.facts[p.name].value.FencedEpoch < epoch {
				return -1
			}
			return 0
		}
	})
	t.assumeWithin(5*time.Second, func() bool {
		r := t.record()
		return r.Epoch > epoch && r.Phase == cluster.PhaseSteady && r.Primary == p.name && r.Released != nil
	})
	t.advanceBy(2 * time.Second)
	storyWitnessGrantsLate(t)
}

// storyCandidateReleasesLease lets the candidate write the lease key, fail to get a quorum, and
// report that it is fenced. That report must not release the previous primary's lease.
func storyCandidateReleasesLease(t *storyRun) {
	c := t.replicas[0]
	grantLeaseLate(t, t.witness())
	t.assumeWithin(longLease/2, func() bool { return t.w.store.lease.value.Holder == c.name })
	t.runAction("ask the candidate's agent to stop", func() { t.stopAgent(c) })
	t.assumeWithin(time.Second, func() bool { over := t.record().Released; return over != nil && over.Node == c.name })
	t.runAction("restart the candidate's agent", func() { t.restartAgent(c) })
	finishAfterFailover(t)
}

// storyReplicaGrantsLate lets the replica's own vote keep the old primary serving. The replica must
// therefore continue to receive the old primary's writes.
func storyReplicaGrantsLate(t *storyRun) {
	grantLeaseLate(t, t.replicas[0])
	ended := t.w.now
	t.assumeWithin(3*longLease, t.isNewPrimaryServing)
	for _, v := range t.w.missingAckedWrites(t.replicas[0].srv) {
		// The last writes may still be in flight when the lease expires, because replication is
		// asynchronous.
		t.failIf(fmt.Sprintf("write %d was lost although the replica was reachable when it was acknowledged", v.n),
			v.ackedAt < ended+int64(longLease-time.Second))
	}
	t.markCompleted()
}

// storyLeaseRequestFromOldEpoch delivers the old primary's lease requests after a newer primary has
// served and failed.
func storyLeaseRequestFromOldEpoch(t *storyRun) {
	w, next := t.w, t.replicas[0]
	acquireLeaseWithoutVotes(t)
	w.overrides.requestDelay = nil
	t.assumeWithin(longLease, t.isNewPrimaryServing)
	t.assumeWithin(longLease, func() bool { return len(w.missingAckedWrites(t.primary.srv)) > 0 })
	t.runAction("kill the new primary's agent and deliver the old primary's lease requests", func() {
		next.markFaulted()
		next.killAgent()
		w.overrides.dropLeaseRequest = nil
	})
	t.failIf("the old primary accepts writes again although it lacks the new primary's writes",
		t.advanceUntil(2*time.Second, func() bool { return acceptsWrites(t.primary) }))
	t.markCompleted()
}

// storyWitnessReadsShorterLease restarts the witness after the candidate has written the lease key.
// The key then states a shorter lease than the one that the witness has granted.
func storyWitnessReadsShorterLease(t *storyRun) {
	grantLeaseLate(t, t.witness())
	t.assumeWithin(longLease/2, func() bool { return t.w.store.lease.value.Holder != t.primary.name })
	t.runAction("restart the witness's agent", func() { t.restartAgent(t.witness()) })
	finishAfterFailover(t)
}

package sim

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// In the stories of this file, the primary has outdated information about whether the store or the
// voters grant its lease (the lease mode), or about which agent wrote the lease key.

// storyUnconfirmedLeaseModeChange makes the primary move its lease to the store without receiving
// the confirmation. The voters then respond to the primary again, while the other nodes use the
// lease in the store.
func storyUnconfirmedLeaseModeChange(t *storyRun) {
	w, p := t.w, t.primary
	t.runAction("drop the primary's lease requests and delay the responses to its record updates", func() {
		p.markFaulted()
		w.store.leader, w.overrides.skipGrantCheck = t.replicas[0].i, true
		w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == p }
		w.overrides.responseDelay = func(h *host, o storeOp) time.Duration {
			if h == p && o == opSwapRecord {
				return time.Second
			}
			return 0
		}
		t.delayWatchEvents(p)
	})
	t.assumeWithin(time.Second, func() bool { return len(t.record().Voters) == 0 })
	t.runAction("disconnect the primary from the store and deliver its lease requests again", func() {
		t.disconnectFromStore(p)
		w.overrides.dropLeaseRequest = nil
	})
	finishAfterFailover(t)
}

// storyLateLeaseModeChange kills an agent while it moves the lease to the store. Its record update
// arrives when the next agent is already serving with a lease from the voters.
func storyLateLeaseModeChange(t *storyRun) {
	w, p := t.w, t.primary
	sent := false
	t.runAction("drop the primary's lease requests and delay its record update", func() {
		p.markFaulted()
		w.store.leader, w.overrides.skipGrantCheck = t.replicas[0].i, true
		w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == p }
		w.overrides.requestDelay = func(h *host, o storeOp) time.Duration {
			if h != p || o != opSwapRecord {
				return 0
			}
			sent = true
			return 600 * ms
		}
	})
	t.assumeWithin(time.Second, func() bool { return sent })
	t.runAction("restart the primary's agent and deliver its lease requests again", func() {
		w.overrides.dropLeaseRequest, w.overrides.requestDelay = nil, nil
		t.restartAgent(p)
	})
	finishWithPrimaryLosingStore(t)
}

// storyStoreRecoversBeforeVoters interrupts the primary's link briefly. The store responds again
// just before the voters do, but is slow to apply record updates. No failover may occur.
func storyStoreRecoversBeforeVoters(t *storyRun) {
	w, p, epoch := t.w, t.primary, t.record().Epoch
	t.runAction("disconnect the primary from the store and the voters", func() {
		p.markFaulted()
		w.store.leader = t.replicas[0].i
		w.store.accessBlocks[p.i]++
		w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == p }
	})
	t.advanceBy(w.settings.Lease * 6 / 10)

	back := p.clock()
	t.runAction("reconnect the primary to the store", func() {
		w.store.accessBlocks[p.i]--
		w.overrides.requestDelay = func(h *host, o storeOp) time.Duration {
			if h == p && o == opSwapRecord {
				return w.settings.Lease
			}
			return 0
		}
	})
	t.assumeWithin(w.settings.Lease/5, func() bool { return p.agent.storeLiveness.LastResponseAt() > back })
	t.runAction("reconnect the primary to the voters", func() { w.overrides.dropLeaseRequest = nil })

	t.advanceBy(3 * w.settings.Lease)
	w.overrides.requestDelay = nil
	t.failIf("the brief network interruption ended the primary's epoch", t.record().Epoch != epoch || !acceptsWrites(p))
	t.markCompleted()
}

// storyLateLeaseKeyWrite kills an agent that has begun to acquire the lease and has then fenced
// itself. Its write of the lease key and its fencing report arrive, in that order, when the next
// agent is already serving.
func storyLateLeaseKeyWrite(t *storyRun) {
	w, p, epoch := t.w, t.primary, t.record().Epoch
	taking, reportedFenced := false, false
	t.runAction("restart the primary's agent and delay its store writes", func() {
		w.store.leader = t.replicas[0].i
		w.overrides.requestDelay = func(h *host, o storeOp) time.Duration {
			switch {
			case h == p && o == opRenewLease:
				taking = true
				return 600 * ms
			case h == p && o == opPutFact && p.agent.n.FencedEpoch == epoch:
				reportedFenced = true
				return 650 * ms
			}
			return 0
		}
		t.restartAgent(p)
	})
	t.assumeWithin(200*ms, func() bool { return taking })
	t.runAction("ask the primary's agent to stop", func() { t.stopAgent(p) })
	t.assumeWithin(200*ms, func() bool { return reportedFenced })
	t.runAction("kill and restart the primary's agent", func() {
		w.overrides.requestDelay = nil
		t.restartAgent(p)
	})
	finishWithPrimaryLosingStore(t)
}

// finishWithPrimaryLosingStore disconnects the primary's new agent from the store as soon as it
// serves, so that it does not see the previous agent's delayed writes.
func finishWithPrimaryLosingStore(t *storyRun) {
	t.assumeWithin(400*ms, func() bool { return t.primary.agent.leaseHolder.GateOpen && acceptsWrites(t.primary) })
	t.runAction("disconnect the primary from the store", func() { t.disconnectFromStore(t.primary) })
	t.advanceBy(3 * time.Second)
	t.markCompleted()
}

// storyShorterNodeList gives the primary of a five-node cluster a list of only three nodes, and
// partitions it together with one of them. These two are a majority of the short list, and the
// other three are a majority of the voters in the record.
func storyShorterNodeList(t *storyRun) {
	w, p := t.w, t.primary
	t.runAction("restart the primary's agent with a list of three nodes", func() {
		s := w.settings
		s.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n cluster.Node) bool {
			return n.Name == t.replicas[2].name || n.Name == t.replicas[3].name
		})
		w.store.leader, w.overrides.skipGrantCheck = t.replicas[1].i, true
		p.settingsOverride, p.configVersion = &s, "three"
		t.restartAgent(p)
		t.onHeal(func() { p.settingsOverride, p.configVersion = nil, ""; t.restartAgent(p) })
	})
	t.assumeWithin(400*ms, func() bool { return p.agent.leaseHolder.GateOpen })
	t.runAction("partition two nodes from the other three", func() {
		for _, h := range t.replicas[1:] {
			t.partition(p.i, h.i)
			t.partition(t.replicas[0].i, h.i)
		}
	})
	finishAfterFailover(t)
}

// storyHalfOfVotersReachable lets the primary's lease requests reach a majority of the data nodes
// but only half of the voters. The other half is enough to end the primary's epoch.
func storyHalfOfVotersReachable(t *storyRun) {
	w, p, near, epoch := t.w, t.primary, t.replicas[0], t.record().Epoch
	t.runAction("disconnect the primary from the store and let its lease requests reach only one replica", func() {
		w.store.leader = t.replicas[1].i
		w.overrides.dropLeaseRequest = func(from, to *host) bool { return from == p && to != near }
		t.disconnectFromStore(p)
	})
	t.assumeWithin(2*time.Second, func() bool { return t.record().Epoch > epoch })
	finishAfterFailover(t)
}

// storyRetriedLeaseModeChange loses the response to the record update that moves the lease to the
// store. The retry is rejected, because the first attempt has already changed the record.
func storyRetriedLeaseModeChange(t *storyRun) {
	w, p, apart := t.w, t.primary, t.replicas[0]
	sent := 0
	t.runAction("block an agent's peer port and lose the response to the primary's first record update", func() {
		apart.peerPortBlocks++
		t.onHeal(func() { apart.peerPortBlocks-- })
		w.store.leader, w.overrides.skipGrantCheck = t.replicas[1].i, true
		w.overrides.requestDelay = func(h *host, o storeOp) time.Duration {
			if h == p && o == opSwapRecord {
				sent++
				p.markFaulted()
				t.delayWatchEvents(p)
			}
			return 0
		}
		w.overrides.responseDelay = func(h *host, o storeOp) time.Duration {
			if h == p && o == opSwapRecord && sent == 1 {
				return time.Second
			}
			if h == p && o == opSwapRecord {
				return 150 * ms
			}
			return 0
		}
	})
	t.assumeWithin(time.Minute, func() bool { return sent == 2 })
	t.advanceBy(20 * ms)
	t.runAction("disconnect the primary from the store and let it detect that", func() { t.disconnectFromStore(p); p.agent.storeLiveness.RecordFailure() })
	finishAfterFailover(t)
}

// storyUnreachableNewVoters restores the peer links, so that the voters should grant the lease
// again, but drops the primary's lease requests. The lease must stay in the store.
func storyUnreachableNewVoters(t *storyRun) {
	w, p, apart := t.w, t.primary, t.replicas[0]
	t.runAction("block an agent's peer port", func() { apart.peerPortBlocks++ })
	t.assumeWithin(time.Minute, func() bool { return len(t.record().Voters) == 0 })
	apart.peerPortBlocks--

	t.runAction("unblock the peer port and drop the primary's lease requests", func() {
		p.markFaulted()
		w.overrides.dropLeaseRequest = func(from, _ *host) bool { return from == p }
	})
	changed := t.advanceUntil(10*time.Second, func() bool { return len(t.record().Voters) > 0 })
	t.failIf("the lease moved to voters that have not granted it", changed)
	t.markCompleted()
}

// storyLateShorterRenewal runs with the lease in the store. A renewal from a killed agent arrives
// after the last renewal of the next agent, which uses a longer lease.
func storyLateShorterRenewal(t *storyRun) {
	w, p, apart := t.w, t.primary, t.replicas[0]
	t.runAction("block an agent's peer port", func() {
		apart.peerPortBlocks++
		t.onHeal(func() { apart.peerPortBlocks-- })
		w.store.leader = t.replicas[1].i
	})
	t.assumeWithin(time.Minute, func() bool { return len(t.record().Voters) == 0 })
	t.advanceBy(time.Second)

	t.runAction("delay a renewal and restart the agent with a longer lease", func() {
		p.agent.storeDelay = 600 * ms
		p.agent.renewLease()
		t.useLongLease(p)
		t.restartAgent(p)
	})
	t.advanceBy(400 * ms)
	t.runAction("disconnect the new agent from the store", func() { t.disconnectFromStore(p) })
	finishAfterFailover(t)
}

// storyLongerLeaseInStore gives the primary a longer lease than the other nodes use, and then
// disconnects it from the store that grants the lease. The other nodes must wait for the duration
// stated in its renewals.
func storyLongerLeaseInStore(t *storyRun) {
	t.runAction("restart the primary's agent with a longer lease", func() {
		t.w.store.leader = t.replicas[1].i
		t.useLongLease(t.primary)
		t.restartAgent(t.primary)
	})
	t.advanceBy(time.Second)
	t.runAction("disconnect the primary from the store", func() { t.disconnectFromStore(t.primary) })
	finishAfterFailover(t)
}

package sim

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/scenario"
)

const ms = time.Millisecond

var stories = []staged{
	{"a renewal that the others have not seen", scenario.Cluster{Servers: 3}, unseenRenewal, true},
	{"an answer that comes after the fence", scenario.Cluster{Servers: 3}, lateAnswer, true},
	{"fenced, and serving again", scenario.Cluster{Servers: 3}, fencedAndServing, true},
	{"a word that comes too late", scenario.Cluster{Servers: 3}, lateWord, true},
	{"a candidate that nobody hears of", scenario.Cluster{Servers: 3, Async: true}, silentCandidate, false},
	{"a candidate that nobody hears of, lease in the store", scenario.Cluster{Servers: 3, Async: true}, silentCandidate, true},
	{"an old replica of a primary that comes back", scenario.Cluster{Servers: 3}, oldReplica, false},
	{"a backlog that one replica acknowledged", scenario.Cluster{Servers: 3}, discardedBacklog, false},
	{"one leaves before the other has caught up", scenario.Cluster{Servers: 3}, leavesTooEarly, false},
	{"an old word of one that has lost something", scenario.Cluster{Servers: 3}, oldWord, false},
	{"cut off by a former primary", scenario.Cluster{Servers: 3}, cutByAFormerPrimary, false},
	{"positions with gaps", scenario.Cluster{Servers: 3}, gapsInPositions, false},
	{"a tail beside what is newer and not applied", scenario.Cluster{Servers: 3}, tailAndNewer, false},
	{"gates that are still shut", scenario.Cluster{Servers: 5, Async: true}, gatesStillShut, false},
	{"gates that are still shut, lease in the store", scenario.Cluster{Servers: 5, Async: true}, gatesStillShut, true},
	{"a promise of one that falls silent", scenario.Cluster{Servers: 3}, func(t *telling) { silentPromise(t, false) }, false},
	{"a promise of one that falls silent later", scenario.Cluster{Servers: 3},
		func(t *telling) { silentPromise(t, true) }, false},
	{"received and not applied", scenario.Cluster{Servers: 3}, receivedOnly, false},
	{"what the restarted primary dropped", scenario.Cluster{Servers: 2, Witness: true}, droppedAndKnown, false},
	{"cut off on its way back", scenario.Cluster{Servers: 3, Witness: true}, cutOffOnItsWayBack, false},
	{"numbers given twice", scenario.Cluster{Servers: 2, Witness: true}, numbersGivenTwice, false},
	{"a primary that dies before its marker", scenario.Cluster{Servers: 2, Witness: true}, diesBeforeItsMarker, false},
	{"a primary that restarts while it is promoted", scenario.Cluster{Servers: 3}, restartsWhilePromoted, false},
	{"a machine that stands still with its clock", scenario.Cluster{Servers: 3},
		func(t *telling) { machineStandsStill(t, true) }, false},
	{"a machine that stands still with its clock, async", scenario.Cluster{Servers: 3, Async: true},
		func(t *telling) { machineStandsStill(t, true) }, false},
	{"a machine that stands still", scenario.Cluster{Servers: 3, Async: true},
		func(t *telling) { machineStandsStill(t, false) }, false},
	{"a machine that goes on while the others promise", scenario.Cluster{Servers: 3}, goesOnMeanwhile, false},
	{"a clock that is an hour ahead", scenario.Cluster{Servers: 3}, func(t *telling) { clockIsOff(t, time.Hour) }, false},
	{"a clock that is an hour behind", scenario.Cluster{Servers: 3}, func(t *telling) { clockIsOff(t, -time.Hour) }, false},
	{"everything is carried out twice", scenario.Cluster{Servers: 3}, carriedOutTwice, false},
	{"receivers that are slow to stop", scenario.Cluster{Servers: 3}, slowToStop, false},
	{"a switch that is taken back while nobody acknowledges", scenario.Cluster{Servers: 3}, takenBackAlone, false},
	{"an account that read_only does not bind", scenario.Cluster{Servers: 3}, mayWriteAnywhere, false},
	{"a store that is away", scenario.Cluster{Servers: 3}, storeAway, false},
	{"a store that is away, and a replica that is not heard", scenario.Cluster{Servers: 2, Witness: true}, storeAwayUnheard, false},
	{"a store that keeps the lease again", scenario.Cluster{Servers: 3}, storeKeepsAgain, false},
	{"a lease that is granted as its term ends", scenario.Cluster{Servers: 2, Witness: true}, witnessBound, false},
	{"a voter that restarts", scenario.Cluster{Servers: 2, Witness: true}, witnessRestarts, false},
	{"a voter that restarts without the store", scenario.Cluster{Servers: 2, Witness: true}, witnessRestartsBlind, false},
	{"a lease that was over long ago", scenario.Cluster{Servers: 2, Witness: true}, overLongAgo, false},
	{"a candidate that gives up without a majority", scenario.Cluster{Servers: 2, Witness: true}, candidateGivesUp, false},
	{"a replica whose vote lets the old primary serve", scenario.Cluster{Servers: 2, Witness: true, Async: true}, replicaBound, false},
	{"asks that arrive after the next term", scenario.Cluster{Servers: 2, Witness: true, Async: true}, askedAfterTheNext, false},
	{"a change of keepers that the primary does not hear of", scenario.Cluster{Servers: 3}, unheardChange, false},
	{"a dead agent's change of keepers", scenario.Cluster{Servers: 3}, lateChange, false},
	{"a dead agent's write of the key", scenario.Cluster{Servers: 3}, lateKey, false},
	{"a primary with a shorter list of nodes", scenario.Cluster{Servers: 5, Async: true}, shorterList, false},
	{"a change that is sent twice", scenario.Cluster{Servers: 3}, changeSentTwice, false},
	{"a voter that restarts and reads a shorter lease", scenario.Cluster{Servers: 2, Witness: true}, shorterKey, false},
	{"a shorter renewal of a killed agent", scenario.Cluster{Servers: 3}, shorterRenewal, false},
	{"a store that is back before the voters", scenario.Cluster{Servers: 3}, storeBackFirst, false},
	{"a longer lease than the others have, in the store", scenario.Cluster{Servers: 3}, longerInStore, true},
	{"keepers that are not asked", scenario.Cluster{Servers: 3}, unaskedKeepers, false},
	{"half of the voters", scenario.Cluster{Servers: 3, Witness: true}, halfOfTheVoters, false},
	{"lag on every node", scenario.Cluster{Servers: 3, Witness: true}, lagOnEveryNode, false},
	{"lag on every node, without direct links", scenario.Cluster{Servers: 3, Witness: true}, lagOnEveryNode, true},
	{"a large transaction is no failure", scenario.Cluster{Servers: 3}, largeTransactionIsNoFailure, false},
	{"a host is lost while replicas apply a large transaction", scenario.Cluster{Servers: 3}, lostWhileApplying, false},
	{"a host is lost while it sends a large transaction", scenario.Cluster{Servers: 3}, lostWhileSending, false},
	{"a host is lost while all replicas lag", scenario.Cluster{Servers: 3}, lostWhileAllLag, false},
	{"a switchover to a replica that cannot keep up", scenario.Cluster{Servers: 3}, switchToSlowCandidate, false},
	{"a switchover to a replica that applies a large transaction", scenario.Cluster{Servers: 3}, switchBesideLargeTransaction, false},
	{"a switchover during a large commit", scenario.Cluster{Servers: 3}, switchDuringLargeCommit, false},
}

// gatesStillShut: after a failover the agents of replicas that lag restart. Their
// own paths are still blocked: what they see is no evidence.
func gatesStillShut(t *telling) {
	w := t.w
	next, lagging := t.others[0], t.others[1:]
	t.do("three replicas lag", func() {
		for _, h := range lagging {
			h.srv.lagging = true
			t.later(func() { h.srv.lagging = false })
		}
	})

	t.pass(3 * time.Second)
	t.do("clients pause", func() { w.stage.quiet = true })
	t.pass(500 * ms)
	t.do("a person takes the role away", func() { _ = t.ask(scenario.Failover, next.name) })
	t.until(5*time.Second, "another is promoted", func() bool { return t.record().Phase == cluster.PhasePromoting })
	t.perhaps(0, func() bool { return t.record().Primary == next.name })
	t.do("the old primary's server dies", func() { t.p.sicken(); t.p.srv.crash(""); t.later(t.p.srv.start) })
	t.do("the agents of those that lag are restarted", func() {
		for _, h := range lagging {
			h.killAgent()
			w.after(20*ms, h.startAgent)
		}
	})

	t.until(5*time.Second, "the term begins", func() bool { return t.record().Phase == cluster.PhaseSteady })
	epoch := t.record().Epoch
	t.do("clients write", func() { w.stage.quiet = false })
	t.pass(3 * time.Second)
	t.never("a primary to which nothing happened is replaced", t.record().Epoch != epoch ||
		t.record().Phase != cluster.PhaseSteady)
	t.point()
}

// mayWriteAnywhere: the role is handed over, to and fro, while somebody writes whom
// read_only does not bind. Nothing that he was told is lost.
func mayWriteAnywhere(t *telling) {
	t.do("an account that may do everything writes", func() { t.w.boss(t.w.rng) })
	for _, to := range []*host{t.others[0], t.others[1], t.p, t.others[0]} {
		t.pass(time.Second)
		t.move(to)
	}
	t.until(15*time.Second, "all is well again", func() bool { return t.w.unwell() == "" })
	for _, h := range t.w.nodes {
		t.never(string(h.name)+" has something that the primary has not", !h.agent.n.OwnFact().Errant.IsZero())
	}
	t.point()
}

// storeAway: everything but the store is well. Clients notice nothing.
func storeAway(t *telling) {
	w := t.w
	t.do("the store is away", func() {
		w.chaos.storeDown = w.now +
			int64(time.Minute)
		t.later(func() { w.chaos.storeDown = w.now })
	})
	for range 20 {
		acked := w.result.Written
		t.until(3*time.Second, "a client is answered", func() bool { return w.result.Written > acked })
		t.pass(300 * ms)
	}
	t.do("it is back", func() { w.chaos.storeDown = w.now })
	t.pass(5 * time.Second)
	t.never("the primary was replaced", t.record().Primary != t.p.name)
	t.point()
}

// clockIsOff: one node's wall clock jumps. Nothing moves for that, failures of two
// primaries in a row are dealt with all the same, and so is one after the clock was
// set right.
func clockIsOff(t *telling, by time.Duration) {
	w := t.w
	t.do("its wall clock jumps", func() { t.p.wallOff = by })
	epoch := t.record().Epoch
	t.pass(5 * time.Second)
	t.never("the role moved", t.record().Epoch != epoch)
	for range 3 {
		epoch = t.record().Epoch
		dead := w.node(t.record().Primary)
		t.do("the primary's server dies", func() { dead.sicken(); dead.srv.crash("") })
		t.until(5*time.Second, "another one serves", func() bool {
			r := t.record()
			return r.Epoch > epoch && r.Phase == cluster.PhaseSteady && takes(w.node(r.Primary))
		})
		t.do("its server is started", dead.srv.start)
		t.until(15*time.Second, "all is well again",
			func() bool { return w.unwell() == "" && len(t.record().CurrentAckQuorum().Members) == 2 })
		t.do("the clock is set right", func() { t.p.wallOff = 0 })
	}

	t.point()
}

// carriedOutTwice: answers of the store get lost, and what was asked is sent again,
// and carried out again although it had been.
func carriedOutTwice(t *telling) {
	w := t.w
	t.do("all is carried out twice", func() { w.stage.twice = true })
	t.move(t.others[0])
	t.pass(2 * time.Second)
	epoch := t.record().Epoch
	t.do("the primary dies", func() { t.power(t.others[0]) })
	t.until(5*time.Second, "another one serves", func() bool {
		r := t.record()
		return r.Epoch > epoch && r.Phase == cluster.PhaseSteady && takes(w.node(r.Primary))
	})
	t.pass(3 * time.Second)
	t.never("the role moved once more", t.record().Epoch != epoch+1)
	t.point()
}

// slowToStop: receivers take two seconds to stop. The election waits for them, and
// ends.
func slowToStop(t *telling) {
	w := t.w
	t.do("receivers stop slowly", func() { w.stage.slowStop = 2 * time.Second })
	epoch := t.record().Epoch
	t.do("the primary dies", func() { t.power(t.p) })
	t.until(6*time.Second, "another one serves", func() bool {
		r := t.record()
		return r.Epoch > epoch && r.Phase == cluster.PhaseSteady && takes(w.node(r.Primary))
	})
	t.point()
}

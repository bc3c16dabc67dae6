package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// After the random faults, a service run tests one failure at a time in the recovered cluster. The
// network and the store have no random delays then, so the results and the time limits are exact.

// The targets for the time without an answer on the VIP, on a network with delays of up to 1 ms.
const (
	maxCrashOutage      = 300 * time.Millisecond
	maxSwitchoverOutage = 150 * time.Millisecond
)

// experimentStep is how often an experiment looks at the cluster.
const experimentStep = 5 * time.Millisecond

// serviceExperiments are the failures that a run tests, by name.
var serviceExperiments = []struct {
	name Fault
	run  func(w *world, active *host)
}{
	{"test-service-crash", (*world).testServiceCrash},
	{"test-switchover", (*world).testSwitchover},
	{"test-check-failure", (*world).testCheckFailure},
	{"test-shared-failure", (*world).testSharedFailure},
	{"test-down-everywhere", (*world).testDownEverywhere},
	{"test-paused-restart", (*world).testRestartDuringPause},
	{"test-flapping", (*world).testFlapping},
}

// runServiceExperiments runs some of the experiments in random order, and finally the loss of the
// active node's host.
func (w *world) runServiceExperiments() {
	w.ended, w.overrides.noRandomDelays, w.params.maxLinkDelay = false, true, time.Millisecond
	for _, i := range w.rng.Perm(len(serviceExperiments))[:4] {
		if e := serviceExperiments[i]; w.settleService() {
			w.trace("***", "%s", e.name)
			w.chaos.recordCoverage(e.name)
			e.run(w, w.activeHost())
		}
	}
	if w.settleService() {
		w.testHostLoss(w.activeHost())
	}
	w.ended = true
}

// runWhile advances the simulation while cond is true, for at most limit. It reports whether cond
// stayed true.
func (w *world) runWhile(limit time.Duration, cond func() bool) bool {
	for end := w.now + int64(limit); cond(); w.runUntil(w.now + int64(experimentStep)) {
		if w.now >= end || w.ended {
			return true
		}
	}
	return false
}

func (w *world) runFor(d time.Duration) { w.runUntil(w.now + int64(d)) }

// expectWithin reports a violation unless cond becomes true within limit.
func (w *world) expectWithin(limit time.Duration, what string, cond func() bool) {
	if w.runWhile(limit, func() bool { return !cond() }) {
		w.reportViolation("expected within %s: %s; %s", limit, what, w.describeAgents())
	}
}

// settleService waits until the cluster is healthy and every node knows it. It returns false if the
// run has ended.
func (w *world) settleService() bool {
	w.runFor(max(2*w.settings.Lease, 4*w.settings.HeartbeatInterval)) // delayed messages arrive, and the lease moves to the voters
	w.expectWithin(time.Minute, "the cluster is healthy", func() bool { return w.serviceProblem() == "" })
	return !w.ended
}

// standbysOf returns the other hosts of the service.
func (w *world) standbysOf(active *host) []*host {
	return slices.DeleteFunc(w.serviceHosts(), func(h *host) bool { return h == active })
}

// expectTakeover expects that the most preferred standby node serves clients within limit. A node
// that is flapping ranks last.
func (w *world) expectTakeover(active *host, limit time.Duration) {
	rank := func(h *host) int {
		n, _ := w.settings.Node(h.name)
		return n.Preference
	}
	standbys := w.standbysOf(active)
	anyFlapping := slices.ContainsFunc(standbys, func(h *host) bool { return h.hasCondition(cluster.CheckFlapping) })
	w.expectWithin(limit, "a healthy standby node has the VIP", func() bool { return slices.ContainsFunc(standbys, (*host).servesClients) })
	for _, h := range standbys {
		if winner := w.activeHost(); !w.ended && !anyFlapping && rank(h) > rank(winner) {
			w.reportViolation("%s took over although %s is healthy and preferred", winner.name, h.name)
		}
	}
}

// checkFailureTime returns the longest time from the start of a failure until a check is failing.
func (w *world) checkFailureTime() time.Duration {
	return time.Duration(w.params.checks.Fall+1) * max(w.params.checks.Every, w.params.checks.Timeout)
}

// submit writes an operator's request to the store.
func (w *world) submit(kind cluster.RequestKind) {
	w.chaos.requestCount++
	_, _ = w.store.putRequest(cluster.Request{SchemaVersion: cluster.SchemaVersion, ID: fmt.Sprintf("r%d", w.chaos.requestCount), Kind: kind, By: "operator"})
}

func (w *world) testServiceCrash(active *host) {
	active.svc.stop()
	w.expectTakeover(active, maxCrashOutage)
	active.svc.start()
}

func (w *world) testSwitchover(active *host) {
	w.submit(cluster.RequestSwitchover)
	w.expectWithin(time.Second, "the switchover starts", func() bool { return !active.answersOnVIP() })
	w.expectTakeover(active, maxSwitchoverOutage)
}

// testCheckFailure expects that a healthy node gets the VIP, however many failovers there were.
func (w *world) testCheckFailure(active *host) {
	var hold time.Duration
	for _, h := range w.standbysOf(active) {
		hold = max(hold, w.store.facts[h.name].value.Service.FlapHold)
	}
	check := w.rng.IntN(len(serviceChecks))
	active.svc.breakCheck(check, 1)
	w.expectTakeover(active, w.checkFailureTime()+w.params.checks.Timeout+w.settings.PollInterval()+hold+maxCrashOutage)
	active.svc.breakCheck(check, -1)
}

// testSharedFailure expects that a failure which begins and ends on all nodes at nearly the same
// time raises an alert, and interrupts no client.
func (w *world) testSharedFailure(active *host) {
	check, hosts := w.rng.IntN(len(serviceChecks)), w.serviceHosts()
	breakAll := func(by int) {
		for _, h := range hosts {
			w.scheduleAfter(w.randomDuration(0, w.settings.PollInterval()/2), func() { h.svc.breakCheck(check, by) })
		}
	}
	// The nodes of a real cluster run their checks at unrelated moments, which may differ in every
	// failure.
	for range 2 {
		breakAll(1)
		stayed := w.runWhile(2*w.checkFailureTime()+w.randomDuration(time.Second, 2*time.Second), active.answersOnVIP)
		if stayed && !active.hasCondition(cluster.NoHealthyNode) {
			w.reportViolation("the checks fail on all nodes, but %s raises no alert; %s", active.name, w.describeAgents())
		}
		breakAll(-1)
		if !stayed || !w.runWhile(2*w.checkFailureTime()+time.Second, active.answersOnVIP) {
			w.reportViolation("a failure that all nodes share took the VIP from %s: %s", active.name, w.store.record.value.Detail)
		}
	}
}

// testDownEverywhere stops the service on all nodes. The first node on which it runs again must get
// the VIP, although it fails a check.
func (w *world) testDownEverywhere(*host) {
	hosts := w.serviceHosts()
	for _, i := range w.rng.Perm(len(hosts)) {
		hosts[i].svc.stop()
		w.runFor(w.randomDuration(0, 300*time.Millisecond))
	}
	w.runFor(w.randomDuration(time.Second, 10*time.Second))

	first := hosts[w.rng.IntN(len(hosts))]
	first.svc.breakCheck(0, 1)
	first.svc.start()
	w.expectWithin(maxCrashOutage, fmt.Sprintf("%s, the only node with a running service, has the VIP", first.name), first.answersOnVIP)
	first.svc.breakCheck(0, -1)
	for _, h := range hosts {
		h.svc.start()
	}
}

// testRestartDuringPause expects that the active node keeps the VIP if the operator restarts its
// service during a pause.
func (w *world) testRestartDuringPause(active *host) {
	w.submit(cluster.RequestPause)
	w.runFor(time.Second)
	active.svc.stop()
	stayed := w.runWhile(3*time.Second, active.answersOnVIP)
	active.svc.start()
	if !stayed || !w.runWhile(2*w.checkFailureTime()+5*time.Second, active.answersOnVIP) {
		w.reportViolation("%s lost the VIP during a pause; %s", active.name, w.describeAgents())
	}
	w.submit(cluster.RequestResume)
}

// testFlapping makes all nodes fail in turn, each time long enough for a failover. The VIP must stop
// moving, and the nodes must report why.
func (w *world) testFlapping(*host) {
	const rounds, stableRounds = 7, 2
	hosts := w.serviceHosts()
	turn := w.checkFailureTime() + w.params.checks.Timeout + w.settings.PollInterval() + time.Second
	var lastMoveRound int
	for round := range rounds {
		epoch := w.store.record.value.Epoch
		for _, h := range hosts {
			h.svc.breakCheck(0, 1)
			w.runFor(turn)
			h.svc.breakCheck(0, -1)
		}
		if w.store.record.value.Epoch != epoch {
			lastMoveRound = round
		}
	}
	if lastMoveRound >= rounds-stableRounds || !hosts[0].hasCondition(cluster.CheckFlapping) {
		w.reportViolation("flapping checks still moved the VIP in round %d of %d, or raised no condition; %s", lastMoveRound+1, rounds, w.describeAgents())
	}
}

// testHostLoss expects that the readiness verdict of a healthy cluster allows a failover, and that
// the failover takes little longer than the lease.
func (w *world) testHostLoss(active *host) {
	if verdict := w.bestVerdict(); verdict.State == cluster.FailoverNotPossible || verdict.MayLoseWrites {
		w.reportViolation("the readiness verdict of a healthy cluster is %+v", verdict)
	}
	w.result.Readiness.Ready++
	lease := w.settings.Lease
	if len(w.store.record.value.Voters) == 0 {
		lease = w.settings.AdjustedForStoreBasedLease().Lease
	}
	if w.store.leader == active.i {
		lease = 2*lease + w.settings.GracePeriod() // the store elects a leader first, and the lease then counts anew
	}
	active.crash()
	w.expectTakeover(active, lease+lease/20+maxCrashOutage)
}

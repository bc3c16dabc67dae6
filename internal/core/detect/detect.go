// Package detect evaluates health checks. From a series of probe results, it decides whether a
// host, port or server is up, suspect or down, and gives the evidence.
//
// The package runs no probes and reads no clock: the caller (the observer) reports when each probe
// started and how it ended. Only a probe without a response is evidence of a failure. Time in which
// no probe ran, or in which the observer itself was paused, never counts against a server.
package detect

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ProbeKind identifies what a health check probes.
type ProbeKind string

// The kinds of probe, from the network level up.
const (
	HostProbe     ProbeKind = "host"     // sends an ICMP echo request (ping)
	PortProbe     ProbeKind = "port"     // opens a TCP connection
	ServerProbe   ProbeKind = "server"   // completes the handshake and runs SELECT 1
	BusinessProbe ProbeKind = "business" // the user-defined SQL check
)

// treatsTimeoutAsFailure reports whether each timed-out probe counts as a failure. A host that responds to
// neither ping nor TCP connect is down. A server may only be slow, so the hang timeout applies to
// it instead.
func (l ProbeKind) treatsTimeoutAsFailure() bool { return l == HostProbe || l == PortProbe }

// ProbeOutcome classifies the result of one probe.
type ProbeOutcome uint8

// The outcomes of a probe.
const (
	// NoResponse means that the probe timed out, or that the server reported that it cannot respond
	// now (too many connections, disk full). The cause may be temporary.
	NoResponse ProbeOutcome = iota
	// Refused means that the network stack rejected the probe: connection refused or reset, or host
	// unreachable.
	Refused
	// Responded means that the server responded, even if with an error. For example, a lock wait
	// timeout is a response to a write probe.
	Responded
)

// ProbeResult is the result of one probe.
type ProbeResult struct {
	Sent         cluster.Instant // when the probe started
	ProbeOutcome ProbeOutcome
	Latency      time.Duration // time until the response
	Error        string        // error text for operators; the same cause must always give the same text
}

// HealthTracker holds the state of one health check of one node. It is a value type: its methods
// return the updated tracker. Create it with NewHealthTracker.
//
// The caller calls ProbeStarted when it starts a probe, and Observe when the probe ends. It may
// call Tick in between, so that a hang is detected while a probe is in flight. The caller must call
// again within the time that it passed to ProbeStarted, and must start the next probe within
// NextInterval. If it is late by more than HealthCheckLimits.MaxObserverDelay, the tracker assumes
// that the observer was paused. Evaluate may be called at any time.
type HealthTracker struct {
	probeKind ProbeKind
	limits    HealthCheckLimits

	state           cluster.HealthState
	evidence        string
	latency         time.Duration
	failures        int // number of failed probes since the last response
	countedFailures int // number of failures that count towards the state "down"
	recoveries      int // consecutive responses while recovering from down
	hung            bool

	clockStarted bool            // true once the caller has passed a time to the tracker
	lastCallAt   cluster.Instant // the latest time that the caller passed
	nextCallBy   cluster.Instant // when the observer is expected to call again
	resumedAt    cluster.Instant // when the observer last resumed after a pause

	// successSentAt and failureSentAt are the send times of the latest successful probe and the
	// latest failed probe. They are used to order results that arrive out of order.
	successSentAt, failureSentAt cluster.Instant

	// If the caller was paused, the following times are moved forward by the length of the pause.
	everResponded                           bool
	respondedAt, awaitingSince, failedSince cluster.Instant
	awaitingResponse                        bool // no probe has had a response since awaitingSince
	probesInFlight                          int  // number of probes without a result
	inFlightSince                           cluster.Instant
}

// NewHealthTracker returns a tracker in the unknown state. The limits must be valid; zero fields
// get their defaults.
func NewHealthTracker(kind ProbeKind, limits HealthCheckLimits) HealthTracker {
	return HealthTracker{probeKind: kind, limits: limits.withDefaults()}
}

// Tick records that the caller is running, not paused, at now. It detects a hang if a probe is in
// flight.
func (t HealthTracker) Tick(now cluster.Instant) HealthTracker { return t.advanceAndDetectHang(now) }

// ProbeStarted records that a probe starts at now. nextCallWithin is the longest expected time
// until the caller's next call. Pass the probe's timeout if the caller blocks during the probe, or
// 0 if it calls Tick meanwhile.
func (t HealthTracker) ProbeStarted(now cluster.Instant, nextCallWithin time.Duration) HealthTracker {
	t = t.advanceAndDetectHang(now)
	if t.probesInFlight == 0 {
		t.inFlightSince = t.lastCallAt
	}
	t.probesInFlight++
	t.nextCallBy = t.lastCallAt.Add(nextCallWithin)
	return t.markAwaitingResponse(t.lastCallAt)
}

// Observe records the result of a probe that ended at now.
func (t HealthTracker) Observe(now cluster.Instant, r ProbeResult) HealthTracker {
	t = t.advanceClock(now)
	t.probesInFlight, t.inFlightSince = max(0, t.probesInFlight-1), t.lastCallAt
	switch {
	case r.ProbeOutcome == Responded:
		return t.recordSuccess(r)
	case t.everResponded && r.Sent < t.successSentAt:
		return t // a later probe has already succeeded
	case r.ProbeOutcome == NoResponse && r.Sent < t.resumedAt:
		// The probe timed out while this observer was paused, so the response may have arrived in
		// time.
		t.awaitingResponse = t.probesInFlight > 0
		return t
	}
	return t.recordFailure(r)
}

func (t HealthTracker) recordSuccess(r ProbeResult) HealthTracker {
	if t.failures > 0 && r.Sent < t.failureSentAt {
		// This probe was sent before the last failure. It shows that the server was alive then, but
		// not that it is alive now.
		t.respondedAt, t.everResponded = max(t.respondedAt, min(r.Sent, t.lastCallAt)), true
		return t
	}

	t.successSentAt, t.respondedAt, t.everResponded = max(t.successSentAt, r.Sent), t.lastCallAt, true
	t.latency = r.Latency
	t.failures, t.countedFailures, t.hung = 0, 0, false
	t.awaitingResponse, t.awaitingSince = t.probesInFlight > 0, t.lastCallAt
	if t.state == cluster.HealthDown || t.recoveries > 0 {
		t.recoveries++
		if t.recoveries < t.limits.RecoverAfter {
			t.state = cluster.HealthSuspect
			t.evidence = fmt.Sprintf("responds again, %d of %d times", t.recoveries, t.limits.RecoverAfter)
			return t
		}
	}

	t.state, t.evidence, t.recoveries = cluster.HealthUp, "", 0
	return t
}

func (t HealthTracker) recordFailure(r ProbeResult) HealthTracker {
	if t.failures == 0 {
		t.failedSince = min(max(r.Sent, t.resumedAt), t.lastCallAt)
		t.failureSentAt = r.Sent
	}
	t.failures++
	t.failureSentAt = max(t.failureSentAt, r.Sent)
	t.evidence = r.Error
	if r.ProbeOutcome == Refused || t.probeKind.treatsTimeoutAsFailure() {
		t.countedFailures++
	}
	if r.ProbeOutcome == NoResponse {
		t = t.markAwaitingResponse(t.failedSince)
	}
	switch {
	case t.recoveries > 0, t.countedFailures >= t.limits.Failures:
		t.state = cluster.HealthDown
	case t.state != cluster.HealthDown:
		t.state = cluster.HealthSuspect
	}

	t.recoveries = 0
	if r.ProbeOutcome == NoResponse && (t.failures > 1 || t.lastCallAt.Sub(t.awaitingSince) >= t.limits.HangTimeout) {
		return t.markIfHung() // one lost probe does not prove a hang, unless it took the whole hang timeout
	}
	return t
}

// markAwaitingResponse records the time since which the tracker waits for a probe response. It does
// nothing if the tracker is already waiting.
func (t HealthTracker) markAwaitingResponse(since cluster.Instant) HealthTracker {
	if !t.awaitingResponse {
		t.awaitingResponse, t.awaitingSince = true, since
	}
	return t
}

// advanceAndDetectHang advances the tracker's clock to now, and checks whether the probe in flight
// indicates a hang. It detects no hang if no probe is in flight or the probe has only just started.
func (t HealthTracker) advanceAndDetectHang(now cluster.Instant) HealthTracker {
	t = t.advanceClock(now)
	if t.isSlow() {
		return t.markIfHung()
	}
	return t
}

// advanceClock moves the tracker to now. If the observer was paused for longer than allowed, that
// time is excluded from all timeouts.
func (t HealthTracker) advanceClock(now cluster.Instant) HealthTracker {
	if !t.clockStarted {
		t.clockStarted, t.lastCallAt = true, now
		return t
	}
	if now <= t.lastCallAt {
		return t
	}
	away, due := now.Sub(t.lastCallAt), max(t.nextCallBy, t.lastCallAt)
	if t.probesInFlight == 0 {
		due = t.lastCallAt.Add(t.NextInterval())
	}
	if now.Sub(due) > t.limits.MaxObserverDelay {
		t.resumedAt = now
		t.respondedAt = t.respondedAt.Add(away)
		t.awaitingSince = t.awaitingSince.Add(away)
		t.inFlightSince = t.inFlightSince.Add(away)
		t.failedSince = t.failedSince.Add(away)
	}

	t.lastCallAt = now
	return t
}

// markIfHung sets the state to down once the hang timeout is reached. Recovery then needs the usual
// number of consecutive responses.
func (t HealthTracker) markIfHung() HealthTracker {
	if t.unresponsiveFor() >= t.limits.HangTimeout {
		t.state, t.recoveries, t.hung = cluster.HealthDown, 0, true
		if t.failures == 0 {
			t.evidence = fmt.Sprintf("no response for %s", t.limits.HangTimeout)
		}
	}
	return t
}

// unresponsiveFor returns the time since the last response to a probe. Of the idle time between
// that response and the first failed probe, at most a quarter of the hang timeout is counted.
func (t HealthTracker) unresponsiveFor() time.Duration {
	if !t.awaitingResponse {
		return 0
	}
	since := t.awaitingSince
	if t.everResponded {
		since = max(t.respondedAt, since.Add(-t.limits.HangTimeout/4))
	}
	return t.lastCallAt.Sub(since)
}

// isSlow reports whether a probe has been in flight for at least HealthCheckLimits.SlowAfter.
func (t HealthTracker) isSlow() bool {
	return t.probesInFlight > 0 && t.lastCallAt.Sub(t.inFlightSince) >= t.limits.SlowAfter
}

// Evaluate returns the state of the health check at now. The evidence text stays the same as long
// as the cause does.
func (t HealthTracker) Evaluate(now cluster.Instant) cluster.HealthResult {
	t = t.advanceAndDetectHang(now)
	v := cluster.HealthResult{State: t.state, Evidence: t.evidence, Micros: t.latency.Microseconds()}
	if (v.State == cluster.HealthUp || v.State == cluster.HealthUnknown) && t.isSlow() {
		v.State = cluster.HealthSuspect
		v.Evidence = fmt.Sprintf("no response for %s", t.limits.SlowAfter)
	}
	return v
}

// NextInterval returns the time from the start of the last probe to the start of the next one.
func (t HealthTracker) NextInterval() time.Duration {
	switch {
	case t.failures >= 2 || t.state == cluster.HealthDown || t.recoveries > 0:
		return t.limits.Critical
	case t.failures == 1 || t.isSlow():
		return t.limits.Suspect
	}
	return t.limits.Normal
}

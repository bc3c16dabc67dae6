package detect

import (
	"math/bits"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	// maxCheckDetail is the maximum length of a check's evidence, in bytes.
	maxCheckDetail = 256
	// evidenceRefresh is how often the evidence of a check is updated while its state stays the
	// same. Every update is a write to the store, and a command's output may differ in every run.
	evidenceRefresh = 10 * time.Second
	// intermittentRecoveries is how often a check must recover from the suspect state within 32
	// runs to count as intermittent. It is stable again when those runs have at most one recovery.
	intermittentRecoveries = 5
)

// CheckLimits are the settings of one health check of a service.
type CheckLimits struct {
	Every, Timeout time.Duration
	Fall           int // consecutive failed runs after which the check is failing
	Rise           int // consecutive passed runs after which a failing check passes again
}

// CheckTracker derives the state of one health check of a service from its runs. It is a value
// type: Observe returns the updated tracker.
type CheckTracker struct {
	limits           CheckLimits
	failures, passes int    // numbers of consecutive failed runs and consecutive passed runs
	recoveries       uint32 // one bit for each recent run, set if the check went from suspect to passing
	result           cluster.CheckResult
	updatedAt        cluster.Instant
}

// NewCheckTracker returns the tracker of a check that has not run yet.
func NewCheckTracker(name string, limits CheckLimits) CheckTracker {
	return CheckTracker{limits: limits,
		result: cluster.CheckResult{Name: name, State: cluster.CheckPending, Period: max(limits.Every, limits.Timeout)}}
}

// Observe records a run that ended at now. outcome is CheckPassing, CheckFailing, or CheckInconclusive
// if the run gave no evidence about the service.
func (t CheckTracker) Observe(outcome cluster.CheckState, detail string, now cluster.Instant) CheckTracker {
	next, wasFailing := t.result, t.result.State == cluster.CheckFailing
	next.State, next.Detail = outcome, strings.ToValidUTF8(detail[:min(len(detail), maxCheckDetail)], "")
	switch outcome {
	case cluster.CheckFailing:
		t.failures, t.passes = t.failures+1, 0
		if !wasFailing && t.failures < t.limits.Fall {
			next.State = cluster.CheckSuspect
		}
	case cluster.CheckPassing:
		t.failures, t.passes, next.Detail = 0, t.passes+1, ""
		if wasFailing && t.passes < t.limits.Rise {
			next.State, next.Detail = cluster.CheckFailing, t.result.Detail
		}
	default:
		t.failures, t.passes = 0, 0
	}
	next.Failures = t.failures

	t.recoveries <<= 1
	if t.result.State == cluster.CheckSuspect && next.State == cluster.CheckPassing {
		t.recoveries |= 1
	}
	recoveries := bits.OnesCount32(t.recoveries)
	next.Intermittent = recoveries >= intermittentRecoveries || next.Intermittent && recoveries > 1

	changed := next.State != t.result.State || next.Intermittent != t.result.Intermittent || (next.Failures == 0) != (t.result.Failures == 0)
	if changed || next.State == cluster.CheckSuspect || now.Sub(t.updatedAt) >= evidenceRefresh {
		t.result, t.updatedAt = next, now
	}
	return t
}

// Result returns the state of the check.
func (t CheckTracker) Result() cluster.CheckResult { return t.result }

// Health checks that start to fail flapFailures times count as flapping. The count is reset after
// the checks have passed for flapMemory. The time that they must pass to count as stable starts at
// minFlapHold and doubles with every further failure.
const (
	flapFailures = 3
	flapMemory   = 10 * time.Minute
	minFlapHold  = 10 * time.Second
	maxFlapHold  = 5 * time.Minute
)

// FlapDetector detects a service whose checks fail and recover repeatedly. It is a value type, and
// the zero value is ready to use.
type FlapDetector struct {
	failures    int
	failing     bool
	recoveredAt cluster.Instant
}

// Observe records whether any check is failing at now.
func (d FlapDetector) Observe(failing bool, now cluster.Instant) FlapDetector {
	switch {
	case failing && !d.failing:
		d.failures++
	case !failing && d.failing:
		d.recoveredAt = now
	case !failing && now.Sub(d.recoveredAt) >= flapMemory:
		d.failures = 0
	}
	d.failing = failing
	return d
}

// RequiredHealthyDuration returns how long the checks must pass before the node counts as stable again, or 0 if it is
// stable.
func (d FlapDetector) RequiredHealthyDuration(now cluster.Instant) time.Duration {
	if d.failures < flapFailures {
		return 0
	}
	hold := min(minFlapHold<<min(d.failures-flapFailures, 10), maxFlapHold)
	if !d.failing && now.Sub(d.recoveredAt) >= hold {
		return 0
	}
	return hold
}

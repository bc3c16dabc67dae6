package node

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// A failed step is retried after minRetryDelay, and then with exponential backoff.
const (
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = 2 * time.Second
)

// StepScheduler decides which steps (actions of the agent) to start and cancel. Each step queue
// (lane) runs one step at a time. The caller repeatedly passes the desired steps. A running step
// that is still desired continues, and any other running step is canceled. The zero value has no
// running steps.
type StepScheduler struct {
	running map[reconcile.Lane]reconcile.Step
	retries map[string]retryState
	repair  repairTracker
}

// retryState holds the backoff of a failed step.
type retryState struct {
	retryAt cluster.Instant
	wait    time.Duration
}

// ScheduleChanges lists the steps to cancel and to start.
type ScheduleChanges struct {
	Cancel []reconcile.Lane // step queues whose running step is no longer wanted
	Start  []reconcile.Step
	// WakeAt is the time when a step's retry backoff ends, or 0 if no step is waiting.
	WakeAt cluster.Instant
}

// Schedule returns the steps to start and to cancel. It starts the first desired step of every idle
// step queue, and cancels running steps that are no longer desired.
func (l *StepScheduler) Schedule(steps []reconcile.Step, now cluster.Instant) ScheduleChanges {
	var turn ScheduleChanges
	var first []reconcile.Step
	wanted := map[string]bool{}
	urgent := false
	for _, s := range steps {
		wanted[s.Key()] = true
		urgent = urgent || s.Urgent
		if !slices.ContainsFunc(first, func(f reconcile.Step) bool { return f.Lane == s.Lane }) {
			first = append(first, s)
		}
	}

	l.repair.observePlan(wanted, now)
	maps.DeleteFunc(l.retries, func(key string, r retryState) bool { return !wanted[key] && now.Sub(r.retryAt) > maxRepairDelay })

	for lane, s := range l.running {
		if !wanted[s.Key()] || urgent && lane == reconcile.LaneServer {
			turn.Cancel = append(turn.Cancel, lane)
		}
	}

	slices.Sort(turn.Cancel)
	for _, s := range first {
		if _, runs := l.running[s.Lane]; runs {
			continue
		}
		if at := max(l.retries[s.Key()].retryAt, l.repair.retryAt(s)); at != 0 && now < at {
			if turn.WakeAt == 0 || at < turn.WakeAt {
				turn.WakeAt = at
			}
			continue
		}
		l.MarkStarted(s)
		turn.Start = append(turn.Start, s)
	}

	return turn
}

// MarkStarted records that a step is running.
func (l *StepScheduler) MarkStarted(s reconcile.Step) {
	if l.running == nil {
		l.running = map[reconcile.Lane]reconcile.Step{}
	}
	l.running[s.Lane] = s
}

// MarkFinished frees the queue in which a step ran, and updates the step's retry backoff.
func (l *StepScheduler) MarkFinished(s reconcile.Step, failed bool, now cluster.Instant) {
	delete(l.running, s.Lane)
	l.repair.recordAttempt(s, now)
	key := s.Key()
	if !failed {
		delete(l.retries, key)
		return
	}
	if l.retries == nil {
		l.retries = map[string]retryState{}
	}
	limit := maxRetryDelay
	if s.StepKind == reconcile.StepRewind { // each attempt may decode the binary log
		limit = maxRepairDelay
	}
	wait := min(max(minRetryDelay, 2*l.retries[key].wait), limit)
	l.retries[key] = retryState{retryAt: now.Add(wait), wait: wait}
}

// AreRunningStepsStillPlanned reports whether every running step is among steps. If so, no step that was
// planned for an earlier cluster record is still running.
func (l *StepScheduler) AreRunningStepsStillPlanned(steps []reconcile.Step) bool {
	for _, r := range l.running {
		if !slices.ContainsFunc(steps, func(s reconcile.Step) bool { return s.Key() == r.Key() }) {
			return false
		}
	}
	return true
}

// RunningSteps returns the running steps, at most one per step queue, in no particular order.
func (l *StepScheduler) RunningSteps() []reconcile.Step {
	return slices.Collect(maps.Values(l.running))
}

// HasRunningSteps reports whether any step is running.
func (l *StepScheduler) HasRunningSteps() bool { return len(l.running) > 0 }

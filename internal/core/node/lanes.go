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

// Lanes schedules steps, one at a time in each lane. The caller repeatedly passes the desired
// steps. A running step that is still desired continues, and any other is canceled. The zero value
// runs nothing.
type Lanes struct {
	running map[reconcile.Lane]reconcile.Step
	retries map[string]retryState
}

// retryState holds the backoff of a failed step.
type retryState struct {
	after cluster.Instant
	wait  time.Duration
}

// LaneChanges lists the steps to cancel and to start.
type LaneChanges struct {
	Cancel []reconcile.Lane // lanes whose running step is no longer wanted
	Start  []reconcile.Step
	// WakeAt is the time when a step's retry backoff ends, or 0 if no step is waiting.
	WakeAt cluster.Instant
}

// Schedule starts the first desired step of every free lane, and cancels running steps that are no
// longer desired.
func (l *Lanes) Schedule(steps []reconcile.Step, now cluster.Instant) LaneChanges {
	var turn LaneChanges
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
		if r, failed := l.retries[s.Key()]; failed && now < r.after {
			if turn.WakeAt == 0 || r.after < turn.WakeAt {
				turn.WakeAt = r.after
			}
			continue
		}
		l.MarkStarted(s)
		turn.Start = append(turn.Start, s)
	}

	return turn
}

// MarkStarted records that a step is running.
func (l *Lanes) MarkStarted(s reconcile.Step) {
	if l.running == nil {
		l.running = map[reconcile.Lane]reconcile.Step{}
	}
	l.running[s.Lane] = s
}

// MarkFinished frees the lane of a step, and updates its retry backoff.
func (l *Lanes) MarkFinished(s reconcile.Step, failed bool, now cluster.Instant) {
	delete(l.running, s.Lane)
	key := s.Key()
	if !failed {
		delete(l.retries, key)
		return
	}
	if l.retries == nil {
		l.retries = map[string]retryState{}
	}
	wait := min(max(minRetryDelay, 2*l.retries[key].wait), maxRetryDelay)
	l.retries[key] = retryState{after: now.Add(wait), wait: wait}
}

// AllRunningWanted reports whether every running step is among steps. If so, no step of an earlier
// record is still in flight.
func (l *Lanes) AllRunningWanted(steps []reconcile.Step) bool {
	for _, r := range l.running {
		if !slices.ContainsFunc(steps, func(s reconcile.Step) bool { return s.Key() == r.Key() }) {
			return false
		}
	}
	return true
}

// RunningSteps returns the running steps, at most one per lane, in no particular order.
func (l *Lanes) RunningSteps() []reconcile.Step { return slices.Collect(maps.Values(l.running)) }

// HasRunningSteps reports whether any step is running.
func (l *Lanes) HasRunningSteps() bool { return len(l.running) > 0 }

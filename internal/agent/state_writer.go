package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

const stateRetryInterval = 5 * time.Second

// stateWriter saves the agent's state in its own goroutine, so that the main loop never waits for the disk.
type stateWriter struct {
	write func(persistentState) error
	log   *slog.Logger
	wake  chan struct{}

	unsaved      atomic.Pointer[string] // why the state is not saved yet; nil if it is
	unsavedSince cluster.Instant        // owned by the main loop

	mu        sync.Mutex
	state     persistentState
	isQueued  bool          // no write of state has begun yet
	attempted chan struct{} // closed when the first write of state has ended; nil before the first put
}

func newStateWriter(write func(persistentState) error, log *slog.Logger) *stateWriter {
	return &stateWriter{write: write, log: log, wake: make(chan struct{}, 1)}
}

// put schedules a write of the state. It replaces an earlier state whose write has not begun.
func (w *stateWriter) put(s persistentState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isQueued {
		w.attempted = make(chan struct{})
	}
	w.state, w.isQueued = s, true
	clock.Wake(w.wake)
}

// run writes the state until ctx is cancelled, and then once more if it is unsaved.
func (w *stateWriter) run(ctx context.Context) {
	isSaved := true
	for retry := range clock.Wakeups(ctx, w.wake) {
		if isSaved = w.writeIfNeeded(isSaved); !isSaved {
			retry.Reset(stateRetryInterval)
		}
	}
	w.writeIfNeeded(isSaved)
}

func (w *stateWriter) writeIfNeeded(wasSaved bool) (isSaved bool) {
	w.mu.Lock()
	s, isNew, attempted := w.state, w.isQueued, w.attempted
	w.isQueued = false
	w.mu.Unlock()
	if isNew {
		defer close(attempted)
	} else if wasSaved {
		return true
	}
	if isNew {
		w.unsaved.Store(new("a write to the agent's state file in data_dir does not finish"))
	}
	err := w.write(s)
	if err == nil {
		w.unsaved.Store(nil)
	} else {
		w.unsaved.Store(new(err.Error()))
	}
	if err != nil && isNew {
		w.log.Error("failed to save the agent's state", "err", err)
	}
	return err == nil
}

// awaitWrite waits until the latest state is saved, or its write has failed: a full disk must not
// prevent a failover.
func (w *stateWriter) awaitWrite(ctx context.Context) error {
	w.mu.Lock()
	attempted := w.attempted
	w.mu.Unlock()
	if attempted == nil {
		return nil
	}
	select {
	case <-attempted:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("save the agent's state: %w", ctx.Err())
	}
}

// delaySteps makes each step wait for the write of the state that preceded it, so that a restarted agent
// knows the epoch in which it acted. Fencing does not wait.
func (w *stateWriter) delaySteps(queues *stepQueueRunner) {
	perform := queues.performStep
	queues.performStep = func(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
		if s.StepKind != reconcile.StepFence {
			if err := w.awaitWrite(ctx); err != nil {
				return node.StepResult{}, err
			}
		}
		return perform(ctx, s)
	}
}

// OnTick implements loopComponent. It reports a state that stays unsaved.
func (w *stateWriter) OnTick(_ context.Context, n *node.Node, tick node.TickResult) {
	why, now := w.unsaved.Load(), tick.Input.Now
	if w.unsavedSince = cmp.Or(w.unsavedSince, now); why == nil {
		w.unsavedSince = 0
		n.Conditions.Set(cluster.StateNotSaved, "")
	} else if now.Sub(w.unsavedSince) >= stateRetryInterval {
		n.Conditions.Set(cluster.StateNotSaved, *why)
	}
}

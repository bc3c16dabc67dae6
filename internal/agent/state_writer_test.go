package agent

import (
	"context"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestStateWriter_DelaysStepsExceptFencing(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		written := make(chan cluster.Epoch)
		w := newStateWriter(func(s persistentState) error { written <- s.Epoch; return nil }, slog.New(slog.DiscardHandler))
		go w.run(t.Context())
		performed := make(chan reconcile.StepKind, 2)
		queues := &stepQueueRunner{performStep: func(_ context.Context, s reconcile.Step) (node.StepResult, error) {
			performed <- s.StepKind
			return node.StepResult{}, nil
		}}
		w.delaySteps(queues)

		w.put(persistentState{Epoch: 1})
		synctest.Wait()
		w.put(persistentState{Epoch: 2})
		w.put(persistentState{Epoch: 3})
		for _, kind := range []reconcile.StepKind{reconcile.StepElectionPromise, reconcile.StepFence} {
			go func() { _, _ = queues.performStep(t.Context(), reconcile.Step{StepKind: kind}) }()
		}
		if kind := <-performed; kind != reconcile.StepFence {
			t.Fatalf("step %s ran before the state was saved", kind)
		}
		for _, want := range []cluster.Epoch{1, 3} {
			if synctest.Wait(); len(performed) > 0 {
				t.Fatalf("the promise ran before epoch %d was saved", want)
			}
			if got := <-written; got != want {
				t.Errorf("saved epoch %d, want %d", got, want)
			}
		}
		<-performed
	})
}

func TestStateWriter_RetriesFailedWriteWithoutDelayingSteps(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var attempts atomic.Int32
		w := newStateWriter(func(persistentState) error {
			if attempts.Add(1) < 3 {
				return syscall.ENOSPC
			}
			return nil
		}, slog.New(slog.DiscardHandler))
		w.put(persistentState{Epoch: 1})
		go w.run(t.Context())
		began := time.Now()
		if err := w.awaitWrite(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("awaitWrite returned %v after %s", err, time.Since(began))
		}
		if time.Sleep(time.Hour); attempts.Load() != 3 {
			t.Errorf("got %d attempts, want 3", attempts.Load())
		}
	})
}

func TestStateWriter_SavesLastStateAtExit(t *testing.T) {
	var saved cluster.Epoch
	w := newStateWriter(func(s persistentState) error { saved = s.Epoch; return nil }, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for epoch := cluster.Epoch(1); epoch <= 50; epoch++ { // run chooses at random between the wake-up and the cancellation
		w.put(persistentState{Epoch: epoch})
		if w.run(ctx); saved != epoch {
			t.Fatalf("saved epoch %d, want %d", saved, epoch)
		}
	}
}

func TestStateWriter_ReportsWriteThatHangs(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		disk, n := make(chan error), &node.Node{Conditions: node.Conditions{}}
		w := newStateWriter(func(persistentState) error { return <-disk }, slog.New(slog.DiscardHandler))
		go w.run(t.Context())
		expect := func(at time.Duration, want bool) {
			synctest.Wait()
			w.OnTick(t.Context(), n, node.TickResult{Input: reconcile.Input{Now: cluster.Instant(at)}})
			if _, got := n.Conditions[cluster.StateNotSaved]; got != want {
				t.Errorf("the conditions at %s are %v", at, n.Conditions)
			}
		}
		w.put(persistentState{Epoch: 1})
		expect(time.Second, false)
		expect(7*time.Second, true)
		close(disk)
		expect(8*time.Second, false)
	})
}

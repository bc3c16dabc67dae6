package agent

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/leasekeeper"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

type installedBinary struct {
	ReplacementBinary
	problem error
}

func (b installedBinary) Check(context.Context) error { return b.problem }

func TestPrepareRestart_RefusesUnlessEverythingIsHandedOver(t *testing.T) {
	for want, prepare := range map[string]func(*wiredAgent){
		"would not start":        func(w *wiredAgent) { w.restarter.successor = installedBinary{problem: errFakeHost} },
		"cannot reach the store": func(w *wiredAgent) { w.storeLiveness.recordFailure() },
		"executing a step": func(w *wiredAgent) {
			w.loop.stepQueues.MarkStarted(reconcile.Step{StepKind: reconcile.StepFence, Lane: reconcile.LaneGate})
		},
		"save the agent's state": func(w *wiredAgent) { w.stateWriter.put(persistentState{Epoch: 6}) },
		"extend the lease":       func(*wiredAgent) {}, // no voter responds
	} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			w := newWiredAgent(t).start().load(snapshotOf(steadyRecord(5, "db1")))
			w.stateWriter.writeIfNeeded(true)
			w.loop.drainEvents(w.events)
			holder := node.LeaseHolder{Settings: w.settings, Current: lease.Lease{Epoch: 5, ExpiresAt: w.clock().Add(time.Second)}}
			w.restarter.successor, w.restarter.renewer = installedBinary{}, leasekeeper.NewRenewer(holder, leasekeeper.RenewerOptions{Clock: w.clock})
			w.restarter.renewer.SetDesiredEpoch(5, &w.loop.node.Cache)
			prepare(w)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			w.startGoroutine(func() { synctest.Wait(); w.loop.drainEvents(w.events) })
			if _, err := w.restarter.PrepareRestart(ctx); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

func TestStoppingAgent_WaitsForNewPrimaryAndOwnSteps(t *testing.T) {
	w, hasResigned := newWiredAgent(t).start().load(snapshotOf(steadyRecord(5, "db1"))), false
	l := w.loop
	l.node.Mode, l.onResigned = cluster.ModeObserve, func() { hasResigned = true } // only the test starts steps
	l.node.BeginShutdown()
	w.tick()
	step := reconcile.Step{StepKind: reconcile.StepFence, Lane: reconcile.LaneGate}
	l.stepQueues.MarkStarted(step)
	l.onClusterRecord(steadyRecord(6, "db2"), 60)
	if w.tick(); hasResigned {
		t.Error("the agent stops before its host is fenced")
	}
	l.onStepResult(stepResult{step: step})
	if w.tick(); !hasResigned {
		t.Error("the agent does not stop")
	}
}

func TestCancelledRecovery_ForgetsOnlyItsOwnEpochs(t *testing.T) {
	for saved, want := range map[cluster.Epoch][2]cluster.Epoch{cluster.Generation(1).StartEpoch() + 1: {5, 0}, 7: {7, 7}} {
		w := newWiredAgent(t).start()
		state := persistentState{Epoch: saved, PrimaryEpoch: errant.PrimaryEpoch{Epoch: saved}}
		w.must(recoveryAgentAdapter{hostComponents: w.host, state: state}.ForgetGeneration(1, 5))
		if got := w.start().state; [2]cluster.Epoch{got.Epoch, got.PrimaryEpoch.Epoch} != want {
			t.Errorf("epoch %d: got %+v", saved, got)
		}
	}
}

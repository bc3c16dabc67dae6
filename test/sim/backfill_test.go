package sim

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/scenario"
)

// runAsyncPrimaryCrash crashes an asynchronous primary whose replicas lag. If inject is not nil, it
// calls inject after the candidate has begun the backfill. It returns the verdict and the number of
// backfilled transactions.
func runAsyncPrimaryCrash(t *testing.T, seed uint64, budget time.Duration, inject func(*world, *host)) (scenario.Verdict, int) {
	t.Helper()
	s := NewScriptedCluster(scenario.Cluster{Servers: 3, Async: true}, seed, false)
	w := s.w
	w.settings.BackFill = budget
	for _, h := range w.nodes {
		if h.agent != nil {
			h.agent.n.Settings.BackFill = budget
		}
	}

	cast, err := s.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p := w.hostByName(cluster.NodeName(cast.Primary))
	for _, h := range w.nodes {
		w.net.slow[p.i][h.i]++
	}
	never := func() bool { return false }
	if err := s.Advance(t.Context(), 300*time.Millisecond, never); err != nil {
		t.Fatal(err)
	}
	if err := s.Do(t.Context(), scenario.Crash, cast.Primary); err != nil {
		t.Fatal(err)
	}
	if inject != nil {
		promoting := func() bool { r := w.store.record.value; return r.Phase == cluster.PhasePromoting && r.Epoch > 1 }
		if err := s.Advance(t.Context(), 10*time.Second, promoting); err != nil {
			t.Fatal(err)
		}
		if err := s.Advance(t.Context(), w.randomDuration(0, 60*time.Millisecond), never); err != nil {
			t.Fatal(err)
		}
		inject(w, w.hostByName(w.store.record.value.Primary))
	}

	if err := s.Advance(t.Context(), 5*time.Second, never); err != nil {
		t.Fatal(err)
	}
	filled := w.result.Backfilled
	for _, h := range w.nodes {
		w.net.slow[p.i][h.i]--
	}
	v, err := s.Finish(t.Context())
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return v, filled
}

func TestBackFill_RecoversWritesFromFailedPrimary(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	all, lost := 0, 0
	for seed := range uint64(6) {
		v, filled := runAsyncPrimaryCrash(t, seed, 5*time.Second, nil)
		if v.Lost > 0 {
			t.Errorf("seed %d: %d writes were lost although the backfill could have recovered all of them", seed, v.Lost)
		}
		all += filled
		v, filled = runAsyncPrimaryCrash(t, seed, 0, nil)
		if filled > 0 {
			t.Errorf("seed %d: %d transactions were backfilled although backfill is disabled", seed, filled)
		}
		lost += v.Lost
	}

	if all == 0 || lost == 0 {
		t.Errorf("the test is ineffective: %d transactions were backfilled, and %d writes were lost without backfill; want both above 0", all, lost)
	}
	t.Logf("%d transactions backfilled; %d writes lost without backfill", all, lost)
}

// TestBackFill_ClusterRecoversAfterInterruption checks that after any failure during a backfill, a
// primary eventually serves and all lost writes are reported (see world.healthProblem).
func TestBackFill_ClusterRecoversAfterInterruption(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	all := 0
	for name, inject := range map[string]func(*world, *host){
		"candidate's agent is killed":  func(w *world, h *host) { h.killAgent(); w.scheduleAfter(time.Second, h.startAgent) },
		"candidate's server crashes":   func(w *world, h *host) { h.srv.crash(""); w.scheduleAfter(3*time.Second, h.srv.start) },
		"candidate's host loses power": func(w *world, h *host) { h.crash(); w.scheduleAfter(8*time.Second, h.start) },
		"old primary restarts":         func(w *world, h *host) { w.hostByName(w.store.record.value.LastWritablePrimary()).srv.start() },
	} {
		for seed := range uint64(5) {
			injectIfPossible := func(w *world, h *host) {
				if h != nil && (name != "old primary restarts" || w.store.record.value.LastWritablePrimary() != "") {
					inject(w, h)
				}
			}
			_, filled := runAsyncPrimaryCrash(t, 100+seed, 5*time.Second, injectIfPossible)
			all += filled
		}
	}

	if all == 0 {
		t.Error("the test is ineffective: no transaction was backfilled")
	}
}

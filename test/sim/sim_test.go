package sim

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRun_InvariantsHoldUnderRandomFaults runs a small number of seeds. make sim runs more.
func TestRun_InvariantsHoldUnderRandomFaults(t *testing.T) {
	var sum Summary
	begun := time.Now()
	seeds := uint64(60)
	if !testsuite.IsIntegration() {
		seeds = 10
	}
	for seed := range seeds {
		r := Run(Options{Seed: seed})
		sum.Add(r)
		if r.Violation != "" {
			t.Errorf("%s", FormatFailure(r, 60))
		}
	}

	t.Log(sum.String(time.Since(begun)))
	if sum.RenewalsWithoutStore == 0 || sum.VoterRenewals < 300*sum.Runs {
		t.Errorf("too few lease renewals for a meaningful test: %d by voters, %d without the store", sum.VoterRenewals, sum.RenewalsWithoutStore)
	}
	if perRun := sum.Switches / sum.Runs; perRun < 2 || sum.AckedWrites < 100*sum.Runs {
		t.Errorf("too little activity for a meaningful test: %d primary changes and %d acknowledged writes in %d runs",
			sum.Switches, sum.AckedWrites, sum.Runs)
	}
	if !testsuite.IsIntegration() {
		return
	}

	assertReached(t, "MySQL", &sum, RelayLogKeptInRestart, RelayLogKeptForNewSource, RelayLogLost, PromotedWithTwoAcks, GTIDAdopted)

	if p := sum.Readiness; p.Ready < 8 || p.Degraded < 3 || p.Ready == p.Degraded || p.NotReady < 12 {
		t.Errorf("too few readiness checks: %+v", p)
	}

	if c := sum.Verdicts; c.Promotions < 60 || c.Forecasts == 0 || c.Errant < 10 || c.Reported == 0 {
		t.Errorf("too few checks of the loss verdict: %+v", c)
	}

	// Every fault type must occur in each of the long phases. In the short phases, several fault
	// types are enough.
	for f, phases := range sum.Coverage {
		if slices.Contains(slices.Concat(allRoutineOps, allLeaseFaults, allLoads), f) || f == TimingChange {
			continue // these faults have their own schedules
		}
		for _, p := range []cluster.Phase{cluster.PhaseSteady, cluster.PhaseElecting, cluster.PhasePromoting} {
			if phases[p] == 0 && f != SiteCrash { // SiteCrash is injected only into a healthy cluster
				t.Errorf("%s was never injected in phase %s", f, p)
			}
		}
	}

	for _, p := range []cluster.Phase{cluster.PhaseHandoff, cluster.PhaseFencing} {
		faultTypes := 0
		for _, phases := range sum.Coverage {
			faultTypes += min(phases[p], 1)
		}
		if faultTypes < 5 {
			t.Errorf("only %d fault types were injected in phase %s", faultTypes, p)
		}
	}

	for _, f := range sum.faults() {
		if len(sum.Coverage[f]) == 0 {
			t.Errorf("%s was never injected", f)
		}
	}
}

// TestRun_IsDeterministic checks that a seed always produces the same run, so that failures can be
// reproduced.
func TestRun_IsDeterministic(t *testing.T) {
	for _, o := range []Options{{Seed: 0}, {Seed: 1}, {Seed: 3, Operations: true}, {Seed: 8, Operations: true}} {
		o.Trace = true
		if a, b := Run(o), Run(o); !reflect.DeepEqual(a, b) {
			for i := range min(len(a.Trace), len(b.Trace)) {
				if a.Trace[i] != b.Trace[i] {
					t.Fatalf("two runs of seed %d differ: %q and %q", o.Seed, a.Trace[i], b.Trace[i])
				}
			}
			t.Fatalf("two runs of seed %d differ", o.Seed)
		}
	}
}

// TestInvariantChecks_DetectViolations violates each invariant directly in a healthy cluster and
// expects the checks to report it.
func TestInvariantChecks_DetectViolations(t *testing.T) {
	for name, violateInvariant := range map[string]func(w *world, primary, other *host){
		"two servers accept writes": func(_ *world, _, other *host) {
			other.srv.readOnly, other.gate.mode = false, "missing"
		},
		"a writable server lacks an acknowledged write": func(w *world, p, _ *host) {
			v := &clientWrite{n: len(w.writes), acked: true}
			w.writes = append(w.writes, v)
			w.checkNoAckedWriteLost(p.srv)
		},
		"a write lost by asynchronous replication is not reported": func(w *world, p, _ *host) {
			w.writes = append(w.writes, &clientWrite{n: len(w.writes), acked: true})
			w.checkLossReported(p.srv)
		},
		"a gate stays open for longer than the lease": func(w *world, p, _ *host) {
			p.extendLease(p.clock().Add(2 * w.settings.AdjustedForStoreBasedLease().Lease)) // too long for both store and voter leases
		},
		"a healthy primary is replaced": func(w *world, p, _ *host) {
			next := w.store.record.value
			next.Epoch, next.Phase, next.Primary = next.Epoch+1, cluster.PhaseElecting, ""
			p.lastFaultAt, w.chaos.lastStoreFaultAt = -int64(time.Hour), -int64(time.Hour)
			w.checkRecordChange(w.store.record.value, next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newHealthyWorld(t)
			if w.checkInvariants(); w.result.Violation != "" {
				t.Fatal(w.result.Violation)
			}
			p := w.hostByName(w.store.record.value.Primary)
			violateInvariant(w, p, w.nodes[(p.i+1)%2])
			if w.checkInvariants(); w.result.Violation == "" {
				t.Error("the violation was not detected")
			} else {
				t.Log(w.result.Violation)
			}
		})
	}
}

// newHealthyWorld returns a lossless cluster at the end of a run without violations. The run has no
// forced election, because that may lose acknowledged writes.
func newHealthyWorld(t *testing.T) *world {
	for seed := range uint64(100) {
		w := newWorld(Options{Seed: seed})
		w.startRandomCluster()
		if w.settings.Durability != cluster.Lossless {
			continue
		}
		if w.run(); w.result.Violation == "" && !w.result.Forced {
			w.ended = false
			return w
		}
	}
	t.Fatal("no seed produced a lossless run without violations")
	return nil
}

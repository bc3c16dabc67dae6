package sim

import "testing"

// TestReadyVerdictIsKept checks the readiness verdict in many more clusters than the full runs
// do, by leaving out the random faults before the check.
func TestReadyVerdictIsKept(t *testing.T) {
	seeds := 60
	if testing.Short() {
		seeds = 20
	}
	var sum ReadinessProbes
	for seed := range seeds {
		w := newWorld(Options{Seed: uint64(seed)})
		w.found()
		w.draw.faults = 0
		w.finish()
		if w.result.Violation != "" {
			t.Errorf("seed %d (%s): %s", seed, w.result.About, w.result.Violation)
		}
		sum.add(w.result.Readiness)
	}
	t.Logf("%+v", sum)
	if sum.Ready < seeds/3 || sum.Degraded < seeds/10 || sum.NotReady < seeds/10 {
		t.Errorf("the verdict was checked too seldom in %d clusters: %+v", seeds, sum)
	}
}

package sim

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestReadiness_FailoverSucceedsIfClusterIsReportedReady checks the readiness verdict in many more
// clusters than the full runs do, by skipping the random faults before the check.
func TestReadiness_FailoverSucceedsIfClusterIsReportedReady(t *testing.T) {
	seeds := 60
	if !testsuite.IsIntegration() {
		seeds = 20
	}
	var sum ReadinessProbes
	for seed := range seeds {
		w := newWorld(Options{Seed: uint64(seed)})
		w.startRandomCluster()
		w.params.faultPeriod = 0
		w.runAndCheckReadiness()
		if w.result.Violation != "" {
			t.Errorf("seed %d (%s): %s", seed, w.result.Description, w.result.Violation)
		}
		sum.add(w.result.Readiness)
	}
	t.Logf("%+v", sum)
	if sum.Ready < seeds/3 || sum.Degraded < seeds/10 || sum.NotReady < seeds/10 {
		t.Errorf("too few readiness checks in %d clusters: %+v", seeds, sum)
	}
}

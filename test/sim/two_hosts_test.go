package sim

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRun_InvariantsHoldOnTwoHosts runs every case for both server flavors and for a service. make sim runs more.
func TestRun_InvariantsHoldOnTwoHosts(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	for service, rounds := range map[bool]int{false: 2, true: 1} {
		var sum Summary
		for seed := range uint64(rounds * len(twoHostCases)) {
			r := Run(Options{Seed: seed, Service: service, TwoHosts: true})
			if sum.Add(r); r.Violation != "" {
				t.Errorf("%s", FormatFailure(r, 60))
			}
		}
		assertReached(t, "two hosts", &sum, WitnessMoved)
	}
}

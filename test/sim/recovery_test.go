package sim

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRun_InvariantsHoldAcrossSiteRecoveries runs every recovery case for a service, and for a
// database with across_sites: true and strict. make sim runs more.
func TestRun_InvariantsHoldAcrossSiteRecoveries(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	for service, modes := range map[bool]int{false: 2, true: 1} {
		for seed := range uint64(modes * len(recoveryCases)) {
			if r := Run(Options{Seed: seed, Service: service, Recovery: true}); r.Violation != "" {
				t.Errorf("%s", FormatFailure(r, 60))
			}
		}
	}
}

package sim

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRun_InvariantsHoldForAnyWorkerReport(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	var sum Summary
	for seed := range uint64(12) {
		r := Run(Options{Seed: seed, Reports: true})
		sum.Add(r)
		if r.Violation != "" {
			t.Errorf("%s", FormatFailure(r, 60))
		}
	}
	for _, r := range workerReports {
		if len(sum.Coverage[r.name]) == 0 {
			t.Errorf("%s was never reported", r.name)
		}
	}
}

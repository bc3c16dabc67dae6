package sim

import (
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRun_ServiceInvariantsHoldUnderRandomFaults runs a small number of seeds. make sim runs more.
func TestRun_ServiceInvariantsHoldUnderRandomFaults(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	var sum Summary
	begun := time.Now()
	for seed := range uint64(30) {
		r := Run(Options{Seed: seed, Service: true})
		sum.Add(r)
		if r.Violation != "" {
			t.Errorf("%s", FormatFailure(r, 60))
		}
	}

	t.Log(sum.String(time.Since(begun)))
	if sum.Switches < 4*sum.Runs || sum.Readiness.Ready != sum.Runs {
		t.Errorf("too little activity for a meaningful test: %d changes of the active node and %d lost hosts in %d runs",
			sum.Switches, sum.Readiness.Ready, sum.Runs)
	}
	for _, f := range sum.faults() {
		if len(sum.Coverage[f]) == 0 {
			t.Errorf("%s was never injected", f)
		}
	}
}

func TestRun_ServiceIsDeterministic(t *testing.T) {
	o := Options{Seed: 3, Service: true, Trace: true}
	if !reflect.DeepEqual(Run(o), Run(o)) {
		t.Fatal("two runs of the same seed differ")
	}
}

//go:build lab

package e2e_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/released"
)

// TestIdleBenchmark_BesideLastRelease logs the cost of idle agents. It measures both clusters at the
// same time, because the figures depend on the machine's other load.
func TestIdleBenchmark_BesideLastRelease(t *testing.T) {
	flavorName := os.Getenv("BATON_E2E_IDLE_FLAVOR")
	if flavorName == "" {
		t.Skip("a benchmark: run make bench-idle")
	}
	commits := released.Commits()
	release := commits[len(commits)-1]
	oldLab := startLab(t, lab.Options{Flavor: flavorName, Defaults: true, AgentBinary: filepath.Join(released.Require(t, release), "baton")})
	t.Setenv("GODEBUG", os.Getenv("BATON_E2E_IDLE_GODEBUG")) // only the agents of this build inherit it
	newLab := startLab(t, lab.Options{Flavor: flavorName, Defaults: true})

	const span = 10 * time.Second
	ctx, runs := testContext(t), runsPerFault(t)
	var oldUsage, newUsage []lab.AgentUsage
	var oldErr, newErr error
	var measurements sync.WaitGroup
	measurements.Go(func() { oldUsage, oldErr = oldLab.BenchIdle(ctx, runs, span, false, io.Discard) })
	measurements.Go(func() { newUsage, newErr = newLab.BenchIdle(ctx, runs, span, false, io.Discard) })
	measurements.Wait()
	noError(t, errors.Join(oldErr, newErr))

	oldSwitches, oldCPU := logIdleUsage(t, release, oldUsage)
	newSwitches, newCPU := logIdleUsage(t, "this build", newUsage)
	t.Logf("this build / %s: context switches %.2f, CPU time %.2f (medians of %d runs of %s, load average %s)",
		release, newSwitches/oldSwitches, newCPU/oldCPU, runs, span, lab.LoadAverage())
}

// logIdleUsage logs the usage of each agent, and returns the sums.
func logIdleUsage(t *testing.T, build string, agents []lab.AgentUsage) (switches, cpu float64) {
	t.Helper()
	for _, a := range agents {
		t.Logf("%-10s %s %-7s %5.0f context switches/s, %.2f %% of a core", build, a.Node, a.Role, a.Wakeups+a.Preemptions, a.CPU.Median)
		switches += a.Wakeups + a.Preemptions
		cpu += a.CPU.Median
	}
	return switches, cpu
}

//go:build lab

package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// faultOrSkip returns the named fault, or skips the test if this machine cannot inject it.
func faultOrSkip(t *testing.T, l *lab.Lab, name string) lab.Fault {
	t.Helper()
	f, err := lab.FaultByName(name)
	if err != nil {
		t.Fatal(err)
	}
	primary, err := l.Agents.Primary(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Faults.Validate(f, primary); err != nil {
		t.Skipf("NOT TESTED: this machine cannot inject the fault: %v", err)
	}
	return f
}

// expectedFailoverReasons maps each fault to the failover reasons that the test accepts. A server
// may also exit by itself when its disk fails.
var expectedFailoverReasons = map[string][]cluster.Reason{
	"disk-full":      {cluster.PrimaryDiskFull, cluster.PrimaryResigned},
	"disk-read-only": {cluster.PrimaryDiskReadOnly, cluster.PrimaryResigned},
	"disk-stall":     {cluster.PrimaryDiskStuck, cluster.PrimaryCannotWrite, cluster.PrimaryHung},
	"out-of-memory":  {cluster.PrimaryResigned},
}

// TestFailover_OnPrimaryDiskOrMemoryFailure checks that Baton replaces a primary whose disk is full,
// read-only or stalled, or that runs out of memory.
func TestFailover_OnPrimaryDiskOrMemoryFailure(t *testing.T) {
	testPrimaryResourceFailures(t, flavor.MariaDB)
}

func testPrimaryResourceFailures(t *testing.T, flavor string) {
	faults := []string{"disk-full", "disk-read-only", "disk-stall"}
	if isExtendedRun() {
		faults = append(faults, "out-of-memory")
	}
	for _, name := range faults {
		for i := range runsPerFault(t) {
			t.Run(fmt.Sprintf("%s/%d", name, i+1), func(t *testing.T) {
				l := useSharedLab(t, flavor)
				v, err := l.RunDrill(testContext(t), faultOrSkip(t, l, name), "", load.Options{})
				if err != nil {
					t.Fatal(err)
				}
				assertSafetyGuarantees(t, v)
				if len(v.Servers) < 2 {
					t.Errorf("no failover happened: only %v acknowledged writes", v.Servers)
				}
				st, err := l.Agents.Status(testContext(t), v.Primary)
				if err != nil {
					t.Fatal(err)
				}
				if !slices.Contains(expectedFailoverReasons[name], st.Reason) {
					t.Errorf("the failover reason is %s (%s), want one of %v", st.Reason, st.Detail, expectedFailoverReasons[name])
				}
				t.Logf("%s, outage %.0f ms, writes per server %v, connection attempts %+v", st.Reason, v.OutageMS, v.Servers, v.Connects)
			})
		}
	}
}

// TestBusyPrimary_CausesNoFailover checks that Baton keeps a primary that only waits for locks or
// resources. Any other server would have the same problem.
func TestBusyPrimary_CausesNoFailover(t *testing.T) {
	testBusyPrimaryCausesNoFailover(t, flavor.MariaDB)
}

func testBusyPrimaryCausesNoFailover(t *testing.T, flavor string) {
	faults := []string{"backup-lock", "busy"}
	if isExtendedRun() {
		faults = append(faults, "throttle", "metadata-lock", "connections", "partition-pair", "blip")
	}
	for _, name := range faults {
		for i := range runsPerFault(t) {
			t.Run(fmt.Sprintf("%s/%d", name, i+1), func(t *testing.T) {
				l := useSharedLab(t, flavor)
				f := faultOrSkip(t, l, name)
				before := currentPrimary(t, l)
				v, err := l.RunDrill(testContext(t), f, "", load.Options{})
				if err != nil {
					t.Fatal(err)
				}
				assertSafetyGuarantees(t, v)
				if v.Servers[before] != v.Acknowledged {
					t.Errorf("unexpected failover from primary %s, which was only busy; writes per server: %v", before, v.Servers)
				}
				t.Logf("longest time without an acknowledged write: %.0f ms", v.OutageMS)
			})
		}
	}
}

// TestBackupLock_IsReportedWithoutFailover blocks all writes with FLUSH TABLES WITH READ LOCK.
// Baton must not fail over, and must report the lock for as long as it is held.
func TestBackupLock_IsReportedWithoutFailover(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	mustInjectFault(t, l, "backup-lock", primary)
	detail, err := waitCondition(ctx, l, primary, cluster.WritesLocked, true)
	if err != nil {
		t.Fatal(err)
	}
	if detail == "" {
		t.Error("the condition has no detail")
	}
	if now := currentPrimary(t, l); now != primary {
		t.Errorf("unexpected failover from primary %s, which was only locked, to %s", primary, now)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := waitCondition(ctx, l, primary, cluster.WritesLocked, false); err != nil {
		t.Fatal(err)
	}
	t.Log(detail)
}

// TestHealthCheck_FailsOverOnlyIfConfigured breaches two health checks. When all connections are in
// use, Baton must only report it. When writes queue behind a lock and the check has action:
// failover, another node must take over.
func TestHealthCheck_FailsOverOnlyIfConfigured(t *testing.T) {
	testHealthCheckActions(t, flavor.MariaDB)
}

func testHealthCheckActions(t *testing.T, flavor string) {
	l, ctx := useSharedLab(t, flavor), testContext(t)
	waitSteady(t, l)
	const limits = "health:\n  every: 200ms\n  connections: {for: 1s}\n  locks: {above: 3, for: 1s, action: failover}\n"
	if err := l.Agents.Reconfigure(func(text string) string { return text + limits }); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.Agents.Reconfigure(func(text string) string { return strings.TrimSuffix(text, limits) }); err != nil {
			t.Error(err)
		}
	}()

	before := currentPrimary(t, l)
	if err := l.Faults.Inject(ctx, faultOrSkip(t, l, "connections"), before); err != nil {
		t.Fatal(err)
	}
	detail, err := waitCondition(ctx, l, before, cluster.Degraded, true)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(detail, "connections: ") {
		t.Errorf("the condition detail %q does not name the connections check", detail)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := waitCondition(ctx, l, before, cluster.Degraded, false); err != nil {
		t.Fatal(err)
	}
	if now := currentPrimary(t, l); now != before {
		t.Fatalf("unexpected failover from %s to %s after a check that should only alert", before, now)
	}
	f := faultOrSkip(t, l, "metadata-lock")
	f.MovesPrimary, f.BlocksWrites = true, false
	v, err := l.RunDrill(ctx, f, "", load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	st, err := l.Agents.Status(ctx, v.Primary)
	if err != nil {
		t.Fatal(err)
	}
	if st.Reason != cluster.PrimaryDegraded || v.Primary == before {
		t.Errorf("want a failover because of the health check; the primary is %s, was %s, and the reason is %s (%s)", v.Primary, before, st.Reason, st.Detail)
	}
	t.Logf("outage %.0f ms: %s", v.OutageMS, st.Detail)
}

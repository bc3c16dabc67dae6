//go:build lab

package e2e_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestMySQLRouter_RoutesToPrimary runs a real MySQL Router in front of real MySQL servers.
func TestMySQLRouter_RoutesToPrimary(t *testing.T) {
	skipUnlessLabAvailable(t, flavor.MySQL)
	o := lab.Options{Binary: testEnv.binary, Flavor: flavor.MySQL, Endpoints: []string{"mysqlrouter"}}
	if err := lab.CheckRequirements(o); err != nil {
		t.Skipf("MYSQL ROUTER WAS NOT TESTED: %v", err)
	}
	l := startLab(t, o)
	r := endpointByName(t, l, "mysqlrouter")
	runUnlessFailed := func(name string, f func(t *testing.T)) {
		if !t.Failed() { // after a failure the lab's state is unknown
			t.Run(name, f)
		}
	}

	for range runsPerFault(t) {
		for _, fault := range []string{"crash", "switchover", "power", "partition"} {
			runUnlessFailed(fault, func(t *testing.T) {
				testEndpointsAfterFault(t, l, fault)
				assertAddressAcceptsWrites(t, l, l.RouterAddress())
			})
		}
		runUnlessFailed("manual change", func(t *testing.T) { testManualEndpointChangeIsReverted(t, l, r) })
		runUnlessFailed("dead", func(t *testing.T) { testFailedEndpointDelaysNoOthers(t, l, r, stopEndpointServer) })
		runUnlessFailed("hangs", func(t *testing.T) { testFrozenRouterIsReportedAndRestarted(t, l, r) })
	}
}

// assertAddressAcceptsWrites checks that clients can write to the primary through an address, and
// that no write is lost.
func assertAddressAcceptsWrites(t *testing.T, l *lab.Lab, address string) {
	t.Helper()
	v, err := l.Load.RunAndEvaluate(testContext(t), load.Options{Addresses: []string{address}}, time.Second, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	if v.Acknowledged == 0 || v.Servers[currentPrimary(t, l)] != v.Acknowledged {
		t.Errorf("of %d writes to %s, the primary should have acknowledged all; writes per server: %v", v.Acknowledged, address, v.Servers)
	}
}

// testFrozenRouterIsReportedAndRestarted freezes the router. The status must report it, and the
// router must work again after Baton restarts it for a switchover.
func testFrozenRouterIsReportedAndRestarted(t *testing.T, l *lab.Lab, r lab.Endpoint) {
	ctx := testContext(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	waitEndpointsPointToPrimary(t, l)
	defer freezeEndpointServer(t, l, r)()
	primary := currentPrimary(t, l)
	if err := waitStatus(ctx, l, "the status reports that the router does not respond", []string{primary}, func(st api.Status) error {
		e, err := endpointStatusOf(st, r)
		if err == nil && !strings.Contains(e.Because, "identify the server behind "+l.RouterAddress()) {
			err = fmt.Errorf("the endpoint status is %+v", e)
		}
		return err
	}); err != nil {
		t.Error(err)
	}

	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	if err := l.Agents.Switchover(ctx, ""); err != nil {
		t.Fatal(err)
	}
	if now := currentPrimary(t, l); now == primary {
		t.Fatalf("%s is still the primary", primary)
	}
	waitEndpointsPointToPrimary(t, l)
}

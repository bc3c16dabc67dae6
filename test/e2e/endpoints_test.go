//go:build lab

package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab"
)

// TestEndpoints_AllRouteToPrimary runs a real server for every endpoint type in one lab. After each
// failover or switchover, the clients of every endpoint must reach the new primary.
func TestEndpoints_AllRouteToPrimary(t *testing.T) {
	l := startLabWithEndpoints(t, lab.AllEndpointsKeyword)
	runUnlessFailed := func(name string, f func(t *testing.T)) {
		if !t.Failed() { // after a failure the lab's state is unknown
			t.Run(name, f)
		}
	}

	for range runsPerFault(t) {
		for _, fault := range []string{"crash", "switchover", "power", "partition"} {
			runUnlessFailed(fault, func(t *testing.T) { testEndpointsAfterFault(t, l, fault) })
		}
		for _, r := range l.Endpoints.All() {
			if r.CanRedirect() {
				runUnlessFailed("manual change: "+r.Name, func(t *testing.T) { testManualEndpointChangeIsReverted(t, l, r) })
			}
		}
		for _, name := range []string{"dns", "haproxy", "nginx", "zookeeper", "webhook"} {
			r := endpointByName(t, l, name)
			runUnlessFailed("frozen: "+name, func(t *testing.T) { testFailedEndpointDelaysNoOthers(t, l, r, freezeEndpointServer) })
			runUnlessFailed("stopped: "+name, func(t *testing.T) { testFailedEndpointDelaysNoOthers(t, l, r, stopEndpointServer) })
		}
		runUnlessFailed("uplink failure", func(t *testing.T) { testRouteFailsOverBetweenUplinks(t, l) })
	}
}

// TestEndpoints_BuiltInBGPRoutesToPrimary checks the route to the primary with the agent's built-in
// BGP speaker instead of FRR.
func TestEndpoints_BuiltInBGPRoutesToPrimary(t *testing.T) {
	l := startLabWithEndpoints(t, "bgp")
	for range runsPerFault(t) {
		for _, fault := range []string{"crash", "switchover", "power", "partition"} {
			if !t.Failed() {
				t.Run(fault, func(t *testing.T) { testEndpointsAfterFault(t, l, fault) })
			}
		}
	}
}

// TestEndpoints_RouteToActiveServiceNode runs the endpoints with a pair of HAProxy hosts in place of
// the database servers.
func TestEndpoints_RouteToActiveServiceNode(t *testing.T) {
	for _, endpoints := range [][]string{{"dns", "haproxy", "zookeeper", "webhook", "route", "frr"}, {"bgp"}} {
		t.Run(strings.Join(endpoints, ","), func(t *testing.T) {
			l := startServiceLab(t, lab.Options{Endpoints: endpoints, Service: &lab.ServiceOptions{Program: lab.HAProxy}})
			for _, fault := range []string{"crash", "switchover", "power", "partition"} {
				if !t.Failed() {
					t.Run(fault, func(t *testing.T) { testEndpointsAfterFault(t, l, fault) })
				}
			}
		})
	}
}

// startLabWithEndpoints starts a lab with the given endpoints, or skips the test if the machine
// lacks a prerequisite.
func startLabWithEndpoints(t *testing.T, endpoints ...string) *lab.Lab {
	t.Helper()
	if err := lab.CheckRequirements(lab.Options{Binary: testEnv.binary, Endpoints: endpoints}); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "this machine lacks a prerequisite of the endpoints: %s", err)
	}
	return startLab(t, lab.Options{Endpoints: endpoints})
}

func endpointByName(t *testing.T, l *lab.Lab, name string) lab.Endpoint {
	t.Helper()
	all := l.Endpoints.All()
	i := slices.IndexFunc(all, func(r lab.Endpoint) bool { return r.Name == name })
	if i < 0 {
		t.Fatalf("the lab has no endpoint %s", name)
	}
	return all[i]
}

// testEndpointsAfterFault injects a fault on the primary and checks that all endpoints point to the
// new primary. It then heals the fault, waits until the cluster is steady, and checks again.
func testEndpointsAfterFault(t *testing.T, l *lab.Lab, fault string) {
	t.Helper()
	ctx := testContext(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	f, err := lab.FaultByName(fault)
	if err != nil {
		t.Fatal(err)
	}
	old := currentPrimary(t, l)
	if err := l.Faults.Inject(ctx, f, old); err != nil {
		t.Fatal(err)
	}
	primary := waitForNewPrimary(t, l, old)

	// The endpoints must be updated while the old primary is still down, frozen or partitioned.
	if err := l.Endpoints.WaitForTarget(ctx, l.Endpoints.All(), primary); err != nil {
		t.Error(err)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if err := l.RestoreSteadyState(ctx); err != nil {
		t.Fatal(err)
	}
	waitEndpointsPointToPrimary(t, l)
}

func waitEndpointsPointToPrimary(t *testing.T, l *lab.Lab) {
	t.Helper()
	if err := l.Endpoints.WaitForTarget(testContext(t), l.Endpoints.All(), currentPrimary(t, l)); err != nil {
		t.Error(err)
	}
	waitAllEndpointStatuses(t, l, func(e cluster.EndpointStatus) error {
		if !e.Settled || string(e.To) != currentPrimary(t, l) || e.Because != "" {
			return fmt.Errorf("the endpoint status is %+v", e)
		}
		return nil
	})
}

// waitAllEndpointStatuses waits until check accepts the status of every endpoint, as reported by
// the primary.
func waitAllEndpointStatuses(t *testing.T, l *lab.Lab, check func(cluster.EndpointStatus) error) {
	t.Helper()
	err := waitStatus(testContext(t), l, "every endpoint has the expected status",
		[]string{currentPrimary(t, l)}, func(st api.Status) error {
			for _, r := range l.Endpoints.All() {
				if r.EntryName() == "" {
					continue
				}
				e, err := endpointStatusOf(st, r)
				if err == nil {
					err = check(e)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	if err != nil {
		t.Error(err)
	}
}

func endpointStatusOf(st api.Status, r lab.Endpoint) (cluster.EndpointStatus, error) {
	return endpointStatusByName(st, r.EntryName())
}

// endpointStatusByName returns the status entry of the named endpoint.
func endpointStatusByName(st api.Status, name string) (cluster.EndpointStatus, error) {
	i := slices.IndexFunc(st.Endpoints, func(e cluster.EndpointStatus) bool { return e.Endpoint == name && e.Wanted != "" })
	if i < 0 {
		return cluster.EndpointStatus{}, fmt.Errorf("the status has no endpoint %s: %+v", name, st.Endpoints)
	}
	return st.Endpoints[i], nil
}

// endpointRepairCount returns how often Baton has repaired an endpoint, according to the status.
func endpointRepairCount(t *testing.T, l *lab.Lab, r lab.Endpoint) int {
	t.Helper()
	st, err := l.Agents.Status(testContext(t), currentPrimary(t, l))
	if err != nil {
		t.Fatal(err)
	}
	e, err := endpointStatusOf(st, r)
	if err != nil {
		t.Fatal(err)
	}
	return e.RepairCount
}

// testManualEndpointChangeIsReverted points an endpoint to a replica without using Baton. Baton
// must detect the change and revert it.
func testManualEndpointChangeIsReverted(t *testing.T, l *lab.Lab, r lab.Endpoint) {
	ctx := testContext(t)
	waitEndpointsPointToPrimary(t, l)
	primary, before := currentPrimary(t, l), endpointRepairCount(t, l, r)
	if err := l.Endpoints.Redirect(ctx, r, replicaNames(l, primary)[0]); err != nil {
		t.Fatal(err)
	}
	if err := waitStatus(ctx, l, "Baton has repaired the endpoint", []string{primary}, func(st api.Status) error {
		e, err := endpointStatusOf(st, r)
		if err == nil && e.RepairCount <= before {
			err = fmt.Errorf("the endpoint status is %+v", e)
		}
		return err
	}); err != nil {
		t.Error(err)
	}

	waitEndpointsPointToPrimary(t, l)
}

// endpointFault injects a fault into an endpoint's server. The returned function ends the fault.
type endpointFault func(t *testing.T, l *lab.Lab, r lab.Endpoint) (undo func())

func freezeEndpointServer(t *testing.T, l *lab.Lab, r lab.Endpoint) func() {
	p, err := l.Endpoints.Process(r)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := p.Signal(unix.SIGCONT); err != nil {
			t.Error(err)
		}
	}
}

func stopEndpointServer(t *testing.T, l *lab.Lab, r lab.Endpoint) func() {
	p, err := l.Endpoints.Process(r)
	if err == nil {
		err = p.Stop(testContext(t), 10*time.Second) // nginx's workers would survive SIGKILL
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := l.Endpoints.Start(testContext(t), r); err != nil {
			t.Error(err)
		}
	}
}

// testFailedEndpointDelaysNoOthers runs a switchover while one endpoint's server has a fault. All
// other endpoints must point to the new primary, and the status must explain the failure. Baton
// must update the failed endpoint when its server recovers.
func testFailedEndpointDelaysNoOthers(t *testing.T, l *lab.Lab, r lab.Endpoint, injectFault endpointFault) {
	ctx := testContext(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	old := currentPrimary(t, l)
	undo := injectFault(t, l, r)
	defer waitEndpointsPointToPrimary(t, l)
	defer undo()
	if err := l.Agents.Switchover(ctx, ""); err != nil {
		t.Fatal(err)
	}
	primary := currentPrimary(t, l)
	if primary == old {
		t.Fatalf("%s is still the primary", old)
	}
	others := slices.DeleteFunc(l.Endpoints.All(), func(other lab.Endpoint) bool { return other.Name == r.Name })
	if err := l.Endpoints.WaitForTarget(ctx, others, primary); err != nil {
		t.Error(err)
	}
	if err := waitStatus(ctx, l, "the status explains why "+r.Name+" does not point to the primary",
		[]string{primary}, func(st api.Status) error {
			e, err := endpointStatusOf(st, r)
			if err == nil && (e.Settled || string(e.Wanted) != primary || e.Because == "") {
				err = fmt.Errorf("the endpoint status is %+v", e)
			}
			return err
		}); err != nil {
		t.Error(err)
	}

	reported := false // whether the output shows the wanted target and the cause of the failure
	output := mustRunBaton(t, l, primary, "status")
	for line := range strings.Lines(output) {
		reported = reported || strings.HasPrefix(line, r.Name+" ") && strings.Contains(line, " "+primary+" ") &&
			!strings.HasSuffix(strings.TrimSpace(line), " -")
	}
	if !reported {
		t.Errorf("baton status does not explain the failed endpoint:\n%s", output)
	}
}

// testRouteFailsOverBetweenUplinks takes the preferred one of two uplinks down and brings it up
// again. The route must use the best available uplink.
func testRouteFailsOverBetweenUplinks(t *testing.T, l *lab.Lab) {
	ctx := testContext(t)
	waitEndpointsPointToPrimary(t, l)
	primary := currentPrimary(t, l)
	for _, up := range []bool{false, true} {
		if err := l.Network.SetClientPort(ctx, "w1", up); err != nil {
			t.Fatal(err)
		}
		want := "eth0"
		if up {
			want = "eth1"
		}
		if err := waitStatus(ctx, l, "the route uses interface "+want, []string{primary}, func(api.Status) error {
			card, err := l.Network.OutgoingInterface(ctx, "w1", netip.MustParseAddr("10.99.0.50"))
			if err == nil && card != want {
				err = fmt.Errorf("the route uses interface %s", card)
			}
			return err
		}); err != nil {
			t.Error(err)
		}

		if err := l.Endpoints.WaitForTarget(ctx, []lab.Endpoint{endpointByName(t, l, "route")}, primary); err != nil {
			t.Error(err)
		}
	}
}

package endpointmgr

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeEndpoint remembers its last target. Its calls take a configurable time.
type fakeEndpoint struct {
	at           endpoint.Target
	set, observe time.Duration
	fails        int // number of initial Set calls that fail
}

func (e *fakeEndpoint) Set(_ context.Context, t endpoint.Target) error {
	time.Sleep(e.set) // in synctest's virtual time
	if e.fails--; e.fails >= 0 {
		return errors.New("it is busy")
	}
	e.at = t
	return nil
}

func (e *fakeEndpoint) Observe(context.Context) (endpoint.Target, error) {
	time.Sleep(e.observe)
	return e.at, nil
}

// addEndpoints gives the node one shared and one host-local endpoint.
func (r *fixture) addEndpoints(shared, own endpoint.Endpoint) {
	r.Manager = &Manager{opts: r.options(&config.Config{Node: "db1"}), servers: map[cluster.NodeName]netip.AddrPort{
		"db1": netip.MustParseAddrPort("10.0.0.1:3306"), "db2": netip.MustParseAddrPort("10.0.0.2:3307")}}
	r.addEndpoint(config.Endpoint{Name: "proxy", Timeout: time.Second, Check: time.Hour}, "own", true, own)
	r.addEndpoint(config.Endpoint{Name: "app", Timeout: time.Second, Check: time.Hour}, "central", false, shared)
}

// The node has one shared endpoint and one host-local endpoint.
func TestOnTick_SetsTargetsOfSharedAndHostLocalEndpoints(t *testing.T) {
	serves := cluster.Fact{Node: "db2", ServingEpoch: 5}
	own := func(to cluster.NodeName) []cluster.EndpointStatus {
		return []cluster.EndpointStatus{{On: "db1", Endpoint: "proxy", Kind: "own", Wanted: to, To: to, Settled: true}}
	}
	for name, tt := range map[string]struct {
		phase        cluster.Phase
		primary      cluster.NodeName
		change       func(r *fixture, in *reconcile.Input)
		central, own cluster.NodeName
		shown        []cluster.EndpointStatus // the status that this node reports
	}{
		"the primary points both to itself": {cluster.PhaseSteady, "db1", func(*fixture, *reconcile.Input) {}, "db1", "db1",
			append([]cluster.EndpointStatus{{Endpoint: "app", Kind: "central", Wanted: "db1", To: "db1", Settled: true}}, own("db1")...)},
		"a replica points its local endpoint to the primary": {cluster.PhaseSteady, "db2", func(_ *fixture, in *reconcile.Input) {
			in.Lease = lease.Lease{}
		}, "", "db2", own("db2")},
		"a new primary is not used before it serves": {cluster.PhasePromoting, "db2", func(_ *fixture, in *reconcile.Input) {
			in.Lease = lease.Lease{}
		}, "", "", nil},
		"a serving primary is used before the steady phase": {cluster.PhasePromoting, "db2", func(r *fixture, in *reconcile.Input) {
			in.Lease = lease.Lease{}
			r.Cache.UpdateNodeFact("db2", serves, 60, in.Now)
		}, "", "db2", own("db2")},
		"a new primary is used as soon as it announces itself": {cluster.PhasePromoting, "db2",
			func(r *fixture, in *reconcile.Input) {
				in.Lease = lease.Lease{}
				r.Cache.SetPrimaryAnnouncement(decide.PrimaryAnnouncement{Primary: "db2", Epoch: 5})
			}, "", "db2", own("db2")},
		"a primary with a closed gate does not set shared endpoints": {cluster.PhaseSteady, "db1", func(_ *fixture, in *reconcile.Input) {
			in.Host.Gate = reconcile.GateClosed
		}, "", "db1", own("db1")},
		"a stopping agent changes nothing": {cluster.PhaseSteady, "db1", func(_ *fixture, in *reconcile.Input) {
			in.ShuttingDown = true
		}, "", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				r := newFixture()
				r.Cache.Record.Phase, r.Cache.Record.Primary = tt.phase, tt.primary
				var app, proxy fakeEndpoint
				r.addEndpoints(&app, &proxy)
				in, s := r.servingInput()
				tt.change(r, &in)

				r.run(t)
				r.OnTick(t.Context(), &r.Node, node.TickResult{Input: in, World: r.DecisionInput(s)})
				synctest.Wait()
				if app.at.Node != tt.central || proxy.at.Node != tt.own {
					t.Errorf("app points to %q, proxy to %q; want %q and %q", app.at.Node, proxy.at.Node, tt.central, tt.own)
				}
				if tt.own == "db2" && (proxy.at.Port != 3307 ||
					proxy.at.Addresses[0].String() != "10.0.0.2" || proxy.at.Epoch != 5) {
					t.Errorf("the proxy points to %+v", proxy.at)
				}
				if diff := cmp.Diff(tt.shown, r.reported()); diff != "" {
					t.Errorf("shown:\n%s", diff)
				}
			})
		})
	}
}

func TestEndpointStatus_ShowsProblemOnNonPrimaryNode(t *testing.T) {
	r := newFixture()
	r.addEndpoints(&fakeEndpoint{}, &fakeEndpoint{})
	bgp := r.addEndpoint(config.Endpoint{Name: "bgp"}, "frr", false, &fakeEndpoint{})
	r.onStateChange(bgp, 0, endpoint.State{Name: "bgp", Kind: "frr", Problem: errors.New("the router refuses us")})
	want := []cluster.EndpointStatus{{On: "db1", Endpoint: "bgp", Kind: "frr", Because: "the router refuses us"}}
	if diff := cmp.Diff(want, r.reported()); diff != "" {
		t.Errorf("shown:\n%s", diff)
	}
	if got := r.status("bgp"); got != "bgp on db1 is not ready to point to this node, because the router refuses us" {
		t.Errorf("the status is %q", got)
	}
	r.onStateChange(bgp, 0, endpoint.State{Name: "bgp", Kind: "frr"})
	if len(r.reported()) > 0 {
		t.Errorf("once it is ready: %v", r.reported())
	}
}

func TestCallStats_RecordsLatencyOfEndpointCalls(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		r := newFixture()
		r.addEndpoints(&fakeEndpoint{set: 40 * time.Millisecond, observe: 3 * time.Millisecond, fails: 1}, &fakeEndpoint{})
		r.run(t)
		in, s := r.servingInput()
		r.OnTick(t.Context(), &r.Node, node.TickResult{Input: in, World: r.DecisionInput(s)})
		time.Sleep(time.Second)
		synctest.Wait()

		all := r.CallStats()
		if len(all) != 1 || all[0].Endpoint != "app" || all[0].Kind != "central" {
			t.Fatalf("got %+v", all)
		}
		want := convergence.Distribution{Count: 2, Failed: 1, Median: 40_000, Worst: 40_000, Sum: 80_000}
		if diff := cmp.Diff(want, all[0].Set); diff != "" {
			t.Errorf("Set calls: %s", diff)
		}
		if got := all[0].Observe; got.Count < 2 || got.Failed != 0 || got.Worst != 3000 || got.Median != 3000 {
			t.Errorf("Observe calls: %+v", got)
		}
	})
}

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
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint"
)

// leadable is an endpoint that remembers where it was led last. Its calls take their time.
type leadable struct {
	at           endpoint.Target
	set, observe time.Duration
	fails        int // so many of its changes fail first
}

func (e *leadable) Set(_ context.Context, t endpoint.Target) error {
	time.Sleep(e.set) // of the bubble's clock
	if e.fails--; e.fails >= 0 {
		return errors.New("it is busy")
	}
	e.at = t
	return nil
}

func (e *leadable) Observe(context.Context) (endpoint.Target, error) {
	time.Sleep(e.observe)
	return e.at, nil
}

// has gives a node endpoints by what they are called.
func (r *rig) has(central, own endpoint.Endpoint) {
	r.Set = &Set{o: r.options(&config.Config{Node: "db1"}), at: map[cluster.NodeName]netip.AddrPort{
		"db1": netip.MustParseAddrPort("10.0.0.1:3306"), "db2": netip.MustParseAddrPort("10.0.0.2:3307")}}
	r.add(config.Endpoint{Name: "proxy", Timeout: time.Second, Check: time.Hour}, "own", true, own)
	r.add(config.Endpoint{Name: "app", Timeout: time.Second, Check: time.Hour}, "central", false, central)
}

// TestWhoLeadsWhat: one endpoint is central, of the other one this host has its own.
func TestWhoLeadsWhat(t *testing.T) {
	serves := cluster.Fact{Node: "db2", ServingEpoch: 5}
	own := func(to cluster.NodeName) []cluster.EndpointStatus {
		return []cluster.EndpointStatus{{On: "db1", Endpoint: "proxy", Kind: "own", Wanted: to, To: to, Settled: true}}
	}
	for name, tt := range map[string]struct {
		phase        cluster.Phase
		primary      cluster.NodeName
		change       func(r *rig, in *reconcile.Input)
		central, own cluster.NodeName
		shown        []cluster.EndpointStatus // of this node
	}{
		"the primary leads both to itself": {cluster.PhaseSteady, "db1", func(*rig, *reconcile.Input) {}, "db1", "db1",
			append([]cluster.EndpointStatus{{Endpoint: "app", Kind: "central", Wanted: "db1", To: "db1", Settled: true}}, own("db1")...)},
		"a replica leads what is its own to the primary": {cluster.PhaseSteady, "db2", func(_ *rig, in *reconcile.Input) {
			in.Lease = lease.Lease{}
		}, "", "db2", own("db2")},
		"to a new primary only once that serves": {cluster.PhasePromoting, "db2", func(_ *rig, in *reconcile.Input) {
			in.Lease = lease.Lease{}
		}, "", "", nil},
		"and then before its term is steady": {cluster.PhasePromoting, "db2", func(r *rig, in *reconcile.Input) {
			in.Lease = lease.Lease{}
			r.Cache.UpdateFact("db2", serves, 60, in.Now)
		}, "", "db2", own("db2")},
		"and sooner than its fact says so, if it has told so itself": {cluster.PhasePromoting, "db2",
			func(r *rig, in *reconcile.Input) {
				in.Lease = lease.Lease{}
				r.Cache.SetAnnouncement(decide.PrimaryAnnouncement{Primary: "db2", Epoch: 5})
			}, "", "db2", own("db2")},
		"a primary whose gate is shut leads nothing central": {cluster.PhaseSteady, "db1", func(_ *rig, in *reconcile.Input) {
			in.Host.Gate = reconcile.GateClosed
		}, "", "db1", own("db1")},
		"an agent that leaves changes nothing any more": {cluster.PhaseSteady, "db1", func(_ *rig, in *reconcile.Input) {
			in.ShuttingDown = true
		}, "", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig()
				r.Cache.Record.Phase, r.Cache.Record.Primary = tt.phase, tt.primary
				var app, proxy leadable
				r.has(&app, &proxy)
				in, s := r.looks()
				tt.change(r, &in)

				r.run(t)
				r.Lead(in, r.DecisionInput(s))
				synctest.Wait()
				if app.at.Node != tt.central || proxy.at.Node != tt.own {
					t.Errorf("led: app to %q, proxy to %q; want %q and %q", app.at.Node, proxy.at.Node, tt.central, tt.own)
				}
				if tt.own == "db2" && (proxy.at.Port != 3307 ||
					proxy.at.Addresses[0].String() != "10.0.0.2" || proxy.at.Epoch != 5) {
					t.Errorf("the proxy leads to %+v", proxy.at)
				}
				if diff := cmp.Diff(tt.shown, r.shown()); diff != "" {
					t.Errorf("shown:\n%s", diff)
				}
			})
		})
	}
}

func TestWhatStandsByAndIsNotReadyIsShown(t *testing.T) {
	r := newRig()
	r.has(&leadable{}, &leadable{})
	bgp := r.add(config.Endpoint{Name: "bgp"}, "frr", false, &leadable{})
	r.saw(bgp, endpoint.State{Name: "bgp", Kind: "frr", Problem: errors.New("the router refuses us")})
	want := []cluster.EndpointStatus{{On: "db1", Endpoint: "bgp", Kind: "frr", Because: "the router refuses us"}}
	if diff := cmp.Diff(want, r.shown()); diff != "" {
		t.Errorf("shown:\n%s", diff)
	}
	if got := r.status("bgp"); got != "bgp on db1 is not ready to lead there, because the router refuses us" {
		t.Errorf("it says %q", got)
	}
	r.saw(bgp, endpoint.State{Name: "bgp", Kind: "frr"})
	if len(r.shown()) > 0 {
		t.Errorf("once it is ready: %v", r.shown())
	}
}

func TestHowLongAnEndpointsCallsTakeIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		r.has(&leadable{set: 40 * time.Millisecond, observe: 3 * time.Millisecond, fails: 1}, &leadable{})
		r.run(t)
		in, s := r.looks()
		r.Lead(in, r.DecisionInput(s))
		time.Sleep(time.Second)
		synctest.Wait()

		all := r.Calls()
		if len(all) != 1 || all[0].Endpoint != "app" || all[0].Kind != "central" {
			t.Fatalf("got %+v", all)
		}
		want := convergence.Distribution{Count: 2, Failed: 1, Median: 40_000, Worst: 40_000, Sum: 80_000}
		if diff := cmp.Diff(want, all[0].Set); diff != "" {
			t.Errorf("its changes: %s", diff)
		}
		if got := all[0].Observe; got.Count < 2 || got.Failed != 0 || got.Worst != 3000 || got.Median != 3000 {
			t.Errorf("its looks: %+v", got)
		}
	})
}

package endpointmgr

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestOnTick_UpdatesHostLocalEndpointOnlyForPrimaryInItsSite(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		r := newFixture()
		r.Manager = &Manager{opts: r.options(&config.Config{Node: "db1", Nodes: []config.Node{{Name: "db1", Site: "a"}}}),
			servers: map[cluster.NodeName]netip.AddrPort{"db1": netip.MustParseAddrPort("10.0.0.1:3306")}}
		inA, inB := &fakeEndpoint{}, &fakeEndpoint{}
		r.addEndpoint(config.Endpoint{Name: "a", Site: "a", Timeout: time.Second, Check: time.Hour}, "own", true, inA)
		r.addEndpoint(config.Endpoint{Name: "b", Site: "b", Timeout: time.Second, Check: time.Hour}, "own", true, inB)
		r.run(t)
		r.becomePrimary()
		synctest.Wait()
		if inA.at.Node != "db1" || inB.at.Node != "" {
			t.Errorf("the endpoint of the primary's site points to %s, and that of the other site to %s", inA.at, inB.at)
		}
	})
}

func TestOnTick_CutOffPrimaryFindsRecoveryDespiteLongCheckInterval(t *testing.T) {
	for name, tt := range map[string]struct {
		sites   [3]string     // of db1, db2 and db3
		silence time.Duration // of db3
		want    bool
	}{
		"the other site is silent":   {[3]string{"a", "a", "b"}, time.Minute, true},
		"a node is silent, no sites": {[3]string{}, time.Minute, true},
		"all nodes respond":          {[3]string{"a", "a", "b"}, 0, false},
		"the other site responds":    {[3]string{"a", "b", "a"}, time.Minute, false},
	} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			r, shared, found := newFixture(), &meteredEndpoint{}, false
			r.Manager = &Manager{opts: r.options(&config.Config{Node: "db1"}),
				servers: map[cluster.NodeName]netip.AddrPort{"db1": netip.MustParseAddrPort("10.0.0.1:3306")}}
			r.opts.OnNewerEpoch = func(string, cluster.Epoch) { found = true }
			r.addEndpoint(config.Endpoint{Name: "dns", Timeout: time.Second, Check: time.Hour}, "own", false, shared)
			r.Settings.Nodes = nil
			for i, n := range []cluster.NodeName{"db1", "db2", "db3"} {
				r.Settings.Nodes = append(r.Settings.Nodes, cluster.Node{Name: n, Role: cluster.DataRole, Site: tt.sites[i]})
				r.Cache.UpdateNodeFact(n, cluster.Fact{Node: n}, 1, clock.Now())
			}
			r.run(t)
			r.becomePrimary()
			time.Sleep(time.Minute)

			seen := r.Cache.Facts["db3"]
			seen.At = clock.Now().Add(-tt.silence)
			r.Cache.Facts["db3"] = seen
			r.becomePrimary()
			synctest.Wait()
			shared.newerEpoch.Store(1_000_001)
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if found != tt.want {
				t.Errorf("%s: found the recovery within 10 s: %t", name, found)
			}
		})
	}
}

// meteredEndpoint is checked as rarely as a cloud DNS name. A test can overwrite its epoch.
type meteredEndpoint struct {
	fakeEndpoint
	newerEpoch atomic.Int64
}

func (*meteredEndpoint) RecheckDelays() []time.Duration { return nil }

func (e *meteredEndpoint) Observe(context.Context) (endpoint.Target, error) {
	return endpoint.Target{Node: e.at.Node, Epoch: max(e.at.Epoch, cluster.Epoch(e.newerEpoch.Load()))}, nil
}

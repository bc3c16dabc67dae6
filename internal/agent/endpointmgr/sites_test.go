package endpointmgr

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestOnTick_UpdatesHostLocalEndpointOnlyForPrimaryInItsSite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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

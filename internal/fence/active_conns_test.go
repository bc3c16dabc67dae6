package fence

import (
	"net/netip"
	"testing"
	"time"
)

func TestCountActiveConns_CountsRecentlyActiveClientsOnVIPs(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	scope := testScope()
	scope.Only = []netip.Addr{vip4}
	countActive := func(period time.Duration) (n int) {
		l.host.mustRun(func() (err error) { n, err = CountActiveConns(t.Context(), scope, period); return err })
		return n
	}
	l.client.dial(vip4, dbPort)
	l.client.dial(own4, dbPort)
	if n := countActive(time.Hour); n != 1 {
		t.Errorf("%d connections are active, want only the one to the VIP", n)
	}
	waitUntil(t, "the idle connection is no longer counted", func() bool { return countActive(time.Millisecond) == 0 })
}

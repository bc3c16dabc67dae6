package bgp_test

import (
	"fmt"
	"net/netip"
	"os"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
)

// floodingRouterConfig returns the configuration of a router at 10.79.1.8 that sends the given
// number of routes.
func floodingRouterConfig(routes int) string {
	var all strings.Builder
	for i := range routes {
		fmt.Fprintf(&all, "route 20.%d.%d.%d/32 blackhole; ", i>>16, i>>8&255, i&255)
	}
	return fmt.Sprintf(`log stderr all; router id 10.79.1.8; protocol device {}
protocol static internet { ipv4; %s }
protocol bgp { local 10.79.1.8 as 65000; neighbor 10.79.1.30 as 65001; strict bind on; passive on; error wait time 1, 1; hold time 60; ipv4 { import all; export where source = RTS_STATIC; }; }
`, all.String())
}

// startFloodedEndpoint starts a speaker that peers with the flooding router.
func (w testEnv) startFloodedEndpoint(t testing.TB) *bgp.Endpoint {
	t.Helper()
	w.DB.RunIP(t, "addr replace 10.79.1.30/24 dev eth0")
	o := w.optionsForNeighbor("10.79.1.8", func(n *bgp.Neighbor) { n.LocalAddress, n.HoldTime = netip.MustParseAddr("10.79.1.30"), time.Minute })
	o.RouterID, o.FloodHoldDown = o.Neighbors[0].LocalAddress, 50*time.Millisecond
	s, _ := startSpeaker(t, o)
	return bgp.Open("bgp", s)
}

// testRouteFlood checks that the speaker closes the session, reports why, and retries until the
// router stops flooding.
func (w testEnv) testRouteFlood(t *testing.T, e *bgp.Endpoint, r bgptest.BIRD) {
	const want = "neighbour 10.79.1.8 (AS 65000, we are AS 65001) has no session: the session was closed because the router sent more than 10000 routes"
	await(t, func() error {
		if err := e.EnsureStandbyState(t.Context()); err == nil || !strings.HasPrefix(err.Error(), want) {
			return fmt.Errorf("%w, want %s …", err, want)
		}
		return nil
	})
	r.Configure(t, floodingRouterConfig(10))
	if err := e.Set(t.Context(), targetAtEpoch(1)); err != nil {
		t.Error(err)
	}
	await(t, func() error { return e.DoPeriodicWork(t.Context(), targetAtEpoch(1)) })
}

// BenchmarkFullTable measures the peak memory growth within ten seconds when a router sends 200,000
// routes.
func BenchmarkFullTable(b *testing.B) {
	w := testEnv{Topology: bgptest.NewInCurrentNamespace(b, 8)}
	r := w.Router.StartBIRD(b, floodingRouterConfig(200_000))
	r.RunCommand(b, "show status") // wait until BIRD has loaded its configuration
	for b.Loop() {
		debug.FreeOSMemory()
		before, most := residentKiB(b), 0
		e := w.startFloodedEndpoint(b)
		for began := time.Now(); time.Since(began) < 10*time.Second; {
			most = max(most, residentKiB(b)-before)
			_ = e.EnsureStandbyState(b.Context())
		}
		b.ReportMetric(float64(most)/1024, "MiB")
		b.ReportMetric(0, "ns/op")
		b.Log(e.EnsureStandbyState(b.Context()))
	}
}

// residentKiB returns the resident memory of this process in KiB.
func residentKiB(t testing.TB) (kib int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "VmRSS:")
	if _, err := fmt.Sscan(after, &kib); err != nil {
		t.Fatal(err)
	}
	return kib
}

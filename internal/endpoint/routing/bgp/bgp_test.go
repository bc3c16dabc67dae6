package bgp_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
)

func TestMain(m *testing.M) { os.Exit(bgptest.RunInNetNamespace(m)) }

var (
	service4     = netip.MustParseAddr("10.99.0.50")
	service6     = netip.MustParseAddr("fd99::50")
	serviceAddrs = []netip.Addr{service4, service6}
	router4      = netip.MustParseAddr(bgptest.RouterAddress)
	router6      = netip.MustParseAddr(bgptest.RouterAddress6)
	fastBFD      = bfd.Settings{Interval: 50 * time.Millisecond, Multiplier: 3}
)

// routerBIRD configures one session with the host per address family, and one with a second host in
// the same AS.
var routerBIRD = bgptest.BIRDRouter(9,
	`protocol bfd { interface "eth0" { min rx interval 50 ms; min tx interval 50 ms; multiplier 3; }; }`,
	`protocol bgp good from host { local 10.79.1.1 as 65000; neighbor 10.79.1.2 as 65001; password "sesame"; }`,
	`protocol bgp good6 from host { local fd79:1::1 as 65000; neighbor fd79:1::2 as 65001; }`,
	`protocol bgp another from host { local 10.79.1.7 as 65000; neighbor 10.79.1.12 as 65001; bfd on; }`)

// rejectingRouters configure routers that reject this host. Each runs as a separate BIRD, because
// one BIRD has only one session per neighbour.
var rejectingRouters = []string{
	`local 10.79.1.3 as 65000; neighbor 10.79.1.2 as 64999;`,
	`local 10.79.1.4 as 65000; neighbor 10.79.1.2 as 65001; password "abracadabra";`,
	`local 10.79.1.6 as 65000; neighbor 10.79.1.2 as 65001;`,
}

// testEnv is this host together with its router and speakers.
type testEnv struct {
	*bgptest.Topology
	bird bgptest.BIRD
	main *bgp.Speaker // peers with the router over IPv4 and IPv6
	// another acts as the speaker of a second host and uses BFD. On a busy machine such a fast
	// session sometimes goes down, so tests that use it must retry.
	another *bgp.Speaker
}

func (w testEnv) options() bgp.Options {
	return bgp.Options{AS: 65001, RouterID: netip.MustParseAddr(bgptest.HostAddress),
		Addresses: serviceAddrs, HasAddress: w.DB.HasAddress, Self: "db1",
		Communities: []uint32{65001<<16 | 50}, LargeCommunities: []bgp.LargeCommunity{{65001, 1, 2}},
		Neighbors: []bgp.Neighbor{
			{Address: router4, AS: 65000, Password: "sesame", HoldTime: 9 * time.Second},
			{Address: router6, AS: 65000, HoldTime: 9 * time.Second}}}
}

// optionsForNeighbor returns options with a single IPv4 neighbour.
func (w testEnv) optionsForNeighbor(address string, change ...func(*bgp.Neighbor)) bgp.Options {
	o := w.options()
	n := bgp.Neighbor{Address: netip.MustParseAddr(address), AS: 65000, HoldTime: 9 * time.Second}
	for _, f := range change {
		f(&n)
	}
	o.Addresses, o.Neighbors = []netip.Addr{service4}, []bgp.Neighbor{n}
	return o
}

// secondHostAddr returns a second address of the host, which simulates another host.
func (w testEnv) secondHostAddr() netip.Addr { return netip.MustParseAddr("10.79.1.12") }

// startSpeaker runs a speaker until stop is called or the test ends.
func startSpeaker(t testing.TB, o bgp.Options) (s *bgp.Speaker, stop func()) {
	s = bgp.New(o, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return s, stop
}

// setAddressesPresent adds the VIPs to the host, as package vip does, or removes them.
func (w testEnv) setAddressesPresent(t testing.TB, addresses bool) {
	t.Helper()
	w.DB.SetAddressesPresent(t, serviceAddrs, addresses)
}

func (w testEnv) awaitRoutes(t testing.TB, there bool) {
	t.Helper()
	for _, a := range serviceAddrs {
		w.Router.AwaitRoute(t, a, there)
	}
}

func await(t testing.TB, f func() error) {
	t.Helper()
	endpointtest.Eventually(t, 10*time.Millisecond, f)
}

func targetAtEpoch(epoch cluster.Epoch) endpoint.Target {
	return endpoint.Target{Epoch: epoch, Node: "db1"}
}

// All subtests share one environment, because a session takes seconds to come up.
func TestBGPSpeaker_AnnouncesAndWithdrawsRoutes(t *testing.T) {
	t.Parallel() // runs in parallel with TestBGPSpeaker_AppliesSessionOptions, which has its own network namespace
	w := testEnv{Topology: bgptest.NewInCurrentNamespace(t, 3, 4, 5, 6, 7)}
	w.DB.RunIP(t, "addr add 10.79.1.12/24 dev eth0")
	w.bird = w.Router.StartBIRD(t, routerBIRD)
	for _, s := range rejectingRouters {
		w.Router.StartBIRD(t, "router id 10.79.1.1; protocol device {} protocol bgp { "+s+
			" strict bind on; passive on; error wait time 1, 1; ipv4 { import all; export none; }; }\n")
	}
	var stop func()
	w.main, stop = startSpeaker(t, w.options())
	o := w.optionsForNeighbor("10.79.1.7", func(n *bgp.Neighbor) { n.LocalAddress, n.BFD = w.secondHostAddr(), fastBFD })
	o.RouterID = w.secondHostAddr()
	var stopAnother func()
	w.another, stopAnother = startSpeaker(t, o)
	refused := prepareRejectionTest(t, w)
	await(t, func() error { return w.endpoint().EnsureStandbyState(t.Context()) })
	for name, test := range map[string]func(*testing.T, testEnv){
		"passes the endpoint conformance suite":        testConformance,
		"announces an address only while it is bound":  testAnnouncesOnlyBoundAddress,
		"standby announces graceful shutdown":          testStandbyUsesGracefulShutdown,
		"the newer epoch wins":                         testNewerEpochWins,
		"reports rejecting routers with the reason":    refused,
		"the session closes on path loss and recovers": testRecoversFromPathLoss,
	} {
		t.Run(name, func(t *testing.T) {
			w.setAddressesPresent(t, false)
			if err := bgp.Open("another", w.another).Set(t.Context(), endpoint.Target{Node: "unknown"}); err != nil {
				t.Fatal(err)
			}
			await(t, func() error { return w.endpoint().EnsureStandbyState(t.Context()) })
			w.awaitRoutes(t, false)
			test(t, w)
		})
	}

	stopAnother()
	await(t, func() error { return w.endpoint().EnsureStandbyState(t.Context()) })
	w.setAddressesPresent(t, true)
	w.awaitRoutes(t, true)
	stop()
	w.awaitRoutes(t, false) // stopping the speaker removes the routes although the addresses remain
}

func (w testEnv) endpoint() *bgp.Endpoint { return bgp.Open("bgp", w.main) }

// bindingEndpoint binds the addresses before it sets this host as the target, as the agent does.
type bindingEndpoint struct {
	*bgp.Endpoint
	t testing.TB
	w testEnv
}

func (b bindingEndpoint) Set(ctx context.Context, target endpoint.Target) error {
	if ctx.Err() == nil && target.Node == "db1" {
		b.w.setAddressesPresent(b.t, true)
	}
	return b.Endpoint.Set(ctx, target)
}

// testConformance runs the conformance suite without the timeout check, because the endpoint never
// waits for a response from the router.
func testConformance(t *testing.T, w testEnv) {
	endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
		again := func() endpoint.Endpoint { return bindingEndpoint{w.endpoint(), t, w} }
		return endpointtest.Subject{Endpoint: again(), NewInstance: again,
			FirstTarget: endpoint.Target{Node: "db1"}, SecondTarget: endpoint.Target{Node: "db2"},
			ChangeExternally: func(context.Context) error { w.setAddressesPresent(t, false); return nil }}
	})
}

func testAnnouncesOnlyBoundAddress(t *testing.T, w testEnv) {
	e := w.endpoint()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := e.Set(ctx, targetAtEpoch(1)); err == nil || !strings.Contains(err.Error(), "10.99.0.50 is not on this host") {
		t.Errorf("without its address: %v", err)
	}
	w.setAddressesPresent(t, true)
	if err := e.Set(t.Context(), targetAtEpoch(1)); err != nil {
		t.Fatal(err)
	}
	w.awaitRoutes(t, true)
	if err := e.DoPeriodicWork(t.Context(), targetAtEpoch(1)); err != nil {
		t.Errorf("Maintain with healthy sessions: %v", err)
	}
	if got := e.StatusText(); !strings.HasPrefix(got, "advertised to ") || !strings.Contains(got, ": 10.99.0.50; advertised to ") ||
		!strings.HasSuffix(got, ": fd99::50") {
		t.Errorf("unexpected status text %q", got)
	}
	w.setAddressesPresent(t, false) // as when the address lifetime expires in the kernel
	w.awaitRoutes(t, false)
	if got, err := e.Observe(t.Context()); err != nil || got.Node != "" {
		t.Errorf("without the address, the endpoint points to %s, %v", got, err)
	}
	w.setAddressesPresent(t, true)
	w.awaitRoutes(t, true)
	if err := e.Set(t.Context(), endpoint.Target{Epoch: 2, Node: "db2"}); err != nil {
		t.Fatal(err)
	}
	w.awaitRoutes(t, false) // withdrawn although the addresses are still bound
}

// awaitRouteAttributes waits until the router's route contains all the given attributes.
func (w testEnv) awaitRouteAttributes(t *testing.T, want ...string) {
	t.Helper()
	await(t, func() error {
		output := w.bird.RunCommand(t, "show route for 10.99.0.50/32 all")
		for _, text := range want {
			if !strings.Contains(output, text) {
				return fmt.Errorf("the router's route does not contain %q: %s", text, output)
			}
		}
		return nil
	})
}

func testStandbyUsesGracefulShutdown(t *testing.T, w testEnv) {
	e := w.endpoint()
	w.setAddressesPresent(t, true)
	w.awaitRouteAttributes(t, "BGP.med: 4000000000", "(65535,0) (65001,50)", "(65001, 1, 2)") // no target is set yet
	if err := e.Set(t.Context(), targetAtEpoch(42)); err != nil {
		t.Fatal(err)
	}
	w.awaitRouteAttributes(t, "BGP.med: 3999999958", "BGP.community: (65001,50)")
	if err := e.EnsureStandbyState(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.awaitRouteAttributes(t, "BGP.med: 4000000000", "(65535,0) (65001,50)")
}

// testNewerEpochWins lets two hosts in one AS announce the address at the same time.
func testNewerEpochWins(t *testing.T, w testEnv) {
	w.setAddressesPresent(t, true)
	older, newer := w.endpoint(), bgp.Open("another", w.another)
	for epoch := cluster.Epoch(7); epoch < 10; epoch += 2 {
		for _, e := range []struct {
			*bgp.Endpoint
			target endpoint.Target
			name   string
		}{{older, targetAtEpoch(epoch), "good"}, {newer, targetAtEpoch(epoch + 1), "another"}} {
			if err := e.Set(t.Context(), e.target); err != nil {
				t.Fatal(err)
			}
			await(t, func() error {
				output := w.bird.RunCommand(t, "show route for 10.99.0.50/32 primary")
				if !strings.Contains(output, "["+e.name+" ") || strings.Count(output, "via ") != 1 {
					return fmt.Errorf("in epoch %d the router has the wrong route: %s", e.target.Epoch, output)
				}
				return nil
			})
		}
	}
}

// prepareRejectionTest starts speakers whose routers reject them, and returns a test of their error
// messages. They start early because they need seconds to find the reason.
func prepareRejectionTest(t *testing.T, w testEnv) func(*testing.T, testEnv) {
	all := map[string]bgp.Options{
		"neighbour 10.79.1.3 (AS 65000, we are AS 65001) has no session: the router reported: bad peer AS": w.optionsForNeighbor(
			"10.79.1.3"),
		"neighbour 10.79.1.4 (AS 65000, we are AS 65001) has no session: the router does not respond: check its address": w.optionsForNeighbor(
			"10.79.1.4", func(n *bgp.Neighbor) { n.Password = "sesame" }),
		"neighbour 10.79.1.5 (AS 65000, we are AS 65001) has no session: the router refuses connections": w.optionsForNeighbor(
			"10.79.1.5"),
		"neighbour 10.79.1.6 (AS 64512, we are AS 65001) has no session: this host closed the session: bad peer AS": w.optionsForNeighbor(
			"10.79.1.6", func(n *bgp.Neighbor) { n.AS = 64512 }),
		"neighbour 192.0.2.1 (AS 65000, we are AS 65001) has no session: the router is unreachable: network is": w.optionsForNeighbor(
			"192.0.2.1"),
	}

	speakers := map[string]*bgp.Endpoint{}
	for want, o := range all {
		s, _ := startSpeaker(t, o)
		speakers[want] = bgp.Open("bgp", s)
	}
	return func(t *testing.T, w testEnv) {
		taken, _ := startSpeaker(t, w.optionsForNeighbor("10.79.1.7", func(n *bgp.Neighbor) { n.BFD = fastBFD }))
		speakers["listen for BFD packets: listen udp4 :3784: bind: address already in use: check whether another BFD daemon runs on this host, such as FRR's bfdd"] = bgp.Open("taken", taken)
		for want, e := range speakers {
			await(t, func() error {
				if err := e.EnsureStandbyState(t.Context()); err == nil || !strings.HasPrefix(err.Error(), want) {
					return fmt.Errorf("%w, want %s …", err, want)
				}
				return nil
			})
		}
	}
}

func testRecoversFromPathLoss(t *testing.T, w testEnv) {
	if err := w.endpoint().Set(t.Context(), endpoint.Target{Epoch: 1, Node: "db2"}); err != nil {
		t.Fatal(err)
	}
	e := bgp.Open("another", w.another)
	w.setAddressesPresent(t, true)
	await(t, func() error {
		return errors.Join(e.Set(t.Context(), targetAtEpoch(1)), e.DoPeriodicWork(t.Context(), targetAtEpoch(1)))
	})
	w.Router.AwaitRoute(t, service4, true)
	w.Router.DropIncoming(t, true)
	w.Router.AwaitRoute(t, service4, false)
	await(t, func() error {
		if err := e.DoPeriodicWork(t.Context(), targetAtEpoch(1)); err == nil {
			return errors.New("Maintain did not report the router that drops our packets")
		}
		return nil
	})

	w.Router.DropIncoming(t, false)
	await(t, func() error { return e.DoPeriodicWork(t.Context(), targetAtEpoch(1)) })
	w.Router.AwaitRoute(t, service4, true)
}

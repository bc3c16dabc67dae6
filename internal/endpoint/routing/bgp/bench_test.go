package bgp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
	"github.com/baton-db/baton/internal/platform/clock"
)

// routers maps common router software to a function that starts it with BFD and a short hold time.
var routers = map[string]func(b *testing.B, r *bgptest.Host){
	"BIRD": func(b *testing.B, r *bgptest.Host) {
		r.StartBIRD(b, strings.ReplaceAll(routerBIRD, "hold time 9", "hold time 3"))
	},
	"FRR": func(b *testing.B, r *bgptest.Host) {
		r.StartFRR(b, `frr defaults traditional
router bgp 65000
 bgp router-id 10.79.1.1
 no bgp ebgp-requires-policy
 neighbor 10.79.1.12 remote-as 65001
 neighbor 10.79.1.12 timers 1 3
 neighbor 10.79.1.12 passive
 neighbor 10.79.1.12 update-source 10.79.1.7
 neighbor 10.79.1.12 bfd profile fast
exit
`, "bfd\n profile fast\n  receive-interval 50\n  transmit-interval 50\n exit\nexit\n")
	},
}

// startBenchSpeaker starts a router of the given kind and a speaker that peers with it, with or
// without BFD.
func startBenchSpeaker(b *testing.B, kind string, withBFD bool) (testEnv, *bgp.Endpoint) {
	w := testEnv{Topology: bgptest.NewInCurrentNamespace(b, 7)}
	w.DB.RunIP(b, "addr add 10.79.1.12/24 dev eth0")
	routers[kind](b, w.Router)
	o := w.optionsForNeighbor("10.79.1.7", func(n *bgp.Neighbor) {
		n.LocalAddress, n.HoldTime = w.secondHostAddr(), 3*time.Second
		if withBFD {
			n.BFD = bfd.Settings{Interval: 50 * time.Millisecond, Multiplier: 3}
		}
	})
	o.RouterID = w.secondHostAddr()
	s, _ := startSpeaker(b, o)
	e := bgp.Open("bgp", s)
	await(b, func() error { return e.EnsureStandbyState(b.Context()) })
	return w, e
}

// BenchmarkAnnounce measures the time from adding or removing the address on the host until the
// route appears in or disappears from the router's kernel.
func BenchmarkAnnounce(b *testing.B) {
	for kind := range routers {
		b.Run(kind, func(b *testing.B) {
			w, e := startBenchSpeaker(b, kind, false)
			await(b, func() error { return e.EnsureStandbyState(b.Context()) })
			took := map[bool][]time.Duration{}
			for b.Loop() {
				for _, there := range []bool{true, false} {
					began := clock.Now()
					w.DB.RunIP(b, fmt.Sprintf("addr %s %s/32 dev lo", map[bool]string{true: "add", false: "del"}[there], service4))
					w.Router.AwaitRoute(b, service4, there)
					took[there] = append(took[there], clock.Now().Sub(began))
				}
			}
			bgptest.ReportDurations(b, "announce", took[true])
			bgptest.ReportDurations(b, "withdraw", took[false])
		})
	}
}

// BenchmarkHostDeath measures the time from the loss of all packets from the host until the route
// disappears from the router's kernel. The link stays up.
func BenchmarkHostDeath(b *testing.B) {
	for kind := range routers {
		for what, withBFD := range map[string]bool{"BFD 50 ms x 3": true, "hold timer 3 s": false} {
			b.Run(kind+"/"+what, func(b *testing.B) {
				w, e := startBenchSpeaker(b, kind, withBFD)
				w.setAddressesPresent(b, true)
				var took []time.Duration
				for b.Loop() {
					await(b, func() error { return e.DoPeriodicWork(b.Context(), targetAtEpoch(1)) })
					if err := e.Set(b.Context(), targetAtEpoch(1)); err != nil {
						b.Fatal(err)
					}
					w.Router.AwaitRoute(b, service4, true)
					began := clock.Now()
					w.Router.DropIncoming(b, true)
					w.Router.AwaitRoute(b, service4, false)
					took = append(took, clock.Now().Sub(began))
					w.Router.DropIncoming(b, false)
				}

				bgptest.ReportDurations(b, "gone", took)
				w.setAddressesPresent(b, false)
			})
		}
	}
}

package frr_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
	"github.com/baton-db/baton/internal/platform/clock"
)

// routerFRR configures FRR as the router, with the same sessions as BIRD.
const routerFRR = `frr defaults traditional
router bgp 65000
 bgp router-id 10.79.1.1
 no bgp ebgp-requires-policy
 neighbor 10.79.1.2 remote-as 65001
 neighbor 10.79.1.2 timers 1 3
 neighbor 10.79.1.2 passive
 neighbor 10.79.1.2 password sesame
 address-family ipv6 unicast
  neighbor 10.79.1.2 activate
 exit-address-family
exit
`

// fastBFD is the configuration of bfdd.
const fastBFD = `bfd
 profile fast
  receive-interval 50
  transmit-interval 50
 exit
exit
`

// hostConfigWithShortTimers returns hostFRR with timers that are short enough for a benchmark.
func hostConfigWithShortTimers() string {
	return strings.ReplaceAll(hostFRR, "timers 1 60", "timers 1 3")
}

// startRouter starts FRR or BIRD as the router.
func startRouter(b *testing.B, kind string, r *bgptest.Topology) (frr bgptest.FRR) {
	if kind == "FRR" {
		return r.Router.StartFRR(b, routerFRR, "")
	}
	r.Router.StartBIRD(b, routerBIRD(60))
	return frr
}

// BenchmarkAnnounce measures the time from adding or removing the address on the host until the
// route appears in or disappears from the router's kernel.
func BenchmarkAnnounce(b *testing.B) {
	for _, router := range []string{"BIRD", "FRR", "FRR without zebra's pause"} {
		b.Run(router, func(b *testing.B) {
			w := testEnv{Topology: bgptest.New(b)}
			kind, _, noDelay := strings.Cut(router, " without")
			at := startRouter(b, kind, w.Topology)
			w.frr = w.DB.StartFRR(b, hostFRR, "")
			if noDelay {
				w.frr.RunCommands(b, "configure terminal", "zebra work-queue 0")
				at.RunCommands(b, "configure terminal", "zebra work-queue 0")
			}
			endpointtest.Eventually(b, 50*time.Millisecond, func() error { return w.endpoint().EnsureStandbyState(b.Context()) })
			var announce, withdraw []time.Duration
			for b.Loop() {
				for _, there := range []bool{true, false} {
					verb, into := "add", &announce
					if !there {
						verb, into = "del", &withdraw
					}
					began := clock.Now()
					w.DB.RunIP(b, fmt.Sprintf("addr %s %s/32 dev lo", verb, service4))
					w.Router.AwaitRoute(b, service4, there)
					*into = append(*into, clock.Now().Sub(began))
				}
			}

			bgptest.ReportDurations(b, "announce", announce)
			bgptest.ReportDurations(b, "withdraw", withdraw)
		})
	}
}

// BenchmarkHostDeath measures the time from the loss of all packets from the host until the route
// disappears from the router's kernel. The link stays up.
func BenchmarkHostDeath(b *testing.B) {
	for name, bfd := range map[string]string{"BFD 50 ms x 3": fastBFD, "hold timer 3 s": "",
		"BFD 50 ms x 3 with BIRD": fastBFD} {
		b.Run(name, func(b *testing.B) {
			w := testEnv{Topology: bgptest.New(b)}
			host, router := hostConfigWithShortTimers(), routerFRR
			if bfd != "" {
				host = strings.ReplaceAll(host, " neighbor 10.79.1.1 peer-group R\n",
					" neighbor 10.79.1.1 peer-group R\n neighbor 10.79.1.1 bfd profile fast\n")
				router = strings.ReplaceAll(router, " neighbor 10.79.1.2 timers",
					" neighbor 10.79.1.2 bfd profile fast\n neighbor 10.79.1.2 timers")
			}

			if strings.HasSuffix(name, "BIRD") {
				w.Router.StartBIRD(b, strings.Replace(routerBIRD(9), "ipv4 { import all; export where",
					"bfd on; ipv4 { import all; export where", 1)+
					`protocol bfd { interface "eth0" { min rx interval 50 ms; min tx interval 50 ms; multiplier 3; }; }`)
			} else {
				w.Router.StartFRR(b, router, bfd)
			}

			w.frr = w.DB.StartFRR(b, host, bfd)
			w.setAddressesPresent(b, true)
			e := w.endpoint()
			var took []time.Duration
			for b.Loop() {
				endpointtest.Eventually(b, 50*time.Millisecond, func() error { return e.DoPeriodicWork(b.Context(), targetDB1()) })
				if err := e.Set(b.Context(), targetDB1()); err != nil {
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
		})
	}
}

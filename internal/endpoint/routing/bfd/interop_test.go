package bfd_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
	"github.com/baton-db/baton/internal/platform/realtime"
)

func TestMain(m *testing.M) { os.Exit(bgptest.RunInNetNamespace(m)) }

var (
	router4 = netip.MustParseAddr(bgptest.RouterAddress)
	router6 = netip.MustParseAddr(bgptest.RouterAddress6)
)

// routers maps common router software to a function that starts it with an IPv4 and an IPv6
// session. That function returns a query for the router's view of a session.
var routers = map[string]func(t testing.TB, r *bgptest.Host) (sees func(netip.Addr) string){
	"FRR": func(t testing.TB, r *bgptest.Host) func(netip.Addr) string {
		frr := r.StartFRR(t, "router bgp 65000\n no bgp ebgp-requires-policy\nexit\n", `bfd
 peer 10.79.1.2 interface eth0
  receive-interval 50
  transmit-interval 50
 exit
 peer fd79:1::2 local-address fd79:1::1 interface eth0
  receive-interval 50
  transmit-interval 50
 exit
exit
`)
		return func(host netip.Addr) string {
			for block := range strings.SplitSeq(frr.RunCommands(t, "show bfd peers"), "\n\tpeer ") {
				if strings.HasPrefix(block, host.String()+" ") {
					return block
				}
			}
			return ""
		}
	},
	"BIRD": func(t testing.TB, r *bgptest.Host) func(netip.Addr) string {
		bird := r.StartBIRD(t, `router id 10.79.1.1;
protocol device { scan time 1; }
protocol bfd {
	interface "eth0" { min rx interval 50 ms; min tx interval 50 ms; multiplier 3; };
	neighbor 10.79.1.2;
	neighbor fd79:1::2;
}
`)
		return func(host netip.Addr) string {
			for line := range strings.Lines(bird.RunCommand(t, "show bfd sessions")) {
				if strings.HasPrefix(line, host.String()+" ") {
					return line
				}
			}
			return ""
		}
	},
}

// sessionRecorder records the reported state changes of the sessions.
type sessionRecorder struct {
	mu    sync.Mutex
	state map[netip.Addr]bfd.State
	lost  []string // one entry for each transition out of Up
}

func (w *sessionRecorder) changed(peer netip.Addr, c bfd.StateChange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state[peer] = c.To
	if c.From == bfd.Up {
		w.lost = append(w.lost, fmt.Sprintf("%s: %s", peer, c.Diagnostic))
	}
}

// checkAllUp returns an error unless all sessions are up (if up is true) or none is up (if up is
// false). It does not require Down, because a session that only receives keeps returning to Init.
func (w *sessionRecorder) checkAllUp(up bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, peer := range []netip.Addr{router4, router6} {
		if (w.state[peer] == bfd.Up) != up {
			return fmt.Errorf("the session with %s is %s", peer, w.state[peer])
		}
	}
	return nil
}

func (w *sessionRecorder) takeLost() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lost := w.lost
	w.lost = nil
	return lost
}

// startSessions runs the sessions until stop is called or the test ends.
func startSessions(t testing.TB) (w *sessionRecorder, stop func()) {
	w = &sessionRecorder{state: map[netip.Addr]bfd.State{router4: bfd.Down, router6: bfd.Down}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	fast := bfd.Settings{Interval: 50 * time.Millisecond, Multiplier: 3}
	go func() {
		ended <- bfd.Run(ctx, []bfd.Peer{{Address: router4, Settings: fast}, {Address: router6, Settings: fast}},
			slog.New(slog.DiscardHandler), w.changed)
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})

	t.Cleanup(stop)
	return w, stop
}

func await(t testing.TB, f func() error) {
	t.Helper()
	endpointtest.Eventually(t, 5*time.Millisecond, f)
}

// Sessions come up, go down when the link fails, recover and shut down.
func TestSession_InteroperatesWithFRRAndBIRD(t *testing.T) {
	type change func(t *testing.T, rig *bgptest.Topology)
	for name, tt := range map[string]struct{ breakLink, restoreLink change }{
		"FRR": {
			func(t *testing.T, rig *bgptest.Topology) { rig.DB.RunIP(t, "link set eth0 down") },
			nil, // recovery would take several seconds
		},
		"BIRD": {
			func(t *testing.T, rig *bgptest.Topology) { rig.Router.DropIncoming(t, true) }, // the router stops receiving and signals Down
			func(t *testing.T, rig *bgptest.Topology) { rig.Router.DropIncoming(t, false) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			rig := bgptest.NewInCurrentNamespace(t)
			sees := routers[name](t, rig.Router)
			w, stop := startSessions(t)
			await(t, func() error { return w.checkAllUp(true) })
			for _, host := range []string{bgptest.HostAddress, bgptest.HostAddress6} {
				await(t, func() error {
					if text := sees(netip.MustParseAddr(host)); !strings.Contains(strings.ToLower(text), "up") ||
						strings.Contains(strings.ToLower(text), "down") {
						return fmt.Errorf("unexpected state of session %s on the router: %s", host, text)
					}
					return nil
				})
			}

			tt.breakLink(t, rig)
			await(t, func() error { return w.checkAllUp(false) })
			if tt.restoreLink != nil {
				tt.restoreLink(t, rig)
				await(t, func() error { return w.checkAllUp(true) })
			}
			stop()
			await(t, func() error {
				if text := strings.ToLower(sees(netip.MustParseAddr(bgptest.HostAddress))); !strings.Contains(text, "down") {
					return fmt.Errorf("the router did not see our shutdown: %s", text)
				}
				return nil
			})
		})
	}
}

// BenchmarkSoak counts how often healthy sessions with FRR's bfdd go down while the machine is
// busy. Each iteration takes one second, so `-benchtime 600x` runs for ten minutes. The agent uses
// real-time priority where permitted, and here the router's bfdd does too.
func BenchmarkSoak(b *testing.B) {
	for _, priority := range []string{"normal", "real-time"} {
		b.Run(priority, func(b *testing.B) {
			rig := bgptest.NewInCurrentNamespace(b)
			if priority == "real-time" {
				if granted := realtime.Enable(); granted.Scheduling != nil {
					b.Skip(granted.Scheduling)
				}
			}

			routers["FRR"](b, rig.Router) // inherits the priority
			w, _ := startSessions(b)
			await(b, func() error { return w.checkAllUp(true) })
			for range 4 {
				bgptest.BurnCPU(b)
			}
			second := time.NewTicker(time.Second)
			defer second.Stop()
			w.takeLost()
			for b.Loop() {
				<-second.C
			}
			lost := w.takeLost()
			b.ReportMetric(float64(len(lost)), "lost-sessions")
			b.ReportMetric(0, "ns/op")
			for _, l := range lost {
				b.Log(l)
			}
		})
	}
}

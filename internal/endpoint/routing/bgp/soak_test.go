package bgp_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/routing/bfd"
	"github.com/baton-db/baton/internal/endpoint/routing/bgp"
	"github.com/baton-db/baton/internal/endpoint/routing/bgptest"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// BenchmarkSoak counts how often a healthy session with BFD at 50 ms x 3 goes down on a busy
// machine, and how often the router has no route. Each iteration takes one second, so `-benchtime
// 600x` runs for ten minutes. The speaker and the router use real-time priority, as the agent does.
func BenchmarkSoak(b *testing.B) {
	if granted := realtime.Enable(); granted.Scheduling != nil {
		b.Skip(granted.Scheduling)
	}
	for kind := range routers {
		b.Run(kind, func(b *testing.B) {
			w := testEnv{Topology: bgptest.NewInCurrentNamespace(b, 7)}
			w.DB.RunIP(b, "addr add 10.79.1.12/24 dev eth0")
			routers[kind](b, w.Router) // inherits the priority
			o := w.optionsForNeighbor("10.79.1.7", func(n *bgp.Neighbor) {
				n.LocalAddress, n.HoldTime, n.BFD = w.secondHostAddr(), 3*time.Second, bfd.Settings{Interval: 50 * time.Millisecond, Multiplier: 3}
			})
			o.RouterID = w.secondHostAddr()
			var log warningLog
			s := bgp.New(o, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))
			ctx, stop := context.WithCancel(context.Background())
			var running sync.WaitGroup
			running.Go(func() { s.Run(ctx) })
			b.Cleanup(func() { stop(); running.Wait() })
			w.setAddressesPresent(b, true)
			e := bgp.Open("bgp", s)
			await(b, func() error { return e.DoPeriodicWork(b.Context(), targetAtEpoch(1)) })
			if err := e.Set(b.Context(), targetAtEpoch(1)); err != nil {
				b.Fatal(err)
			}
			w.Router.AwaitRoute(b, service4, true)
			for range 4 {
				bgptest.BurnCPU(b)
			}
			log.takeText()
			pollTicker := time.NewTicker(50 * time.Millisecond)
			defer pollTicker.Stop()
			absent, unhealthy := 0, 0
			for b.Loop() {
				for range 20 {
					<-pollTicker.C
					if !w.Router.HasRoute(b, service4) {
						absent++
					}
				}
				if e.DoPeriodicWork(b.Context(), targetAtEpoch(1)) != nil {
					unhealthy++
				}
			}

			output := log.takeText()
			b.ReportMetric(float64(strings.Count(output, "BFD session with a router is down")), "lost-paths")
			b.ReportMetric(float64(absent), "polls-without-route")
			b.ReportMetric(float64(unhealthy), "seconds-not-well")
			b.ReportMetric(0, "ns/op")
			if output != "" {
				b.Log(output)
			}
			w.setAddressesPresent(b, false)
		})
	}
}

// warningLog collects log output and is safe for concurrent use.
type warningLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (w *warningLog) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *warningLog) takeText() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := w.text.String()
	w.text.Reset()
	return text
}

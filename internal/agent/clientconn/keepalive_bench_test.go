package clientconn

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
	labnet "github.com/baton-db/baton/test/lab/network"
)

// BenchmarkKeepaliveMonitor measures the primary's cost of detecting client keepalives: the CPU
// time of one poll including the kernel's part, the resulting share of a CPU, and the retained
// memory.
func BenchmarkKeepaliveMonitor(b *testing.B) {
	testsuite.RequireRoot(b)
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			l := labnet.Network{Prefix: fmt.Sprintf("bt-probes-%d-%d-%d-", os.Getpid(), n, b.N)}
			b.Cleanup(func() {
				if err := l.Remove(context.Background()); err != nil {
					b.Error(err)
				}
			})

			requireNoError(b, l.Build(b.Context()))
			for _, h := range []labnet.Host{{Name: "db1", Number: 11}, {Name: "near", Number: 21}} {
				requireNoError(b, l.AddHost(b.Context(), h))
			}
			connectMany(b, l, n)
			p := &KeepaliveMonitor{now: clock.Now, isPrimary: func() bool { return true }}
			seen := 0
			p.listConnTimers = func(ctx context.Context) ([]fence.ConnTimers, error) {
				all, err := fence.ListConnTimers(ctx, fence.TrafficScope{Ports: []uint16{probedPort}})
				seen = len(all)
				return all, err
			}

			before := heapInUse()
			requireNoError(b, l.RunOnHost("db1", func() error { // runs on its own thread
				begun := threadCPUTime()
				for b.Loop() {
					p.poll(b.Context())
				}
				perPoll := (threadCPUTime() - begun) / time.Duration(b.N)
				b.ReportMetric(float64(perPoll.Microseconds())/1000, "cpu-ms/poll")
				b.ReportMetric(100*perPoll.Seconds()/keepalivePollInterval.Seconds(), "%-of-a-core")
				return nil
			}))

			b.ReportMetric((float64(heapInUse())-float64(before))/1e6, "MB")
			if runtime.KeepAlive(p); seen != n {
				b.Fatalf("%d connections were seen, want %d", seen, n)
			}
		})
	}
}

const probedPort = 3306

// connectMany opens n connections from one host to the other and keeps them open. The listener does
// not accept them, because this process could not hold both ends of so many; the kernel still
// treats them as established.
func connectMany(b *testing.B, l labnet.Network, n int) {
	b.Helper()
	requireNoError(b, l.RunOnHost("db1", func() error {
		if err := os.WriteFile("/proc/sys/net/core/somaxconn", fmt.Appendln(nil, n+1), 0o600); err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		b.Cleanup(func() { _ = unix.Close(fd) })
		if err := unix.Bind(fd, &unix.SockaddrInet4{Port: probedPort}); err != nil {
			return err
		}
		return unix.Listen(fd, n+1)
	}))

	address := netip.AddrPortFrom(netip.MustParseAddr("10.77.0.11"), probedPort).String()
	requireNoError(b, l.RunOnHost("near", func() error {
		for range n {
			c, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			b.Cleanup(func() { c.Close() })
		}
		return nil
	}))
}

func requireNoError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func heapInUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

package tickle

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/fence/conntable"
	"github.com/baton-db/baton/internal/platform/clock"
)

// BenchmarkConnTableScan measures the primary's cost of tracking its connections: the CPU time per
// scan, including the kernel's part, and the memory.
func BenchmarkConnTableScan(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			l := newLab(b, fmt.Sprintf("l%d-%d", n, b.N))
			l.startEchoServerProcess("db1")
			conns := make([]net.Conn, n)
			must(b, l.RunOnHost("near", func() (err error) {
				for i := range conns {
					if conns[i], err = dial(b.Context(), serviceAddrs()[i%2], 0); err != nil {
						return err
					}
					if err = echo(conns[i]); err != nil {
						return err
					}
				}
				return nil
			}))

			before := heapAlloc()
			feed := conntable.NewPublisher(50_000)
			must(b, l.RunOnHost("db1", func() error {
				c, err := fence.NewConnectionLister(serviceAddrs())
				if err != nil {
					return err
				}
				defer c.Close()
				begun := threadCPUTime(b)
				for b.Loop() {
					err := feed.Update(clock.Now(), func(saw func(conntable.Connection)) error {
						return c.Each(context.Background(), fence.Established, func(s fence.Socket) { saw(conntable.Connection(s)) })
					})
					if err != nil {
						return err
					}
				}

				b.ReportMetric(float64(threadCPUTime(b)-begun)/float64(b.N)/float64(time.Millisecond), "cpu-ms/scan")
				return nil
			}))

			b.ReportMetric(float64(heapAlloc()-before)/1e6, "MB")
			if got := len(feed.State().Entries); got != n {
				b.Fatalf("%d connections, want %d", got, n)
			}
			for _, c := range conns {
				c.Close()
			}
		})
	}
}

// threadCPUTime returns the CPU time that this thread has used, in nanoseconds.
func threadCPUTime(b *testing.B) int64 {
	var ts unix.Timespec
	must(b, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts))
	return ts.Nano()
}

func heapAlloc() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

package store_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// BenchmarkManyClusters measures the swap latency of one cluster in an etcd that many clusters
// share. The other clusters are simulated: they make the calls of idle agents at the same rate.
// Real agents have their own connections. In the large runs the simulated agents share connections,
// so that they and the store fit on one small machine.
func BenchmarkManyClusters(b *testing.B) {
	for _, size := range []struct {
		clusters, clients int
		beat              time.Duration
	}{{10, 30, time.Second}, {200, 600, time.Second}, {1000, 30, time.Second}, {2000, 30, 5 * time.Second}} {
		b.Run(fmt.Sprint(size.clusters), func(b *testing.B) {
			all := startEtcdCluster(b)
			idleTimeout := time.Second
			if size.clients < 3*size.clusters {
				idleTimeout = time.Hour // each progress notification would go to all watches of a connection
			}
			backend := func(i int) *store.Etcd {
				return dial(b, all[0], idleTimeout, all[i%3].Client, all[(i+1)%3].Client, all[(i+2)%3].Client)
			}

			ctx, stop := context.WithCancel(b.Context())
			var others backgroundLoad
			defer others.Wait()
			defer stop()
			var backends []*store.Etcd
			for i := range 3 * size.clusters {
				if i < size.clients {
					backends = append(backends, backend(i))
					clock.Sleep(ctx, 15*time.Millisecond) // leave time for the TLS handshakes
				}
				others.addNode(ctx, backends[i%size.clients], fmt.Sprint("c", i/3), cluster.NodeName(fmt.Sprint("db", i%3)), size.beat)
				clock.Sleep(ctx, time.Millisecond)
			}
			clock.Sleep(ctx, 20*time.Second) // until all clients have connected to every member
			others.calls.Store(0)
			used := cpuTime(all)

			s := store.New(backend(0), "shop", store.Options{})
			var rev cluster.Revision
			var took []float64
			for b.Loop() {
				began := time.Now()
				rev = must(s.SwapRecord(ctx, rev, nil, newRecord(1)))
				took = append(took, time.Since(began).Seconds()*1000)
				clock.Sleep(ctx, 50*time.Millisecond)
			}

			slices.Sort(took)
			b.ReportMetric(took[len(took)/2], "ms-median")
			b.ReportMetric(took[len(took)-1], "ms-max")
			b.ReportMetric(float64(others.calls.Load())/b.Elapsed().Seconds(), "calls/s")
			b.ReportMetric((cpuTime(all)-used).Seconds()/b.Elapsed().Seconds(), "store-cores")
			b.ReportMetric(float64(others.failed.Load()), "failed")
		})
	}
}

// cpuTime returns the total CPU time that the members have used.
func cpuTime(all []*etcdServer) (used time.Duration) {
	for _, s := range all {
		stat := must(must(procfs.NewProc(s.process.Process.Pid)).Stat())
		used += time.Duration(stat.CPUTime() * float64(time.Second))
	}
	return used
}

type backgroundLoad struct {
	sync.WaitGroup
	calls, failed atomic.Int64
}

// addNode starts the load of one simulated idle agent.
func (c *backgroundLoad) addNode(ctx context.Context, backend *store.Etcd, name string, n cluster.NodeName, beat time.Duration) {
	s := store.New(backend, name, store.Options{})
	c.Go(func() {
		for range s.Watch(ctx, 0) {
		}
	})

	fact := cluster.Fact{Schema: 1, Node: n, Progress: strings.Repeat("x", 1000)}
	c.callPeriodically(ctx, beat, func() (any, error) { return s.ReadLease(ctx) })
	c.callPeriodically(ctx, 15*time.Second, func() (any, error) { return backend.Status(ctx) })
	c.callPeriodically(ctx, time.Minute, func() (any, error) { return s.History(ctx) })
	c.callPeriodically(ctx, time.Minute, func() (any, error) { return s.PutNodeFact(ctx, fact) })
	c.callPeriodically(ctx, time.Minute, func() (any, error) { return s.PutProbeResults(ctx, cluster.View{Schema: 1, Observer: n}) })
}

func (c *backgroundLoad) callPeriodically(ctx context.Context, pause time.Duration, call func() (any, error)) {
	c.Go(func() {
		for wait := rand.N(pause); clock.Sleep(ctx, wait); wait = pause {
			c.calls.Add(1)
			if _, err := call(); err != nil {
				c.failed.Add(1)
			}
		}
	})
}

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

// BenchmarkManyClusters measures how long one cluster's swaps take in an etcd that others share. Those
// are no agents: they make the calls of idle ones at their pace. Agents have connections of their own;
// in the large runs they share some, so that they and the store fit on one small machine.
func BenchmarkManyClusters(b *testing.B) {
	for _, size := range []struct {
		clusters, clients int
		beat              time.Duration
	}{{10, 30, time.Second}, {200, 600, time.Second}, {1000, 30, time.Second}, {2000, 30, 5 * time.Second}} {
		b.Run(fmt.Sprint(size.clusters), func(b *testing.B) {
			all := servers(b)
			silence := time.Second
			if size.clients < 3*size.clusters {
				silence = time.Hour // each sign of life would go to all watches of a connection
			}
			way := func(i int) *store.Etcd {
				return dial(b, all[0], silence, all[i%3].Client, all[(i+1)%3].Client, all[(i+2)%3].Client)
			}

			ctx, stop := context.WithCancel(b.Context())
			var others crowd
			defer others.Wait()
			defer stop()
			var ways []*store.Etcd
			for i := range 3 * size.clusters {
				if i < size.clients {
					ways = append(ways, way(i))
					clock.Waited(ctx, 15*time.Millisecond) // for its handshakes
				}
				others.join(ctx, ways[i%size.clients], fmt.Sprint("c", i/3), cluster.NodeName(fmt.Sprint("db", i%3)), size.beat)
				clock.Waited(ctx, time.Millisecond)
			}
			clock.Waited(ctx, 20*time.Second) // until all have met every member
			others.calls.Store(0)
			used := processorTime(all)

			s := store.New(way(0), "shop", store.Options{})
			var rev cluster.Revision
			var took []float64
			for b.Loop() {
				began := time.Now()
				rev = must(s.SwapRecord(ctx, rev, nil, record(1)))
				took = append(took, time.Since(began).Seconds()*1000)
				clock.Waited(ctx, 50*time.Millisecond)
			}

			slices.Sort(took)
			b.ReportMetric(took[len(took)/2], "ms-median")
			b.ReportMetric(took[len(took)-1], "ms-max")
			b.ReportMetric(float64(others.calls.Load())/b.Elapsed().Seconds(), "calls/s")
			b.ReportMetric((processorTime(all)-used).Seconds()/b.Elapsed().Seconds(), "store-cores")
			b.ReportMetric(float64(others.failed.Load()), "failed")
		})
	}
}

// processorTime is what those members have used so far.
func processorTime(all []*server) (used time.Duration) {
	for _, s := range all {
		stat := must(must(procfs.NewProc(s.process.Process.Pid)).Stat())
		used += time.Duration(stat.CPUTime() * float64(time.Second))
	}
	return used
}

type crowd struct {
	sync.WaitGroup
	calls, failed atomic.Int64
}

// join adds one node.
func (c *crowd) join(ctx context.Context, way *store.Etcd, name string, n cluster.NodeName, beat time.Duration) {
	s := store.New(way, name, store.Options{})
	c.Go(func() {
		for range s.Watch(ctx, 0) {
		}
	})

	fact := cluster.Fact{Schema: 1, Node: n, Progress: strings.Repeat("x", 1000)}
	c.every(ctx, beat, func() (any, error) { return s.ReadLease(ctx) })
	c.every(ctx, 15*time.Second, func() (any, error) { return way.Status(ctx) })
	c.every(ctx, time.Minute, func() (any, error) { return s.History(ctx) })
	c.every(ctx, time.Minute, func() (any, error) { return s.PutFact(ctx, fact) })
	c.every(ctx, time.Minute, func() (any, error) { return s.PutView(ctx, cluster.View{Schema: 1, Observer: n}) })
}

func (c *crowd) every(ctx context.Context, pause time.Duration, call func() (any, error)) {
	c.Go(func() {
		for wait := rand.N(pause); clock.Waited(ctx, wait); wait = pause {
			c.calls.Add(1)
			if _, err := call(); err != nil {
				c.failed.Add(1)
			}
		}
	})
}

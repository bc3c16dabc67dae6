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

	"github.com/baton-db/baton/internal/clock"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/store"
)

// BenchmarkManyClusters measures how long one cluster's swaps take in an etcd that others share. Those
// are no agents: they make the calls of idle ones at their pace, over thirty connections.
func BenchmarkManyClusters(b *testing.B) {
	for _, clusters := range []int{10, 1000, 2000} {
		b.Run(fmt.Sprint(clusters), func(b *testing.B) {
			all := servers(b)
			var ways []*store.Etcd
			for i := range 30 {
				ways = append(ways, dial(b, all[0], patience, all[i%3].Client, all[(i+1)%3].Client, all[(i+2)%3].Client))
			}

			ctx, stop := context.WithCancel(b.Context())
			var others crowd
			defer others.Wait()
			defer stop()
			for i := range 3 * clusters {
				others.join(ctx, ways[i%len(ways)], fmt.Sprint("c", i/3), cluster.NodeName(fmt.Sprint("db", i%3)))
			}
			clock.Waited(ctx, 10*time.Second) // until all watch
			others.calls.Store(0)

			s := store.New(ways[0], "shop", store.Options{})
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
			b.ReportMetric(float64(others.failed.Load()), "failed")
		})
	}
}

type crowd struct {
	sync.WaitGroup
	calls, failed atomic.Int64
}

// join adds one node.
func (c *crowd) join(ctx context.Context, way *store.Etcd, name string, n cluster.NodeName) {
	s := store.New(way, name, store.Options{})
	c.Go(func() {
		for range s.Watch(ctx, 0) {
		}
	})

	fact := cluster.Fact{Schema: 1, Node: n, Progress: strings.Repeat("x", 1000)}
	c.every(ctx, time.Second, func() (any, error) { return s.ReadLease(ctx) })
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

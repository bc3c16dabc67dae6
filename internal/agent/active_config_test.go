package agent

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/baton-db/baton/internal/agent/nodewatch"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// singleUseProber counts how often a watcher has closed it. A closed prober cannot reach its server.
type singleUseProber struct {
	nodewatch.Prober
	onStart func()
	closed  atomic.Int32
}

func (p *singleUseProber) ProbeKinds() []detect.ProbeKind { p.onStart(); return nil }
func (p *singleUseProber) Close()                         { p.closed.Add(1) }

func (*singleUseProber) ProbeNewConnection(context.Context) cluster.LoginResult {
	return cluster.LoginResult{}
}

// TestWatchNodes_RunsEachWatcherOnceAfterEarlyReload reloads before the watchers start, as an agent does that joins a cluster.
func TestWatchNodes_RunsEachWatcherOnceAfterEarlyReload(t *testing.T) {
	w := newWiredAgent(t)
	newWatchers := func(p nodewatch.Prober) []*nodewatch.Watcher {
		all, err := nodewatch.NewWatchers(nodewatch.Options{Config: w.config, Servers: otherServerAddrs(w.config), Log: slog.New(slog.DiscardHandler),
			DatabaseTarget: w.probeTarget, Clock: w.clock, ClusterRecord: w.clusterRecord, UpdateNode: func(func(*node.Node)) {},
			NodeFact:  func(cluster.NodeName) cluster.Fact { return cluster.Fact{} },
			NewProber: func(probe.Target) (nodewatch.Prober, error) { return p, nil }})
		w.must(err)
		return all[:1]
	}
	w.start()
	for range 100 {
		ctx, cancel := context.WithCancel(t.Context())
		before, after := &singleUseProber{onStart: func() {}}, &singleUseProber{onStart: cancel}
		r := configReloader{watchers: newWatchers(before), watcherUpdates: make(chan []*nodewatch.Watcher, 1)}
		r.watcherUpdates <- newWatchers(after)
		r.watchNodes(ctx)
		if before.closed.Load() != 1 || after.closed.Load() != 1 {
			t.Fatalf("the probers from before and after the reload were closed %d and %d times, want once each", before.closed.Load(), after.closed.Load())
		}
	}
}

package agent

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// seriesPath is the agent-to-agent request path that returns a node's metric samples of the last
// hour.
const seriesPath = "series"

const seriesRestoreTimeout = time.Minute

// countConnections periodically counts the client connections of this host. It asks the kernel,
// which causes no load on the server and also works while the server refuses connections.
func (a *Agent) countConnections(ctx context.Context) {
	clock.RunEvery(ctx, api.SampleInterval, func() {
		call, cancel := context.WithTimeout(ctx, api.SampleInterval)
		defer cancel()
		var count *int
		if n, err := fence.CountClientConns(call, fencedTrafficScope(a.activeConfig().config)); err == nil {
			count = &n
		} else {
			a.Log.Debug("failed to count the client connections", "err", err)
		}
		a.postEvent(func(l *mainLoop) { l.Connections = count })
	})
}

func (a *Agent) localMetricSeries(context.Context) api.Series { return a.liveState.LoadSeries() }

// restoreMetricSeries fetches from the other nodes the metric samples that were taken before this
// agent started. It gives up after seriesRestoreTimeout, because agents of earlier versions keep no
// samples.
func (a *Agent) restoreMetricSeries(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, seriesRestoreTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(a.Config.Nodes), func(n config.Node) bool { return n.Name == a.Config.Node })
	clock.RunEvery(ctx, api.SampleInterval/5, func() {
		if _, hasSnapshot := a.liveState.Snapshot(); !hasSnapshot {
			return
		}
		for _, s := range queryAllAgents(ctx, a, others, seriesPath, a.localMetricSeries, func(cluster.NodeName, error) api.Series { return api.Series{} }) {
			if len(s.Samples) > 0 {
				a.liveState.PrependSeries(s)
				cancel()
			}
		}
	})
}

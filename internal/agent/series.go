package agent

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
)

// seriesPath is the agent-to-agent request path that returns a node's metric samples of the last
// hour.
const seriesPath = "series"

const seriesRestoreTimeout = time.Minute

// countConnections periodically counts the client connections of this host. It asks the kernel,
// which causes no load on the server and also works while the server refuses connections.
func countConnections(ctx context.Context, env *environment) {
	clock.RunEvery(ctx, api.SampleInterval, func() {
		call, cancel := context.WithTimeout(ctx, api.SampleInterval)
		defer cancel()
		var count *int
		if n, err := env.platform.CountClientConns(call, fencedTrafficScope(env.activeConfig().Config)); err == nil {
			count = &n
		} else {
			env.Log.Debug("failed to count the client connections", "err", err)
		}
		env.updateDisplay(func(d *node.Display) { d.Connections = count })
	})
}

func localMetricSeries(live *server.LiveState) func(context.Context) api.Series {
	return func(context.Context) api.Series { return live.LoadSeries() }
}

// restoreMetricSeries fetches from the other nodes the metric samples that were taken before this
// agent started. It gives up after seriesRestoreTimeout, because agents of earlier versions keep no
// samples.
func restoreMetricSeries(ctx context.Context, env *environment, live *server.LiveState) {
	ctx, cancel := context.WithTimeout(ctx, seriesRestoreTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(env.Config.Nodes), func(n config.Node) bool { return n.Name == env.Config.Node })
	clock.RunEvery(ctx, api.SampleInterval/5, func() {
		if _, hasSnapshot := live.Snapshot(); !hasSnapshot {
			return
		}
		for _, s := range queryAllAgents(ctx, env, others, seriesPath, localMetricSeries(live), func(cluster.NodeName, error) api.Series { return api.Series{} }) {
			if len(s.Samples) > 0 {
				live.PrependSeries(s)
				cancel()
			}
		}
	})
}

package agent

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// minHostCacheFlushInterval is the shortest time between two flushes of the server's host cache.
// Flushes are limited because they also unblock hosts outside the cluster.
const minHostCacheFlushInterval = 5 * time.Second

// flushHostCacheForBlockedNodes flushes the server's host cache when another node reports that this
// server blocks its connections. It runs until ctx is cancelled. Each report causes at most one
// flush. Otherwise the last report of a dead node would cause endless flushes, which would make
// max_connect_errors ineffective.
func (h *databaseHost) flushHostCacheForBlockedNodes(ctx context.Context, a *Agent) {
	type version struct {
		agent string
		seq   uint64
	}
	self, handled := a.Config.Node, map[cluster.NodeName]version{}
	for next := range clock.Wakeups(ctx, nil) {
		next.Reset(clock.TimeUntilNextTick(channelPollInterval))
		record, facts := h.executor.ClusterState()
		if record.Paused != nil || record.MaintenanceOf(self) != nil {
			continue
		}
		var blocked []cluster.NodeName
		for n, f := range facts {
			if v := (version{f.Agent, f.Seq}); slices.Contains(f.BlockedBy, self) && handled[n] != v {
				handled[n], blocked = v, append(blocked, n)
			}
		}
		if len(blocked) == 0 {
			continue
		}

		call, cancel := context.WithTimeout(ctx, channelCallTimeout)
		err := h.database.FlushHostCache(call)
		cancel()
		if err != nil {
			a.Log.Error("the server blocks other nodes, and its host cache could not be flushed", "nodes", blocked, "err", err)
		} else {
			a.Log.Warn("the server blocked other nodes: host cache flushed", "nodes", blocked)
		}
		next.Reset(minHostCacheFlushInterval)
	}
}

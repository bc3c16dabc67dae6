package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// blockerPollInterval is how often the server of the next primary is checked for blocking sessions.
const blockerPollInterval = 200 * time.Millisecond

// blockingSessionKiller kills the sessions that prevent this host's server from accepting writes
// while the cluster waits for that server. Examples are a backup that holds a lock, a reporting
// query, or a client that hangs in a transaction. Such sessions are acceptable on a replica, but
// must not leave the cluster without a primary.
type blockingSessionKiller struct {
	isClusterWaiting  func() bool
	killAfter         func() time.Duration // delay before blocking sessions are killed; 0 disables killing
	findBlockers      func(ctx context.Context, all bool) (db.BlockingSessions, error)
	killSession       func(ctx context.Context, thread uint64) error
	recordEvent       func(timeline.Step, timeline.Outcome, string)
	log               *slog.Logger
	blockedSince      cluster.Instant // when sessions began to block the server; 0 if none blocks it
	hasKilledSessions bool            // sessions were killed, but the server is still blocked
}

func newBlockingSessionKiller(h *databaseHost, a *Agent) *blockingSessionKiller {
	return &blockingSessionKiller{
		isClusterWaiting: func() bool {
			r, peers := h.executor.ClusterState()
			return isClusterWaitingForNode(a.Config.Node, r, peers[a.Config.Node])
		},
		killAfter:    func() time.Duration { return a.activeConfig().config.Timing.Obstacle },
		findBlockers: h.database.ListBlockingSessions, killSession: h.database.KillSession, recordEvent: a.recorder.RecordInstantStep, log: a.Log,
	}
}

// isClusterWaitingForNode reports whether the cluster has no writable primary and is waiting for
// this server. That happens in three cases:
//   - This server is the new primary and has not committed its first transaction yet.
//   - This server must apply transactions that the new primary needs.
//   - This node has not voted in the election yet.
func isClusterWaitingForNode(self cluster.NodeName, r cluster.Record, own cluster.Fact) bool {
	switch r.Phase {
	case cluster.PhasePromoting:
		return r.Primary == self && own.MarkerAckedEpoch != r.Epoch || isPromotionWaitingForApplier(self, r, own.Server)
	case cluster.PhaseElecting:
		return own.Promise == nil || own.Promise.Epoch != r.Epoch
	}
	return false
}

func (c *blockingSessionKiller) run(ctx context.Context) {
	clock.RunEvery(ctx, blockerPollInterval, func() {
		if limit := c.killAfter(); limit > 0 && c.isClusterWaiting() {
			c.poll(ctx, clock.Now(), limit)
		} else {
			c.blockedSince, c.hasKilledSessions = 0, false
		}
	})
}

// poll checks once for blocking sessions, and kills them if the server has been blocked for at
// least limit.
func (c *blockingSessionKiller) poll(ctx context.Context, now cluster.Instant, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found, err := c.findBlockers(ctx, c.hasKilledSessions)
	switch {
	case err != nil:
		c.log.Debug("failed to look for blocking sessions", "err", err)
		return
	case found.WaitingFor == "":
		c.blockedSince, c.hasKilledSessions = 0, false
		return
	case c.blockedSince == 0:
		c.blockedSince = now
	}

	if now.Sub(c.blockedSince) < limit {
		return
	}
	for _, client := range found.Clients {
		if err := c.killSession(ctx, client.Thread); err != nil {
			c.log.Warn("failed to kill a session that blocks this server's promotion", "session", client.String(), "err", err)
			continue
		}
		c.log.Warn("killed a session that blocked this server's promotion", "session", client.String(),
			"waited", found.WaitingFor, "limit", limit)
		c.recordEvent(timeline.StepKillBlockingSession, timeline.OutcomeOK, "ended "+client.String()+": "+found.WaitingFor)
	}

	c.hasKilledSessions = true
}

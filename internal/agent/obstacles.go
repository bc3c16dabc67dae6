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

// lookForObstacles is how often the server of a next primary is asked who is in its way.
const lookForObstacles = 200 * time.Millisecond

// clearing ends the sessions that keep this host's server from taking writes although
// the cluster waits for it: a backup's lock, a report, a client that has hung in the
// middle of a transaction. On a replica they are welcome, and no cluster is to be without
// a writer for them.
type clearing struct {
	needed  func() bool
	limit   func() time.Duration // 0: nobody's session is ended
	look    func(ctx context.Context, all bool) (db.Obstacles, error)
	end     func(ctx context.Context, thread uint64) error
	note    func(timeline.Step, timeline.Outcome, string)
	log     *slog.Logger
	since   cluster.Instant // of the first look of a row that found an obstacle; 0: the last found none
	cleared bool            // sessions were ended, and something is in the way still
}

func newClearing(h *hostParts, a *Agent) *clearing {
	return &clearing{
		needed: func() bool {
			r, peers := h.executor.ClusterState()
			return awaitedHere(a.Config.Node, r, peers[a.Config.Node])
		},
		limit: func() time.Duration { return a.inForce().config.Timing.Obstacle },
		look:  h.database.Obstacles, end: h.database.End, note: a.recorder.Note, log: a.Log,
	}
}

// awaitedHere reports that the cluster has no writer, and that its next step is this
// server's: to begin its term, to apply what the candidate fetches from it, or to promise.
func awaitedHere(self cluster.NodeName, r cluster.Record, own cluster.Fact) bool {
	switch r.Phase {
	case cluster.PhasePromoting:
		return r.Primary == self && own.MarkerAckedEpoch != r.Epoch || isApplierAwaited(self, r, own.Server)
	case cluster.PhaseElecting:
		return own.Promise == nil || own.Promise.Epoch != r.Epoch
	}
	return false
}

func (c *clearing) run(ctx context.Context) {
	clock.Every(ctx, lookForObstacles, func() {
		if limit := c.limit(); limit > 0 && c.needed() {
			c.step(ctx, clock.Now(), limit)
		} else {
			c.since, c.cleared = 0, false
		}
	})
}

// step looks once, and ends whoever has been in the way for the limit.
func (c *clearing) step(ctx context.Context, now cluster.Instant, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found, err := c.look(ctx, c.cleared)
	switch {
	case err != nil:
		c.log.Debug("look for what is in the server's way", "err", err)
		return
	case found.Waits == "":
		c.since, c.cleared = 0, false
		return
	case c.since == 0:
		c.since = now
	}

	if now.Sub(c.since) < limit {
		return
	}
	for _, client := range found.Clients {
		if err := c.end(ctx, client.Thread); err != nil {
			c.log.Warn("end a session that keeps this server from becoming the primary", "session", client.String(), "err", err)
			continue
		}
		c.log.Warn("a session was ended: it kept this server from becoming the primary", "session", client.String(),
			"waited", found.Waits, "limit", limit)
		c.note(timeline.StepObstacle, timeline.OK, "ended "+client.String()+": "+found.Waits)
	}

	c.cleared = true
}

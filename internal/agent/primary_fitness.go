package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/clock"
)

// fitnessCheckInterval is how often the local server is checked for settings that would make
// clients miss data or features if it became the primary. Most of these settings change only with a
// restart, which triggers an immediate check.
const fitnessCheckInterval = 10 * time.Second

// watchSuitabilityAsPrimary periodically checks whether the server is fit to be the primary, until ctx is
// cancelled. A failed check keeps the previous result.
func (h *databaseHost) watchSuitabilityAsPrimary(ctx context.Context, a *Agent) {
	c := a.Config
	var reported, start string
	var checkedAt cluster.Instant
	for next := range clock.Wakeups(ctx, nil) {
		next.Reset(clock.TimeUntilNextTick(time.Second))
		_, peers := h.executor.ClusterState()
		now, server := clock.Now(), peers[c.Node].Server
		if server.State != cluster.ServerUp || server.Incarnation == start && now.Sub(checkedAt) < fitnessCheckInterval {
			continue
		}
		start, checkedAt = server.Incarnation, now
		call, cancel := context.WithTimeout(ctx, a.activeConfig().settings.HangTimeout)
		unfit, filters, err := preflight.CheckSuitableAsPrimary(call, c, db.Account{User: c.ServerConfigOf(c.Node).User,
			Password: a.activeConfig().passwords.Agent.Reveal()})
		cancel()
		if err != nil {
			a.Log.Debug("failed to check whether the server is healthy enough to be the primary", "err", err)
		} else if unfit != reported {
			reported = unfit
			a.postEvent(func(l *loop) { l.UnfitReason, l.Filters = unfit, filters })
		}
	}
}

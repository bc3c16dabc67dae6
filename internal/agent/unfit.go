package agent

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/clock"
)

// fitnessEvery is how often the settings of this host's server are looked at by which
// clients would miss something, were it primary. Most change with a restart alone, after
// which they are looked at soon.
const fitnessEvery = 10 * time.Second

// watchFitness looks at them until ctx ends. What cannot be asked stays as it was.
func (h *hostParts) watchFitness(ctx context.Context, a *Agent) {
	c := a.Config
	var said, start string
	var asked cluster.Instant
	for next := range clock.Rounds(ctx, nil) {
		next.Reset(clock.UntilTick(time.Second))
		_, peers := h.executor.ClusterState()
		now, server := clock.Now(), peers[c.Node].Server
		if server.State != cluster.ServerUp || server.Incarnation == start && now.Sub(asked) < fitnessEvery {
			continue
		}
		start, asked = server.Incarnation, now
		call, cancel := context.WithTimeout(ctx, a.inForce().settings.HangTimeout)
		unfit, filters, err := preflight.Unfit(call, c, db.Account{User: c.ServerOf(c.Node).User,
			Password: a.inForce().passwords.Agent.Reveal()})
		cancel()
		if err != nil {
			a.Log.Debug("look at what the server leaves out", "err", err)
		} else if unfit != said {
			said = unfit
			a.post(func(l *loop) { l.UnfitReason, l.Filters = unfit, filters })
		}
	}
}

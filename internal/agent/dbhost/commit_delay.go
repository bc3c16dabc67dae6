package dbhost

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// commitDelay slows down writers before a switchover by raising the server's group commit delay.
type commitDelay struct {
	server db.TemporarySettings
	log    *slog.Logger

	isAllowed atomic.Bool
	wake      chan struct{}

	mu           clock.Mutex
	currentDelay time.Duration
}

func newCommitDelay(server db.TemporarySettings, log *slog.Logger) *commitDelay {
	return &commitDelay{server: server, log: log, wake: make(chan struct{}, 1)}
}

// OnTick allows or forbids the commit delay, according to the node's state.
func (c *commitDelay) OnTick(_ context.Context, n *node.Node, tick node.TickResult) {
	c.setAllowed(n.MayDelayCommits(tick.World.StoreUnavailable))
}

// setAllowed sets whether a switchover may delay commits now. It does not block.
func (c *commitDelay) setAllowed(allowed bool) {
	if c.isAllowed.Swap(allowed) && !allowed {
		clock.Wake(c.wake)
	}
}

// run restores the operator's group commit settings whenever the commit delay is no longer allowed,
// and again when ctx is cancelled.
func (c *commitDelay) run(ctx context.Context) {
	for range clock.Wakeups(ctx, c.wake) {
		if c.isAllowed.Load() {
			continue
		}
		if err := c.Set(ctx, 0); err != nil {
			c.log.Warn("failed to restore the group commit settings, will retry", "err", err)
		}
	}
	c.isAllowed.Store(false)
	if err := c.Set(ctx, 0); err != nil {
		c.log.Error("commits stay delayed until the agent or the server is started again", "err", err)
	}
}

// Current returns the commit delay that Baton has set, or 0 if there is none.
func (c *commitDelay) Current() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.currentDelay
}

// Set delays every commit by d; 0 restores the operator's settings.
func (c *commitDelay) Set(ctx context.Context, d time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isAllowed.Load() {
		d = 0
	}
	if d == c.currentDelay {
		return nil
	}
	if d == 0 {
		c.currentDelay = 0 // after a failure, Host.restoreSettings completes the change
	}
	if err := c.server.SetCommitDelay(ctx, d); err != nil {
		return err
	}
	c.currentDelay = d
	c.log.Info("group commit settings changed", "wait", d, "restored", d == 0)
	return nil
}

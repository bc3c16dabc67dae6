package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	commitDelayFile = "commit-delay.json"
	// commitDelayTimeout bounds one change of the delay, and is the time between attempts to restore it.
	commitDelayTimeout = 2 * time.Second
)

// commitDelay throttles writers before a switchover, using the server's group commit delay. It
// saves the operator's values before it changes them, so that the next agent can restore them.
type commitDelay struct {
	server db.GroupCommitter
	path   string
	log    *slog.Logger

	allowed atomic.Bool
	wake    chan struct{}

	mu      sync.Mutex
	saved   *savedGroupCommit // nil if nothing has to be restored
	current time.Duration
}

type savedGroupCommit struct {
	Original db.GroupCommit `json:"original"`
	// Waits are the values that Baton has set. Any other value comes from the operator or a
	// restart, and is kept.
	Waits []time.Duration `json:"waits"`
}

// original returns the operator's settings, given the current ones.
func (s *savedGroupCommit) original(now db.GroupCommit) db.GroupCommit {
	if slices.Contains(s.Waits, now.Wait) {
		now.Wait = s.Original.Wait
	}
	if now.Count == db.MaxGroupCommitCount {
		now.Count = s.Original.Count
	}
	return now
}

func openCommitDelay(server db.GroupCommitter, stateDir string, log *slog.Logger) *commitDelay {
	c := &commitDelay{server: server, path: filepath.Join(stateDir, commitDelayFile), log: log, wake: make(chan struct{}, 1)}
	var saved savedGroupCommit
	if err := atomicfile.ReadJSON(c.path, &saved); err == nil {
		c.saved = &saved
	} else if !errors.Is(err, fs.ErrNotExist) {
		log.Error("cannot read the saved group commit settings: check them on the server", "err", err)
	}
	return c
}

// OnTick allows or forbids the delay, according to the node's state.
func (c *commitDelay) OnTick(_ context.Context, n *node.Node, tick node.TickResult) {
	c.allow(n.MaySlowWriters(tick.World.StoreUnavailable))
}

// allow sets whether a switchover may delay commits now. It does not block.
func (c *commitDelay) allow(allowed bool) {
	if c.allowed.Swap(allowed) && !allowed {
		signal(c.wake)
	}
}

// run restores the operator's settings whenever no delay is allowed, and when ctx ends.
func (c *commitDelay) run(ctx context.Context) {
	for next := range clock.Wakeups(ctx, c.wake) {
		if c.allowed.Load() {
			continue
		}
		if err := c.Set(ctx, 0); err != nil {
			c.log.Warn("failed to restore the group commit settings", "err", err)
			next.Reset(commitDelayTimeout)
		}
	}
	c.allowed.Store(false)
	if err := c.Set(ctx, 0); err != nil {
		c.log.Error("commits stay delayed until the agent or the server is started again", "err", err)
	}
}

// Current implements executor.CommitDelay.
func (c *commitDelay) Current() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// Set implements executor.CommitDelay. It outlives ctx, because a cancelled statement could take
// effect after the one that restores the settings.
func (c *commitDelay) Set(ctx context.Context, d time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.allowed.Load() {
		d = 0
	}
	if d == 0 && c.saved == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitDelayTimeout)
	defer cancel()
	now, err := c.server.GroupCommit(ctx)
	if err != nil {
		return fmt.Errorf("change the commit delay: %w", err)
	}
	saved := savedGroupCommit{Original: now}
	if c.saved != nil {
		saved = savedGroupCommit{Original: c.saved.original(now), Waits: c.saved.Waits}
	}

	want := saved.Original
	if d > 0 {
		want = db.GroupCommit{Wait: d.Truncate(time.Microsecond), Count: db.MaxGroupCommitCount}
		saved.Waits = append(slices.Clone(saved.Waits), want.Wait)
		if err := atomicfile.WriteJSON(c.path, saved); err != nil {
			return fmt.Errorf("save the group commit settings: %w", err)
		}
		c.saved = &saved
	}
	if err := c.server.SetGroupCommit(ctx, want); err != nil {
		return fmt.Errorf("change the commit delay: %w", err)
	}
	c.current = d
	c.log.Info("group commit settings changed", "wait", want.Wait, "count", want.Count, "restored", d == 0)
	if d == 0 {
		if err := os.Remove(c.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete the saved group commit settings: %w", err)
		}
		c.saved = nil
	}
	return nil
}

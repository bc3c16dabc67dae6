package reclone

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const (
	minRetryDelay, maxRetryDelay = 5 * time.Second, 10 * time.Minute
	retryDelayExpiry             = time.Hour // an older failure delays no attempt
	retryDelayFile               = "reclone-backoff.json"
)

// retryDelay spaces automatic reclones. The cluster repeats one whose donor has failed, and the load
// of the copy may have caused that failure.
type retryDelay struct {
	Delay    time.Duration `json:"delay"`
	FailedAt time.Time     `json:"failed_at"`
	Cause    string        `json:"cause"`
}

// loadRetryDelay sets c.retry for the next attempt. A restarted agent reads it from the disk.
func (c *Cloner) loadRetryDelay() {
	if c.retry.Delay == 0 {
		if err := atomicfile.ReadJSON(filepath.Join(c.StateDir, retryDelayFile), &c.retry); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.Log.Warn("failed to read the delay of the next automatic reclone", "err", err)
		}
	}
	if time.Since(c.retry.FailedAt) > retryDelayExpiry {
		c.retry = retryDelay{}
	}
}

// updateRetryDelay doubles the delay after a failed attempt, and clears it after a successful one.
func (c *Cloner) updateRetryDelay(ctx context.Context, result error) {
	switch {
	case result == nil && c.retry.Delay > 0:
		c.retry = retryDelay{}
	case result != nil && ctx.Err() == nil:
		c.retry = retryDelay{min(max(2*c.retry.Delay, minRetryDelay), maxRetryDelay), time.Now(), result.Error()}
	default:
		return
	}
	if err := atomicfile.WriteJSON(filepath.Join(c.StateDir, retryDelayFile), c.retry); err != nil {
		c.Log.Warn("failed to save the delay of the next automatic reclone", "err", err)
	}
}

package reclone

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// stallTimeout is how long a step whose work grows with the data may make no progress.
const stallTimeout = 5 * time.Minute

// runWithStallTimeout runs step, and cancels it when activity, a number of bytes, has not grown for
// stallTimeout. A step that makes progress has no time limit.
func runWithStallTimeout(ctx context.Context, activity func() uint64, step func(context.Context) error) error {
	watched, cancel := clock.WithIdleTimeout(ctx, stallTimeout, activity)
	defer cancel()
	err := step(watched)
	if err != nil && ctx.Err() == nil && watched.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(watched), err)
	}
	return err
}

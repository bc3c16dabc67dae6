package reclone

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// stallTimeout is how long a reclone step may run without progress. It is used for steps whose
// duration depends on the amount of data.
const stallTimeout = 5 * time.Minute

// runWithStallTimeout runs step, and cancels it if the result of progressBytes has not grown for
// stallTimeout. A step that makes progress has no time limit.
func runWithStallTimeout(ctx context.Context, progressBytes func() uint64, step func(context.Context) error) error {
	watched, cancel := clock.WithIdleTimeout(ctx, stallTimeout, progressBytes)
	defer cancel()
	err := step(watched)
	if err != nil && ctx.Err() == nil && watched.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(watched), err)
	}
	return err
}

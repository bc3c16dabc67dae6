package reclone

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/clock"
)

const (
	// stallLimit is how long a step whose work grows with the data may make no progress.
	stallLimit = 5 * time.Minute
	// minProgress is more than an idle server writes to its logs within stallLimit.
	minProgress = 4 << 20
	// stallPoll is how often progress is measured.
	stallPoll = 10 * time.Second
)

var errStalled = fmt.Errorf("no progress for %s", stallLimit)

// untilStalled runs step, and cancels it when activity, a number of bytes, has changed by less
// than minProgress for stallLimit. A step that makes progress may take any time.
func untilStalled(ctx context.Context, activity func() int64, step func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	last, progressed := int64(0), time.Now()
	stop := clock.Repeat(ctx, stallPoll, func() {
		// The number falls when a process ends.
		if now := activity(); max(now-last, last-now) >= minProgress {
			last, progressed = now, time.Now()
		} else if time.Since(progressed) >= stallLimit {
			cancel(errStalled)
		}
	})
	err := step(ctx)
	stop()
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		return fmt.Errorf("%w: %w", errStalled, err)
	}
	return err
}

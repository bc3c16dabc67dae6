package clock

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// ioSamples is how often the counter is sampled within the limit.
	ioSamples = 10
	// minimumIO, in bytes between two samples, is more than a hung server writes to its error log.
	minimumIO = 256 << 10
)

// WithIdleTimeout returns a context that ends once a counter of bytes has stood still for the limit.
func WithIdleTimeout(ctx context.Context, limit time.Duration, count func() uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		var last uint64
		for idle := 0; idle < ioSamples; idle++ {
			if !Sleep(ctx, limit/ioSamples) {
				return
			}
			now := count()
			if now >= last+minimumIO {
				idle = -1
			}
			last = now
		}
		cancel(fmt.Errorf("no progress for %s", limit))
	})
	return ctx, func() {
		cancel(nil)
		running.Wait()
	}
}

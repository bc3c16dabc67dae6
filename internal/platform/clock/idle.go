package clock

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// samplesPerTimeout is how often the byte counter is sampled within the idle timeout.
	samplesPerTimeout = 10
	// minProgressBytes is the least I/O between two samples that counts as progress. It is more
	// than a hung server writes to its error log.
	minProgressBytes = 256 << 10
)

// WithIdleTimeout returns a context that is cancelled when the result of byteCount shows no
// progress for the duration limit.
func WithIdleTimeout(ctx context.Context, limit time.Duration, byteCount func() uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		var last uint64
		for idle := 0; idle < samplesPerTimeout; idle++ {
			if !Sleep(ctx, limit/samplesPerTimeout) {
				return
			}
			now := byteCount()
			if now >= last+minProgressBytes {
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

package executor

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// RealRuntime implements Runtime with the agent's clock, timers and goroutines.
type RealRuntime struct{ clock.Clock }

// Sleep returns after d, or when ctx ends.
func (RealRuntime) Sleep(ctx context.Context, d time.Duration) { clock.Sleep(ctx, d) }

// WithTimeout returns a context that is cancelled after d.
func (RealRuntime) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// Go runs do in a new goroutine. wait blocks until do has returned.
func (RealRuntime) Go(do func()) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	return func() { <-done }
}

package executor

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// RealTime is the time of this machine.
type RealTime struct{}

// Now is what the host's monotonic clock shows.
func (RealTime) Now() cluster.Instant { return clock.Now() }

// Sleep returns after d, or when ctx ends.
func (RealTime) Sleep(ctx context.Context, d time.Duration) { clock.Waited(ctx, d) }

// Within ends a context after d.
func (RealTime) Within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// Beside does something in a goroutine of its own.
func (RealTime) Beside(do func()) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	return func() { <-done }
}

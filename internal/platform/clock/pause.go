package clock

import (
	"context"
	"iter"
	"time"
)

// Backoff are the pauses between tries: the first, and each twice as long as the one
// before, up to the longest.
type Backoff struct {
	First, Longest time.Duration

	next time.Duration
}

// Reset has the next pause be the first again.
func (b *Backoff) Reset() { b.next = b.First }

// Pause is how long to wait now; the one after it is longer.
func (b *Backoff) Pause() time.Duration {
	d := max(b.next, b.First)
	b.next = min(2*d, b.Longest)
	return d
}

// Waited waits, and reports whether that was not cut short by the end of ctx.
func Waited(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// started is the origin of the ticks. It differs between agents, so that they do not all
// poll a shared store at the same moment.
var started = time.Now()

// UntilTick returns the time until the next multiple of period since the process started:
// more than zero, and at most period. Polls that wait for it wake the process together, and
// waking is most of what an idle agent costs. It is not for timeouts or back-off.
func UntilTick(period time.Duration) time.Duration { return untilTick(time.Since(started), period) }

func untilTick(elapsed, period time.Duration) time.Duration {
	if period <= 0 || elapsed < 0 {
		return period
	}
	return period - elapsed%period
}

// Every calls do at once and then at each tick of period (see UntilTick), until ctx ends.
// Ticks that pass while do runs are skipped.
func Every(ctx context.Context, period time.Duration, do func()) {
	for do(); Waited(ctx, UntilTick(period)); {
		do()
	}
}

// Rounds has a loop go round at once, and then whenever wake says so (nil: never) or the
// timer has run out that it hands to the loop, until ctx ends.
func Rounds(ctx context.Context, wake <-chan struct{}) iter.Seq[*time.Timer] {
	return func(round func(*time.Timer) bool) {
		next := time.NewTimer(0)
		defer next.Stop()
		for on := true; on; {
			select {
			case <-ctx.Done():
				return
			case <-wake:
			case <-next.C:
			}
			on = round(next)
		}
	}
}

// Repeat does something at once and again and again, until ctx ends or it is told to stop.
// It is over when stop returns.
func Repeat(ctx context.Context, every time.Duration, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		Every(ctx, every, do)
	}()
	return func() { cancel(); <-ended }
}

package client

import (
	"context"
	"time"
)

// fastPollPeriod is how long the source is polled at [fastPollInterval] while it reports no
// primary. A failover or switchover should finish within this period, so the normal interval
// applies afterwards.
const fastPollPeriod = 15 * time.Second

// watchPrimary polls the source for the primary until ctx is done. When the primary changes, it
// closes the connections to the old primary.
func (c *Connector) watchPrimary(ctx context.Context) {
	var failingSince time.Time // The time is zero while the source reports a primary.
	for {
		primary, err := c.pollPrimary(ctx)
		if ctx.Err() != nil {
			return
		}

		before, _ := c.currentState()
		pause := c.options.Every
		if err != nil {
			if failingSince.IsZero() {
				failingSince = time.Now()
				c.emitEvent(Event{Kind: NoPrimary, From: before.primary, Err: err})
			}
			if time.Since(failingSince) < fastPollPeriod {
				pause = fastPollInterval
			}
			primary = before.primary // Keep the last primary: it may be healthy although the poll failed.
		}
		c.setState(primaryState{primary: primary, err: err})
		if primary != before.primary && before.primary != "" {
			closed := c.sockets.closeExcept(func(w *trackedSocket) bool { return !w.forWrites || w.server == primary })
			e := Event{Kind: Switched, From: before.primary, To: primary, Closed: closed}
			if !failingSince.IsZero() {
				e.Took = time.Since(failingSince)
			}
			c.emitEvent(e)
		}
		if err == nil {
			failingSince = time.Time{}
		}

		if !c.waitForNextPoll(ctx, pause) {
			return
		}
	}
}

func (c *Connector) pollPrimary(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return c.options.Source.Primary(ctx)
}

// waitForNextPoll waits until pause has passed or an early poll is requested. It returns false if
// ctx is done. An early poll is still delayed briefly, because a client that fails on a dead server
// fails again immediately and requests another poll.
func (c *Connector) waitForNextPoll(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	case <-c.pollRequests:
	}

	timer.Reset(min(pause, fastPollInterval))
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

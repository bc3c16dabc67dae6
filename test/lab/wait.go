package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/test/lab/process"
)

// conditionPollInterval is how often the lab checks a condition that it waits for.
const conditionPollInterval = 50 * time.Millisecond

// maxPollPause limits how late a slow check notices its condition.
const maxPollPause = 500 * time.Millisecond

// pollPause returns the pause after a failed check. A check that starts a program takes longer than
// the poll interval, so without a pause it would occupy a CPU during the whole wait.
func pollPause(checkTime, waited time.Duration) time.Duration {
	return max(conditionPollInterval-checkTime, min(4*checkTime, waited/4, maxPollPause))
}

// WaitUntil polls check until it returns nil. If ctx ends first, the returned error includes the
// last error from check.
func WaitUntil(ctx context.Context, what string, check func(context.Context) error) error {
	start := time.Now()
	last := errors.New("the context ended before the first check completed")
	for {
		checkStart := time.Now()
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil { // otherwise the error only reports the cancellation
			last = err
		}
		select {
		case <-time.After(pollPause(time.Since(checkStart), time.Since(start))):
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w; last error: %w", what, context.Cause(ctx), last)
		}
	}
}

// ForEachParallel calls do for all hosts concurrently and returns the first error.
func ForEachParallel(hosts []string, do func(host string) error) error {
	var g errgroup.Group
	for _, h := range hosts {
		g.Go(func() error { return do(h) })
	}
	return g.Wait()
}

// WaitProcessReady waits until a newly started process is ready. If the process exits first, the
// error includes the end of its log.
func WaitProcessReady(ctx context.Context, p process.Process, what, log string, ready func(context.Context) error) error {
	var ended error
	err := WaitUntil(ctx, what, func(ctx context.Context) error {
		if !p.IsAlive() {
			ended = fmt.Errorf("wait until %s: the process exited, see %s: %s", what, log, readTail(log, 400))
			return nil
		}
		return ready(ctx)
	})
	return errors.Join(ended, err)
}

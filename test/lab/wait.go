package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/test/lab/process"
)

// lookEvery is how often the lab looks whether something has come about.
const lookEvery = 50 * time.Millisecond

// Until waits for check to find nothing wrong any more. What it found last is
// part of the error.
func Until(ctx context.Context, what string, check func(context.Context) error) error {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	last := errors.New("there was no time to look")
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil { // otherwise it was cut short and says only that
			last = err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w; at last: %w", what, context.Cause(ctx), last)
		}
	}
}

// Each does something on several hosts at once.
func Each(hosts []string, do func(host string) error) error {
	var g errgroup.Group
	for _, h := range hosts {
		g.Go(func() error { return do(h) })
	}
	return g.Wait()
}

// Await waits until a process that was just started is ready. It is an error if it ends before:
// the end of its log says why.
func Await(ctx context.Context, p process.Process, what, log string, ready func(context.Context) error) error {
	var ended error
	err := Until(ctx, what, func(ctx context.Context) error {
		if !p.Alive() {
			ended = fmt.Errorf("wait until %s: it ended, see %s: %s", what, log, tail(log, 400))
			return nil
		}
		return ready(ctx)
	})
	return errors.Join(ended, err)
}

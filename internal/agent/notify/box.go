package notify

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/platform/httpclient"
)

// Receiver is somebody who is told.
type Receiver struct {
	Name   string
	Sender Sender
	Least  Severity // what is less grave is not told
}

// Box takes notices and hands each to its receivers, in order, with patience. It
// waits for nobody who puts something in.
type Box struct {
	lanes []*lane
	log   *slog.Logger
}

// The bounds of a Box.
const (
	waiting  = 100              // notices that wait for one receiver
	attempt  = 10 * time.Second // one attempt
	firstTry = time.Second      // the pause after the first attempt that failed; it doubles
	longest  = time.Minute      // up to this
	tooLate  = 30 * time.Minute // after which a notice is given up
)

// NewBox makes a box. It starts nothing.
func NewBox(log *slog.Logger, receivers ...Receiver) *Box {
	b := &Box{log: log}
	for _, r := range receivers {
		b.lanes = append(b.lanes, &lane{Receiver: r, log: log, news: make(chan struct{}, 1)})
	}
	return b
}

// Put hands a notice over. Where a queue is full, the oldest in it makes room.
func (b *Box) Put(n Notice) {
	for _, l := range b.lanes {
		if n.Severity.atLeast(l.Least) {
			if dropped := l.put(n); dropped != "" {
				b.log.Warn("too much waits for a receiver: the oldest message is left out", "receiver", l.Name,
					"left_out", dropped, "waiting", waiting)
			}
		}
	}
}

// Run tells everybody until ctx ends. What has not been told by then is lost.
func (b *Box) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, l := range b.lanes {
		all.Go(func() { l.run(ctx) })
	}
	all.Wait()
}

// Try makes one attempt, in its time.
func Try(ctx context.Context, s Sender, all ...Notice) error {
	ctx, cancel := context.WithTimeout(ctx, attempt)
	defer cancel()
	return s.Send(ctx, all...)
}

// refused reports whether it is this message that a receiver does not want: others may pass.
func refused(err error) bool {
	var r *RefusedError
	var status *httpclient.StatusError
	return errors.As(err, &r) || errors.As(err, &status) && slices.Contains([]int{400, 413, 422}, status.Status)
}

// RefusedError says that a receiver has read a message and does not want it.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }

// Unwrap returns what the receiver said.
func (e *RefusedError) Unwrap() error { return e.Err }

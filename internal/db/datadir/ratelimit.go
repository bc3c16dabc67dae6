package datadir

import (
	"context"
	"io"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// NewRateLimitedWriter returns a writer that limits the throughput to w. It calls rate before each
// chunk to get the current limit in bytes per second, where 0 means no limit. A write returns early
// when ctx ends.
func NewRateLimitedWriter(ctx context.Context, w io.Writer, rate func() int64) io.Writer {
	return &rateLimitedWriter{ctx: ctx, to: w, rate: rate}
}

type rateLimitedWriter struct {
	ctx  context.Context // stored because io.Writer has no context parameter
	to   io.Writer
	rate func() int64
	next time.Time // earliest time at which the next chunk may be written
}

// Write writes b in chunks that take a quarter of a second each, so that the reader never waits
// long for data.
func (p *rateLimitedWriter) Write(b []byte) (n int, err error) {
	for len(b) > 0 {
		rate := p.rate()
		chunk := b
		if maxChunk := max(rate/4, 1); rate > 0 && int64(len(chunk)) > maxChunk {
			chunk = chunk[:maxChunk]
		}
		if err := p.wait(rate > 0); err != nil {
			return n, err
		}
		done, err := p.to.Write(chunk)
		n += done
		if err != nil {
			return n, err
		}
		if rate > 0 {
			p.next = p.next.Add(time.Duration(float64(done) / float64(rate) * float64(time.Second)))
		}
		b = b[done:]
	}
	return n, nil
}

// wait blocks until the next chunk may be written. Idle time does not allow a later burst.
func (p *rateLimitedWriter) wait(limited bool) error {
	now := time.Now()
	if !limited || p.next.Before(now) {
		p.next = now
		return p.ctx.Err()
	}
	if !clock.Sleep(p.ctx, p.next.Sub(now)) {
		return p.ctx.Err()
	}
	return nil
}

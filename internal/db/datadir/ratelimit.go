package datadir

import (
	"context"
	"io"
	"math"
	"time"

	"golang.org/x/time/rate"

	"github.com/baton-db/baton/internal/platform/clock"
)

// NewRateLimitedWriter returns a writer that limits the throughput to w. It calls limit before each
// chunk to get the current limit in bytes per second, where 0 means no limit. A write returns early
// when ctx ends.
func NewRateLimitedWriter(ctx context.Context, w io.Writer, limit func() int64) io.Writer {
	// The token bucket starts full, so that the first chunk does not wait.
	return &rateLimitedWriter{ctx: ctx, writer: w, limit: limit, bucket: rate.NewLimiter(0, math.MaxInt)}
}

type rateLimitedWriter struct {
	ctx    context.Context // stored because io.Writer has no context parameter
	writer io.Writer
	limit  func() int64
	bucket *rate.Limiter
}

func (w *rateLimitedWriter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		size := w.waitForChunk(len(b) - n)
		if err := w.ctx.Err(); err != nil {
			return n, err
		}
		size, err = w.writer.Write(b[n : n+size])
		n += size
	}
	return n, err
}

// waitForChunk waits until the next chunk may be written or the context ends, and returns the size
// of the chunk. A chunk holds at most the bytes for a quarter of a second. The reader therefore
// never waits long for data, and a burst after an idle period is limited to one chunk.
func (w *rateLimitedWriter) waitForChunk(remaining int) int {
	limit := w.limit()
	if limit <= 0 {
		return remaining
	}
	maxChunk := int(min(max(limit/4, 1), math.MaxInt32))
	w.bucket.SetLimit(rate.Limit(limit))
	w.bucket.SetBurst(maxChunk)
	size := min(remaining, maxChunk)
	// The rate limiter's WaitN is not used, because it fails early, with its own error, if the wait
	// would exceed the context's deadline.
	clock.Sleep(w.ctx, w.bucket.ReserveN(time.Now(), size).Delay())
	return size
}

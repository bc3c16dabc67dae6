package datadir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRateLimitedWriter_LimitsThroughput(t *testing.T) {
	for name, tt := range map[string]struct {
		rate func(written int) int64
		want time.Duration
	}{
		"1 MiB per second": {func(int) int64 { return 1 << 20 }, 10 * time.Second},
		"no limit":         {func(int) int64 { return 0 }, 0},
		"limit is removed halfway": {func(n int) int64 { return map[bool]int64{true: 1 << 20}[n < 5<<20] },
			5 * time.Second},
		"limit is added halfway": {func(n int) int64 { return map[bool]int64{true: 5 << 20}[n >= 5<<20] },
			time.Second},
		"limit is smaller than one write": {func(int) int64 { return 1 << 10 }, 10 << 10 * time.Second},
		"limit of one byte per second":    {func(n int) int64 { return map[bool]int64{true: 1}[n < 3] }, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				var out bytes.Buffer
				start := time.Now()
				w := NewRateLimitedWriter(t.Context(), &out, func() int64 { return tt.rate(out.Len()) })
				n, err := io.Copy(w, io.LimitReader(zeroReader{}, 10<<20))
				took := time.Since(start)
				if err != nil || n != 10<<20 || out.Len() != 10<<20 {
					t.Errorf("%d bytes, %v", n, err)
				}
				// The writer does not wait after the last chunk.
				if took > tt.want || took < tt.want-tt.want/4-time.Second {
					t.Errorf("the copy took %s, want %s", took, tt.want)
				}
			})
		})
	}
}

func TestRateLimitedWriter_StopsWhenContextEnds(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2900*time.Millisecond)
		defer cancel()
		w := NewRateLimitedWriter(ctx, io.Discard, func() int64 { return 100 })
		n, err := w.Write(make([]byte, 1000))
		if !errors.Is(err, context.DeadlineExceeded) || n != 300 {
			t.Errorf("%d bytes, %v", n, err)
		}
	})
}

type zeroReader struct{}

func (zeroReader) Read(b []byte) (int, error) { clear(b); return len(b), nil }

package reclone

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/clock"
)

func TestUntilStalled(t *testing.T) {
	for name, tt := range map[string]struct {
		bytesPerPoll int64
		want         error
	}{
		"slow work takes any time":        {1 << 20, nil},
		"log messages are not progress":   {10 << 10, errStalled},
		"a step without I/O is cancelled": {0, errStalled},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var n int64
				err := untilStalled(t.Context(), func() int64 { n += tt.bytesPerPoll; return n }, func(ctx context.Context) error {
					clock.Waited(ctx, 10*time.Hour)
					return ctx.Err()
				})
				if !errors.Is(err, tt.want) {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			})
		})
	}
}

package reclone

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRunWithStallTimeout_CancelsOnlyWithoutProgress(t *testing.T) {
	for name, tt := range map[string]struct {
		bytesPerPoll uint64
		stalls       bool
	}{
		"slow work has no time limit":     {1 << 20, false},
		"log messages are not progress":   {10 << 10, true},
		"a step without I/O is cancelled": {0, true},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				var n uint64
				err := runWithStallTimeout(t.Context(), func() uint64 { n += tt.bytesPerPoll; return n }, func(ctx context.Context) error {
					clock.Sleep(ctx, 10*time.Hour)
					return ctx.Err()
				})
				if (err != nil) != tt.stalls || tt.stalls && !strings.Contains(err.Error(), "no progress for 5m") {
					t.Errorf("got %v, want a stall: %t", err, tt.stalls)
				}
			})
		})
	}
}

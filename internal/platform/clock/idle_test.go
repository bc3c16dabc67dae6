package clock

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestWithIdleTimeout_ExpiresOnlyWithoutProgress(t *testing.T) {
	const limit = 2 * time.Minute
	for name, tt := range map[string]struct {
		rate        uint64 // bytes a second
		works, want time.Duration
	}{
		"no server":                       {0, 0, limit},
		"a recovery hangs after an hour":  {1 << 20, time.Hour, time.Hour + limit},
		"a hung server writes to its log": {100, time.Hour, limit},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := WithIdleTimeout(t.Context(), limit, func() uint64 {
					return tt.rate * uint64(min(time.Since(began), tt.works).Seconds())
				})
				defer cancel()
				<-ctx.Done()
				if got := time.Since(began); got != tt.want {
					t.Errorf("it ended after %s, want %s", got, tt.want)
				}
			})
		})
	}
}

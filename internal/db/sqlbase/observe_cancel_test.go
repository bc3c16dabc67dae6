package sqlbase

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestStatusQuery_OutlastsCancellationButNotDeadline(t *testing.T) {
	for cancelAfter, want := range map[time.Duration]time.Duration{0: statusGracePeriod, time.Hour: time.Second} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			start := time.Now()
			caller, cancel := context.WithTimeout(t.Context(), time.Second)
			defer time.AfterFunc(cancelAfter, cancel).Stop()
			query, stop := withDelayedCancellation(caller)
			defer stop()
			if <-query.Done(); time.Since(start) != want {
				t.Errorf("cancelled after %s: the query ended after %s, want %s", cancelAfter, time.Since(start), want)
			}
		})
	}
}

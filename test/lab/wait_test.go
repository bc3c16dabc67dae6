package lab

import (
	"testing"
	"time"
)

func TestPollPause_GrowsOnlyForSlowChecksInLongWaits(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ checkTime, waited, want time.Duration }{
		{2 * ms, time.Minute, 48 * ms},
		{80 * ms, 80 * ms, 20 * ms},
		{80 * ms, time.Minute, 320 * ms},
		{time.Second, time.Minute, 500 * ms},
	} {
		if got := pollPause(c.checkTime, c.waited); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

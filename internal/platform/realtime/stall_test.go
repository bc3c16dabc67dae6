package realtime

import (
	"testing"
	"time"
)

func TestAStallIsNoLongerThanTheTimeThatWasWatched(t *testing.T) {
	begun := time.Now()
	if got := LongestStall(50 * time.Millisecond); got < 0 || got > time.Since(begun) {
		t.Errorf("%s within %s", got, time.Since(begun))
	}
}

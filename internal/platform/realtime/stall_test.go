package realtime

import (
	"testing"
	"time"
)

func TestMeasureLongestStall_BoundedByElapsedTime(t *testing.T) {
	start := time.Now()
	if got := MeasureLongestStall(50 * time.Millisecond); got < 0 || got > time.Since(start) {
		t.Errorf("got a stall of %s in a measurement of %s", got, time.Since(start))
	}
}

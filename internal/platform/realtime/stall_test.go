package realtime

import (
	"testing"
	"time"
)

func TestMeasureLongestStall_BoundedByElapsedTime(t *testing.T) {
	begun := time.Now()
	if got := MeasureLongestStall(50 * time.Millisecond); got < 0 || got > time.Since(begun) {
		t.Errorf("got a stall of %s in a measurement of %s", got, time.Since(begun))
	}
}

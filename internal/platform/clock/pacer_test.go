package clock

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestPacer_DelaysOnlyAfterBurst(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		pacer := Pacer{Interval: time.Second, Burst: 3}
		for range 2 {
			start := time.Now()
			for i, want := range []time.Duration{0, 0, 0, time.Second, 2 * time.Second} {
				if !pacer.Wait(t.Context()) || time.Since(start) != want {
					t.Errorf("iteration %d runs after %s, want %s", i, time.Since(start), want)
				}
			}
			Sleep(t.Context(), time.Hour)
		}
	})
}

func TestWakeups_PacesLoopThatWakesItself(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		wake, start, iterations := make(chan struct{}, 1), time.Now(), 0
		for range Wakeups(t.Context(), wake) {
			if iterations++; iterations == 1100 {
				break
			}
			Wake(wake)
		}
		if got := time.Since(start); got != 5*time.Second {
			t.Errorf("%d iterations took %s of virtual time, want 5s", iterations, got)
		}
	})
}

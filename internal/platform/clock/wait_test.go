package clock

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestBackoff_DoublesUpToMax(t *testing.T) {
	b := Backoff{Initial: time.Second, Max: 5 * time.Second}
	var got []time.Duration
	for range 5 {
		got = append(got, b.NextDelay())
	}
	b.Reset()
	got = append(got, b.NextDelay(), b.NextDelay())
	s := time.Second
	if want := []time.Duration{s, 2 * s, 4 * s, 5 * s, 5 * s, s, 2 * s}; !slices.Equal(got, want) {
		t.Errorf("got delays %v, want %v", got, want)
	}
}

func TestSleep_ReturnsEarlyWhenContextIsDone(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		began := time.Now()
		if !Sleep(t.Context(), time.Minute) || time.Since(began) != time.Minute {
			t.Errorf("Sleep returned after %s, want a full minute", time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if Sleep(ctx, time.Hour) || time.Since(began) != time.Minute+time.Second {
			t.Errorf("Sleep did not return false at the deadline; elapsed time %s", time.Since(began))
		}
	})
}

func TestTimeUntilNextTick_IsNeverLongerThanPeriod(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ elapsed, period, want time.Duration }{
		{0, 200 * ms, 200 * ms},
		{201 * ms, 200 * ms, 199 * ms},
		{930 * ms, 200 * ms, 70 * ms}, // these three meet at one second
		{930 * ms, 500 * ms, 70 * ms},
		{930 * ms, 1000 * ms, 70 * ms},
		{930 * ms, 0, 0},
		{-30 * ms, 200 * ms, 200 * ms},
	} {
		if got := timeUntilNextTick(tt.elapsed, tt.period); got != tt.want {
			t.Errorf("after %s with a period of %s: got %s, want %s", tt.elapsed, tt.period, got, tt.want)
		}
	}
}

func TestStartPeriodic_EndsOnStop(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		n := 0
		stop := StartPeriodic(t.Context(), time.Second, func() { n++ })
		time.Sleep(2500 * time.Millisecond)
		stop()
		if n != 3 {
			t.Errorf("called %d times in 2.5 s, want 3", n)
		}
		time.Sleep(time.Minute)
		if n != 3 {
			t.Errorf("still called after stop: %d calls", n)
		}
	})
}

func TestWakeups_YieldsOnWakeAndTimer(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		began, wake := time.Now(), make(chan struct{}, 1)
		var at []time.Duration
		for next := range Wakeups(ctx, wake) {
			switch at = append(at, time.Since(began)); len(at) {
			case 1:
				next.Reset(time.Minute)
			case 2:
				wake <- struct{}{}
			case 3:
				cancel()
			}
		}
		if want := []time.Duration{0, time.Minute, time.Minute}; !slices.Equal(at, want) {
			t.Errorf("got wakeups at %v, want %v", at, want)
		}
	})
}

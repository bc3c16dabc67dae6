package clock

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleUpToTheLongest(t *testing.T) {
	b := Backoff{First: time.Second, Longest: 5 * time.Second}
	var got []time.Duration
	for range 5 {
		got = append(got, b.Pause())
	}
	b.Reset()
	got = append(got, b.Pause(), b.Pause())
	s := time.Second
	if want := []time.Duration{s, 2 * s, 4 * s, 5 * s, 5 * s, s, 2 * s}; !slices.Equal(got, want) {
		t.Errorf("pauses of %v, want %v", got, want)
	}
}

func TestAPauseIsCutShortByTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if !Waited(t.Context(), time.Minute) || time.Since(began) != time.Minute {
			t.Errorf("cut short after %s", time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if Waited(ctx, time.Hour) || time.Since(began) != time.Minute+time.Second {
			t.Errorf("not cut short, but over after %s", time.Since(began))
		}
	})
}

func TestUntilTick_IsNeverLongerThanThePeriod(t *testing.T) {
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
		if got := untilTick(tt.elapsed, tt.period); got != tt.want {
			t.Errorf("after %s with a period of %s: got %s, want %s", tt.elapsed, tt.period, got, tt.want)
		}
	}
}

func TestWhatIsRepeatedEndsWhenItIsToldTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		stop := Repeat(t.Context(), time.Second, func() { n++ })
		time.Sleep(2500 * time.Millisecond)
		stop()
		if n != 3 {
			t.Errorf("done %d times in 2.5 s, want 3", n)
		}
		time.Sleep(time.Minute)
		if n != 3 {
			t.Errorf("it went on: %d times", n)
		}
	})
}

func TestRoundsGoOnWhenTheyAreToldToAndWhenTheirTimeHasCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		began, wake := time.Now(), make(chan struct{}, 1)
		var at []time.Duration
		for next := range Rounds(ctx, wake) {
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
			t.Errorf("rounds after %v, want %v", at, want)
		}
	})
}

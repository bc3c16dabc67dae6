package endpoint_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestReconciler_WaitsAsRequestedAfterThrottledRead(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeStatusReporter{}
		b.observeErr = retryAfterError{40 * time.Second}
		startReconciler(t, b).SetTarget(targetDB1())
		time.Sleep(39 * time.Second)
		synctest.Wait()
		if b.sets != 1 || b.observeCalls != 1 {
			t.Errorf("%d calls of Set and %d of Observe before the requested time, want one each", b.sets, b.observeCalls)
		}
	})
}

func TestReconciler_DoesNotReadAfterThrottledSet(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeStatusReporter{}
		b.setErr = retryAfterError{time.Second}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := r.lastState(); b.observeCalls != 0 || !errors.Is(got.Problem, b.setErr) {
			t.Errorf("%d calls of Observe; %s", b.observeCalls, got)
		}
	})
}

// callTimes returns the times of a reconciler's calls of one kind in the first ten minutes.
func callTimes(t *testing.T, e endpoint.Endpoint, kind endpoint.CallKind, timing endpoint.Timing) (times []time.Duration) {
	began := time.Now()
	r := startReconciler(t, e, func(r *endpoint.Reconciler) {
		r.Timing = timing
		r.OnCallDone = func(call endpoint.CallKind, _ time.Duration, _ error) {
			if call == kind && time.Since(began) < 10*time.Minute {
				times = append(times, time.Since(began))
			}
		}
	})
	r.SetTarget(targetDB1())
	time.Sleep(10 * time.Minute)
	synctest.Wait()
	return times
}

func TestReconciler_RetriesWithJitterAndLimitedPause(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		timing := endpoint.Timing{CallTimeout: time.Second, PollInterval: time.Hour, RetryDelay: time.Second}
		first := callTimes(t, &failingEndpoint{err: errors.New("refused")}, endpoint.CallSet, timing)
		second := callTimes(t, &failingEndpoint{err: errors.New("refused")}, endpoint.CallSet, timing)
		if first[0] != 0 || slices.Equal(first, second) || len(first) < 20 {
			t.Errorf("attempts of two reconcilers at\n%v\n%v", first, second)
		}
		for i := 1; i < len(first); i++ {
			limit := min(time.Second<<min(i-1, 5), 30*time.Second)
			if pause := first[i] - first[i-1]; pause < limit/2 || pause > limit {
				t.Errorf("pause %d is %s, want %s to %s", i, pause, limit/2, limit)
			}
		}
	})
}

type fakeMetered struct{ fakeEndpoint }

func (*fakeMetered) RecheckDelays() []time.Duration {
	return []time.Duration{2 * time.Second, 30 * time.Second}
}

func TestReconciler_PollsQuotaLimitedEndpointRarely(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		got := callTimes(t, &fakeMetered{}, endpoint.CallObserve, endpoint.Timing{CallTimeout: time.Second, PollInterval: 5 * time.Minute,
			RetryDelay: 100 * time.Millisecond, Jitter: func() float64 { return 0 }})
		if want := []time.Duration{0, 2 * time.Second, 32 * time.Second, 332 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("checks at %v, want %v", got, want)
		}
	})
}

func TestWatchEpoch_ChecksOftenUntilAPIThrottles(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var calls atomic.Int32
		e := &fakeMetered{}
		r := startReconciler(t, e, func(r *endpoint.Reconciler) {
			r.Timing = endpoint.Timing{CallTimeout: time.Second, PollInterval: time.Hour, RetryDelay: time.Second, Jitter: func() float64 { return 0 }}
			r.OnCallDone = func(endpoint.CallKind, time.Duration, error) { calls.Add(1) }
		})
		wantCalls := func(when string, period time.Duration, want int32) {
			time.Sleep(period)
			synctest.Wait()
			if got := calls.Swap(0); got != want {
				t.Errorf("%s: %d calls in %s, want %d", when, got, period, want)
			}
		}
		r.SetTarget(targetDB1())
		wantCalls("after the update", time.Minute, 4)
		r.WatchEpoch(true)
		wantCalls("watching", time.Minute, 7)
		e.withLock(func() { e.observeErr = retryAfterError{time.Minute} })
		wantCalls("throttled", time.Minute, 1)
		e.withLock(func() { e.observeErr = nil })
		wantCalls("after the throttling", 10*time.Minute, 5)
		r.WatchEpoch(false)
		wantCalls("not watching", 30*time.Minute, 1)
	})
}

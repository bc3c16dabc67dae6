package endpoint_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeEndpoint is an in-memory endpoint into which a test can inject errors.
type fakeEndpoint struct {
	mu         sync.Mutex
	target     endpoint.Target
	sets       int
	setErr     error
	observeErr error
	hangs      bool // calls block until their context ends
	inFlight   int
}

func (b *fakeEndpoint) call(ctx context.Context, injectedErr *error, do func()) error {
	b.mu.Lock()
	b.inFlight++
	shouldHang := b.hangs
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		b.inFlight--
		b.mu.Unlock()
	}()

	if shouldHang {
		<-ctx.Done()
		return ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if *injectedErr != nil {
		return *injectedErr
	}
	do()
	return nil
}

func (b *fakeEndpoint) Set(ctx context.Context, t endpoint.Target) error {
	return b.call(ctx, &b.setErr, func() { b.target, b.sets = t, b.sets+1 })
}

func (b *fakeEndpoint) Observe(ctx context.Context) (got endpoint.Target, err error) {
	err = b.call(ctx, &b.observeErr, func() { got = b.target })
	return got, err
}

func (b *fakeEndpoint) withLock(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// testReconciler is a running reconciler that records the states it reports.
type testReconciler struct {
	*endpoint.Reconciler
	mu     sync.Mutex
	states []endpoint.State
}

func startReconciler(t *testing.T, b endpoint.Endpoint, changes ...func(*endpoint.Reconciler)) *testReconciler {
	r := &testReconciler{}
	r.Reconciler = &endpoint.Reconciler{Name: "board", Endpoint: b, Log: slog.New(slog.DiscardHandler),
		Timing: endpoint.Timing{CallTimeout: time.Second, PollInterval: 8 * time.Second, RetryDelay: time.Second,
			Jitter: func() float64 { return 0 }},
		Report: func(s endpoint.State) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.states = append(r.states, s)
		}}
	for _, change := range changes {
		change(r.Reconciler)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); r.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return r
}

func (r *testReconciler) lastState() endpoint.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.states[len(r.states)-1]
}

func targetDB1() endpoint.Target { return endpoint.Target{Epoch: 1, Node: "db1"} }
func targetDB2() endpoint.Target { return endpoint.Target{Epoch: 2, Node: "db2"} }

func TestReconciler_SetsTargetImmediately(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		synctest.Wait()
		if b.sets != 0 || r.lastState().Want.Node != "" {
			t.Errorf("before a target is set: %d calls of Set, %s", b.sets, r.lastState())
		}
		for _, want := range []endpoint.Target{targetDB1(), targetDB2()} {
			r.SetTarget(want)
			synctest.Wait() // the fake clock does not advance
			if got := r.lastState(); !got.Converged || !got.Got.HasSameNode(want) || got.String() != "board points to "+string(want.Node) {
				t.Errorf("wanted %s: %s", want, got)
			}
		}

		r.SetTarget(targetDB2())
		time.Sleep(time.Minute)
		if b.sets != 2 {
			t.Errorf("%d calls of Set for two targets, want 2", b.sets)
		}
	})
}

func TestReconciler_RepairsExternalChange(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		b.withLock(func() { b.target = targetDB2() })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if got := r.lastState(); !got.Converged || got.RepairCount != 1 || !b.target.HasSameNode(targetDB1()) {
			t.Errorf("%s, repaired %d times; the endpoint points to %s", got, got.RepairCount, b.target)
		}
	})
}

func TestReconciler_SupersededNodeRepairsNothing(t *testing.T) {
	for want, err := range map[string]error{"db1": nil, "db2": errors.New("superseded")} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			b := &fakeEndpoint{}
			r := startReconciler(t, b, func(r *endpoint.Reconciler) { r.CheckNotSuperseded = func(context.Context) error { return err } })
			r.WatchEpoch(true)
			r.SetTarget(targetDB1())
			if synctest.Wait(); !r.lastState().Converged {
				t.Error("a new target depends on the check")
			}
			b.withLock(func() { b.target = endpoint.Target{Node: "db2"} })
			time.Sleep(time.Minute)
			if got := r.lastState().Got.Node; string(got) != want {
				t.Errorf("the endpoint points to %s, want %s", got, want)
			}
		})
	}
}

// The last observed target may be outdated after Observe has failed for minutes.
func TestReconciler_MarksStateStaleWhenObserveFails(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		b.withLock(func() { b.observeErr = errors.New("token expired") })
		time.Sleep(time.Minute)
		if got := r.lastState(); !got.Converged || got.Problem == nil || got.Stale {
			t.Errorf("after one minute: %s, stale: %t", got, got.Stale)
		}
		time.Sleep(2 * time.Minute)
		if got := r.lastState(); !got.Converged || !got.Stale || b.sets != 1 {
			t.Errorf("after three minutes: %s, stale: %t, %d calls of Set", got, got.Stale, b.sets)
		}
		b.withLock(func() { b.observeErr = nil })
		time.Sleep(10 * time.Second)
		if got := r.lastState(); !got.Converged || got.Stale {
			t.Errorf("after Observe recovered: %s, stale: %t", got, got.Stale)
		}
	})
}

func TestReconciler_ReplacesValueNotWrittenByBaton(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		b.withLock(func() { b.observeErr = fmt.Errorf("the key holds nonsense: %w", endpoint.ErrUnmanagedTarget) })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if got := r.lastState(); b.sets < 2 || got.Converged || got.RepairCount != 1 {
			t.Errorf("%d calls of Set, %s, repaired %d times", b.sets, got, got.RepairCount)
		}
		b.withLock(func() { b.observeErr = nil })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if got := r.lastState(); !got.Converged || got.Problem != nil {
			t.Errorf("after it was replaced: %s", got)
		}
	})
}

func TestReconciler_UndoesLateWriteFromOldEpoch(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		r.SetTarget(targetDB2())
		synctest.Wait()
		b.withLock(func() { b.target = targetDB1() })
		time.Sleep(time.Second) // the initial retry delay, not the steady-state interval
		synctest.Wait()
		if !b.target.HasSameNode(targetDB2()) {
			t.Errorf("the endpoint points to %s", b.target)
		}
	})
}

func TestReconciler_ReportsFailureAndRetriesWithBackoff(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{setErr: errors.New("the zone refuses updates")}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(20*time.Second + time.Millisecond) // attempts at 0, 1, 3, 7 and 15 s
		synctest.Wait()
		got := r.lastState()
		if got.Converged || got.Attempts != 5 {
			t.Errorf("%d attempts, want 5", got.Attempts)
		}
		if want := "board points to nowhere, expected db1: set target: the zone refuses updates"; got.String() != want {
			t.Errorf("got %q, want %q", got, want)
		}
		b.withLock(func() { b.setErr = nil })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if got := r.lastState(); !got.Converged || got.Problem != nil {
			t.Errorf("after the error was cleared: %s", got)
		}
	})
}

func TestReconciler_FailedObserveChangesNothing(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		synctest.Wait()
		b.withLock(func() { b.observeErr = http.ErrServerClosed })
		time.Sleep(time.Minute)
		synctest.Wait()
		got := r.lastState()
		if b.sets != 1 || !got.Converged || !errors.Is(got.Problem, http.ErrServerClosed) {
			t.Errorf("%d calls of Set, %s", b.sets, got)
		}
		if want := "board pointed to db1 when last observed: read target: http: Server closed"; got.String() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReconciler_JoinsErrorsOnOneLine(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		cause := errors.New("connection refused")
		b := &fakeEndpoint{setErr: errors.Join(fmt.Errorf("query 10.0.0.1: %w", cause), errors.New("query 10.0.0.2: no response"))}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		synctest.Wait()
		got := r.lastState()
		if want := "board points to nowhere, expected db1: set target: query 10.0.0.1: connection refused; query 10.0.0.2: no response"; got.String() != want || !errors.Is(got.Problem, cause) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReconciler_TimesOutHangingEndpoint(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{hangs: true}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(2*time.Second + time.Millisecond) // Set and Observe each time out after one second
		synctest.Wait()
		if want := "board: current target is unknown, expected db1: set target: no response within 1s"; r.lastState().String() != want {
			t.Errorf("got %q, want %q", r.lastState(), want)
		}
	})
}

func TestReconciler_CancelsWorkWhenTargetIsCleared(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{hangs: true}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		synctest.Wait()
		b.withLock(func() { b.hangs = false })
		r.SetTarget(endpoint.Target{})
		synctest.Wait()
		if b.inFlight != 0 || b.sets != 0 || r.lastState().Want.Node != "" {
			t.Errorf("%d calls in flight, %d completed, %s", b.inFlight, b.sets, r.lastState())
		}
		time.Sleep(time.Minute)
		if b.sets != 0 {
			t.Error("Set was called although there is no target")
		}
	})
}

func TestReconciler_StopsIfEndpointHasNewerEpoch(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{setErr: &endpoint.StaleEpochError{Endpoint: "board", Requested: 1, Known: 2}}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := r.lastState(); got.Attempts != 1 {
			t.Errorf("%d attempts", got.Attempts)
		}
	})
}

func TestReconciler_RepeatsSetOnUnobservableEndpoint(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{observeErr: endpoint.ErrUnobservable}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		synctest.Wait()
		got := r.lastState()
		if want := "board was set to db1, but cannot be verified"; got.String() != want || !got.SetUnverified || got.Converged ||
			got.Observed || got.Problem != nil {
			t.Errorf("got %q, want %q: %+v", got, want, got)
		}
		time.Sleep(time.Second + 2*time.Second + 4*time.Second + 8*time.Second + 8*time.Second)
		synctest.Wait()
		if b.sets != 6 {
			t.Errorf("Set was called %d times, want 6", b.sets)
		}
		b.withLock(func() { b.setErr = errors.New("the queue is full") })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if want := "board: current target is unknown, expected db1: set target: the queue is full"; r.lastState().String() != want || r.lastState().SetUnverified {
			t.Errorf("got %q, want %q", r.lastState(), want)
		}
		b.withLock(func() { b.setErr = nil })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if !r.lastState().SetUnverified || r.lastState().Problem != nil {
			t.Errorf("after the error was cleared: %+v", r.lastState())
		}
	})
}

// retryAfterError is an error that requests a delay before the next attempt.
type retryAfterError struct{ time.Duration }

func (b retryAfterError) Error() string             { return "not now" }
func (b retryAfterError) RetryAfter() time.Duration { return b.Duration }

func TestReconciler_LimitsRetryAfterToOneMinute(t *testing.T) {
	for retryAfter, want := range map[time.Duration]int64{0: 4, 25 * time.Second: 2,
		time.Hour: 1} { // retries after 1, 3 and 7 s; after 25 s; after one minute
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			b := &failingEndpoint{err: retryAfterError{retryAfter}}
			r := startReconciler(t, b)
			r.SetTarget(targetDB1())
			time.Sleep(14 * time.Second)
			if retryAfter > 0 {
				time.Sleep(16 * time.Second)
			}
			synctest.Wait()
			if tries := b.tries.Load(); tries != want {
				t.Errorf("with Retry-After %s: %d attempts, want %d", retryAfter, tries, want)
			}
			time.Sleep(31 * time.Second)
			synctest.Wait()
			if b.tries.Load() <= want {
				t.Errorf("with Retry-After %s: no retry", retryAfter)
			}
		})
	}
}

// failingEndpoint fails every Set call and counts the calls.
type failingEndpoint struct {
	err   error
	tries atomic.Int64
}

func (c *failingEndpoint) Set(context.Context, endpoint.Target) error { c.tries.Add(1); return c.err }

func (c *failingEndpoint) Observe(context.Context) (endpoint.Target, error) {
	return endpoint.Target{}, errors.New("not known")
}

// fakeMaintainer is a fakeEndpoint that implements endpoint.PeriodicMaintainer.
type fakeMaintainer struct {
	*fakeEndpoint
	maintained  []endpoint.Target
	maintainErr error
}

func (t *fakeMaintainer) DoPeriodicWork(ctx context.Context, target endpoint.Target) error {
	return t.call(ctx, &t.maintainErr, func() { t.maintained = append(t.maintained, target) })
}

func TestReconciler_DoesPeriodicWorkAfterConverging(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeMaintainer{fakeEndpoint: &fakeEndpoint{setErr: errors.New("the zone refuses updates")}}
		r := startReconciler(t, b)
		r.SetTarget(targetDB1())
		time.Sleep(500 * time.Millisecond)
		synctest.Wait()
		if len(b.maintained) != 0 {
			t.Error("Maintain was called before the endpoint converged")
		}
		b.withLock(func() { b.setErr = nil })
		time.Sleep(time.Minute)
		synctest.Wait()
		if len(b.maintained) < 2 || !b.maintained[0].HasSameNode(targetDB1()) || b.maintained[0].Epoch != 1 {
			t.Errorf("Maintain was called %d times: %v", len(b.maintained), b.maintained)
		}
		b.withLock(func() { b.maintainErr = errors.New("the zone refuses updates") })
		time.Sleep(10 * time.Second)
		synctest.Wait()
		got := r.lastState()
		if want := "board pointed to db1 when last observed: maintain endpoint: the zone refuses updates"; got.String() != want || !got.Converged {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// fakeHostLocal is a fakeEndpoint that implements endpoint.HostLocalEndpoint.
type fakeHostLocal struct {
	fakeEndpoint
	standBys   int
	standByErr error
}

func (a *fakeHostLocal) EnsureStandbyState(ctx context.Context) error {
	return a.call(ctx, &a.standByErr, func() { a.target, a.standBys = endpoint.Target{}, a.standBys+1 })
}

func TestReconciler_PutsLocalEndpointOnStandbyIfNoTarget(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		a := &fakeHostLocal{}
		r := startReconciler(t, a)
		synctest.Wait()
		a.withLock(func() {
			if a.standBys != 1 || a.sets != 0 {
				t.Errorf("at first: %d calls of EnsureStandbyState, %d of Set", a.standBys, a.sets)
			}
		})

		r.SetTarget(targetDB1())
		time.Sleep(time.Minute)
		synctest.Wait()
		a.withLock(func() {
			if a.standBys != 1 || !a.target.HasSameNode(targetDB1()) {
				t.Errorf("while this host is the target: %d calls of EnsureStandbyState, the endpoint points to %s", a.standBys, a.target)
			}
		})

		a.withLock(func() { a.standByErr = errors.New("the router does not respond") })
		r.SetTarget(endpoint.Target{})
		synctest.Wait()
		if want := "board is not ready to point to this host: enter standby: the router does not respond"; r.lastState().String() != want {
			t.Errorf("got %q, want %q", r.lastState(), want)
		}
		a.withLock(func() { a.standByErr = nil })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		a.withLock(func() {
			if got := r.lastState(); got.Problem != nil || a.target.Node != "" {
				t.Errorf("after the error was cleared: %s, the endpoint points to %s", got, a.target)
			}
		})
	})
}

// fakeStatusReporter is a fakeEndpoint that reports the number of Observe calls as its status text.
type fakeStatusReporter struct {
	fakeEndpoint
	observeCalls int
}

func (c *fakeStatusReporter) Observe(ctx context.Context) (endpoint.Target, error) {
	c.observeCalls++
	return c.fakeEndpoint.Observe(ctx)
}

func (c *fakeStatusReporter) StatusText() string {
	return fmt.Sprintf("observed %d times", c.observeCalls)
}

func TestReconciler_ReportsStatusTextOfLastPoll(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		r := startReconciler(t, &fakeStatusReporter{})
		r.SetTarget(targetDB1())
		synctest.Wait()
		if got := r.lastState(); got.StatusText != "observed 1 times" || !got.Converged {
			t.Errorf("%+v", got)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if got := r.lastState(); got.StatusText != "observed 2 times" {
			t.Errorf("%+v", got)
		}
	})
}

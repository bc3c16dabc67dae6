package endpoint_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/httpclient"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRehearsal_ReportsOnlyLastingLackOfAccess(t *testing.T) {
	for err, isProblem := range map[error]bool{errors.New("denied"): true, endpoint.ErrUnmanagedTarget: false, endpoint.ErrUnobservable: false,
		&httpclient.StatusError{Status: 429, RetryDelay: time.Second}: false} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			b := &fakeEndpoint{observeErr: err}
			r := startReconciler(t, b)
			r.SetCandidate("db2")
			if synctest.Wait(); r.lastState().AccessProblem != nil {
				t.Errorf("%v is reported after one failure", err)
			}
			time.Sleep(time.Minute)
			if got := r.lastState(); (got.AccessProblem != nil) != isProblem || got.Problem != nil {
				t.Errorf("%v: the state is %#v", err, got)
			}
			b.withLock(func() { b.observeErr = nil })
			if r.RehearseNow(t.Context()); r.lastState().AccessProblem != nil || b.sets != 0 {
				t.Errorf("after the repair: %v, and %d calls of Set", r.lastState().AccessProblem, b.sets)
			}
		})
	}
}

func TestRehearsal_DoesNotDelayNewTarget(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &fakeEndpoint{hangs: true}
		r := startReconciler(t, b)
		r.SetCandidate("db2")
		if synctest.Wait(); b.inFlight != 1 {
			t.Fatal("no rehearsal is running")
		}
		b.withLock(func() { b.hangs = false })
		r.SetTarget(targetDB2())
		if synctest.Wait(); !r.lastState().Converged {
			t.Error(r.lastState())
		}
	})
}

// readCounter is an endpoint with a quota that counts its reads.
type readCounter struct {
	fakeEndpoint
	reads atomic.Int64
}

func (*readCounter) RecheckDelays() []time.Duration { return nil }

func (c *readCounter) Observe(ctx context.Context) (endpoint.Target, error) {
	c.reads.Add(1)
	return c.fakeEndpoint.Observe(ctx)
}

func TestRehearsal_UsesLittleQuota(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		b := &readCounter{}
		r := startReconciler(t, b, func(r *endpoint.Reconciler) { r.Timing.PollInterval = 5 * time.Minute })
		expectReads := func(who string, period time.Duration, want int64) {
			t.Helper()
			time.Sleep(period)
			if got := b.reads.Swap(0); got != want {
				t.Errorf("%s: %d reads in %s, want %d", who, got, period, want)
			}
		}
		expectReads("no candidate", time.Hour, 0)
		r.SetCandidate("db2")
		expectReads("a candidate", 50*time.Minute, 2)
		for range 100 {
			r.RehearseNow(t.Context())
		}
		expectReads("many dry runs", time.Second, 1)
		r.SetTarget(targetDB2())
		expectReads("a new primary", time.Second, 1)
		r.SetTarget(endpoint.Target{})
		expectReads("a former primary", 20*time.Minute, 0)
	})
}

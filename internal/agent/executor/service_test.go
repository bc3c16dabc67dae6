package executor

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// newServiceHost returns an active service node whose listed operations fail. It has no process and
// no database, so a step that used them would panic.
func newServiceHost(failing ...string) (*fakeHost, *Host) {
	s := &fakeHost{isService: true, fails: map[string]bool{}, bound: []string{"10.0.0.60"}}
	for _, operation := range failing {
		s.fails[operation] = true
	}
	h := s.host()
	h.Process, h.Observe = nil, nil
	h.Gate.(*fakeGate).mode = reconcile.GateOpenLeased
	return s, h
}

func TestServiceFence_HandlesFailureOfEachOperation(t *testing.T) {
	for name, tt := range map[string]struct {
		failing     []string
		want        []string
		fenced      cluster.Epoch
		fails       bool
		keepsTheVIP bool
	}{
		"nothing fails": {want: []string{"close the gate", "report fenced", "reset the clients", "mute"}, fenced: 5, keepsTheVIP: true},
		"the VIP cannot be muted": {failing: []string{"mute"},
			want: []string{"close the gate", "report fenced", "reset the clients", "mute", "drop"}, fenced: 5},
		"the gate cannot be closed": {failing: []string{"close the gate"},
			want: []string{"close the gate", "reset the clients", "drop"}, fails: true},
		"neither the gate nor the resets work": {failing: []string{"close the gate", "reset the clients"},
			want: []string{"close the gate", "reset the clients", "drop"}, fails: true},
		"the VIP cannot be removed either": {failing: []string{"close the gate", "drop"},
			want: []string{"close the gate", "reset the clients", "drop"}, fails: true, keepsTheVIP: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, h := newServiceHost(tt.failing...)
			r, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
			if !slices.Equal(s.calls, tt.want) {
				t.Errorf("got the operations %q, want %q", s.calls, tt.want)
			}
			if r.FencedEpoch != tt.fenced || (err != nil) != tt.fails || (len(r.Addresses.Bound) > 0) != tt.keepsTheVIP {
				t.Errorf("got fenced epoch %d, VIPs %v, error %v", r.FencedEpoch, r.Addresses.Bound, err)
			}
		})
	}
}

// cancellableSockets fails if its context is cancelled, as the kernel interface does.
type cancellableSockets struct{ fakeSockets }

func (s cancellableSockets) DestroyClients(ctx context.Context) (int, error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	return s.fakeSockets.DestroyClients(ctx)
}

func TestServiceFence_ResetsClientsAfterCancellation(t *testing.T) {
	s, h := newServiceHost()
	ctx, cancel := context.WithCancelCause(t.Context())
	h.Sockets, h.OnFenced = cancellableSockets{fakeSockets{s}}, func(cluster.Epoch) { cancel(ErrStepCancelled) }
	if r, err := h.ExecuteStep(ctx, reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5}); err != nil || r.ClientsReset != 5 {
		t.Errorf("clients were reset for epoch %d after %q, error %v", r.ClientsReset, s.calls, err)
	}
}

// virtualTime reads the clock of package synctest.
type virtualTime struct{ RealRuntime }

func (virtualTime) Now() cluster.Instant { return cluster.Instant(time.Now().UnixNano()) }

// runInBubble runs a subtest under package synctest.
func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { testsuite.RunInVirtualTime(t, test) })
}

func TestServiceDrain_LetsRequestsFinishBeforePausingClients(t *testing.T) {
	for name, tt := range map[string]struct{ busyFor, wantWait time.Duration }{
		"idle clients":            {0, 0},
		"a short request":         {10 * time.Millisecond, 10 * time.Millisecond},
		"clients that never rest": {time.Hour, serviceDrainTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				s, h := newServiceHost()
				begun := time.Now()
				h.Time = virtualTime{}
				h.CountActiveConns = func(context.Context, time.Duration) (int, error) {
					if !slices.Equal(s.calls, []string{"pause new connections"}) {
						t.Errorf("the drain waits after %q", s.calls)
					}
					if time.Since(begun) < tt.busyFor {
						return 1, nil
					}
					return 0, nil
				}
				r, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepDrain, Epoch: 5})
				if err != nil || r.FinalPosition == nil || r.FinalPosition.Epoch != 5 || r.Gate.Mode != reconcile.GateClientsPaused ||
					!r.Addresses.ARPSilenced {
					t.Fatalf("got %+v, error %v", r, err)
				}
				if want := []string{"pause new connections", "hold all", "mute"}; !slices.Equal(s.calls, want) || time.Since(begun) != tt.wantWait {
					t.Errorf("got %q after %s, want %q after %s", s.calls, time.Since(begun), want, tt.wantWait)
				}
			})
		})
	}
}

// ignoredHoldGate reports success without pausing the clients.
type ignoredHoldGate struct{ Gate }

func (ignoredHoldGate) PauseClientTraffic(context.Context, bool) error { return nil }

// The other node takes over as soon as the final position is reported.
func TestServiceDrain_DoesNotCompleteUnlessClientsAreBlocked(t *testing.T) {
	for name, breakHost := range map[string]func(*fakeHost, *Host, context.CancelFunc){
		"the gate fails":        func(s *fakeHost, _ *Host, _ context.CancelFunc) { s.fails["hold all"] = true },
		"the gate stays open":   func(_ *fakeHost, h *Host, _ context.CancelFunc) { h.Gate = ignoredHoldGate{h.Gate} },
		"the step is cancelled": func(_ *fakeHost, _ *Host, cancel context.CancelFunc) { cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			s, h := newServiceHost()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			breakHost(s, h, cancel)
			r, err := h.ExecuteStep(ctx, reconcile.Step{StepKind: reconcile.StepDrain, Epoch: 5})
			if err == nil || r.FinalPosition != nil || !slices.Contains(s.calls, "resume new connections") {
				t.Errorf("got the final position %v after %q, error %v", r.FinalPosition, s.calls, err)
			}
		})
	}
}

func TestServiceCluster_RefusesDatabaseSteps(t *testing.T) {
	for _, kind := range []reconcile.StepKind{reconcile.StepGateReadOnly, reconcile.StepStartServer, reconcile.StepSetWritable,
		reconcile.StepReplicate, reconcile.StepWriteEpochMarker, reconcile.StepCatchUp, reconcile.StepReclone, reconcile.StepBackfill} {
		s, h := newServiceHost()
		if r, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: kind}); err == nil || len(s.calls) > 0 || r.Gate.Mode != reconcile.GateOpenLeased {
			t.Errorf("step %s: got error %v after %q, and the gate is %s", kind, err, s.calls, r.Gate.Mode)
		}
	}
}

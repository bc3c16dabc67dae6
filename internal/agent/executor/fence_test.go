package executor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// Enabling read_only would wait for the commits that hang on a failed disk. The test provides no
// database, so any SQL would panic.
func TestFence_SkipsSQLIfWritesHang(t *testing.T) {
	s := &fakeHost{fails: map[string]bool{}, alive: true, running: true}
	h := s.host()
	h.WriteTimedOut = func() bool { return true }
	done, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
	if err != nil {
		t.Fatal(err)
	}
	if done.FencedEpoch != 5 || !slices.Contains(s.calls, "kill the server") {
		t.Errorf("fenced %d after %v", done.FencedEpoch, s.calls)
	}
}

// cancellingServer cancels the step while a session is being opened, as the main loop or a stopping
// agent would.
type cancellingServer struct {
	db.Server
	cancel func()
}

func (g cancellingServer) Session(ctx context.Context) (db.Session, error) {
	g.cancel()
	<-ctx.Done()
	return nil, ctx.Err()
}

// The main loop cancels a fence once it has seen that no client can write, so the server is not
// killed. A stopping agent has no such evidence, so the server is killed.
func TestFence_CancelledStepDoesNotKillServer(t *testing.T) {
	for name, tt := range map[string]struct {
		why    error
		killed bool
	}{
		"cancelled by the loop": {ErrStepCancelled, false},
		"the agent stops":       {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{fails: map[string]bool{}, alive: true, running: true}
			h := s.host()
			ctx, cancel := context.WithCancelCause(t.Context())
			h.Database = cancellingServer{cancel: func() { cancel(tt.why) }}
			_, err := h.ExecuteStep(ctx, reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
			if killed := slices.Contains(s.calls, "kill the server"); killed != tt.killed || !killed && err == nil {
				t.Errorf("killed: %t after %v, error: %v", killed, s.calls, err)
			}
		})
	}
}

// TestFence_HandlesFailureOfEachOperation checks the operations and the result of a fence when individual operations fail.
func TestFence_HandlesFailureOfEachOperation(t *testing.T) {
	for name, tt := range map[string]struct {
		refused []string
		calls   string
		fenced  cluster.Epoch
		wantErr bool // the step fails, so it is retried with backoff
	}{
		"all operations succeed": {nil, "close the gate, reset the clients, mute, kill the server", 5, false},
		"a VIP that cannot be muted is removed": {[]string{"mute"},
			"close the gate, reset the clients, mute, drop, kill the server", 5, false},
		"a VIP that cannot be removed does not block the rest": {[]string{"mute", "drop"},
			"close the gate, reset the clients, mute, drop, kill the server", 5, true},
		"the gate does not close: not fenced": {[]string{"close the gate"}, "close the gate", 0, true},
		"a failed client reset does not stop the fence": {[]string{"reset the clients"},
			"close the gate, reset the clients, mute, kill the server", 5, false},
		"a server that cannot be killed is not fenced": {[]string{"kill the server"},
			"close the gate, reset the clients, mute, kill the server", 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{fails: map[string]bool{}, bound: []string{"10.0.0.9"}, alive: true}
			for _, r := range tt.refused {
				s.fails[r] = true
			}
			done, err := s.host().ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})

			// The VIPs and the server are handled concurrently, so normalize the order.
			i := slices.Index(s.calls, "kill the server")
			if i >= 0 {
				s.calls = append(slices.Delete(s.calls, i, i+1), "kill the server")
			}
			if got := strings.Join(s.calls, ", "); got != tt.calls {
				t.Errorf("got calls %q, want %q", got, tt.calls)
			}
			if done.FencedEpoch != tt.fenced || (err != nil) != tt.wantErr {
				t.Errorf("fenced %d, error %v; want %d and an error: %t", done.FencedEpoch, err, tt.fenced, tt.wantErr)
			}
		})
	}
}

// With a dead server behind a closed gate no client can write, so the other nodes need not wait for
// the rest of the fence.
func TestFence_ReportsDeadServerAsFencedBeforeResettingClients(t *testing.T) {
	s := &fakeHost{fails: map[string]bool{}}
	if _, err := s.host().ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5}); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(s.calls, ", "); got != "close the gate, report fenced, reset the clients, mute" {
		t.Errorf("got calls: %s", got)
	}
}

// Without an error, the step would be repeated without backoff.
func TestFence_FailsIfVIPIsStillAnnounced(t *testing.T) {
	s := &fakeHost{bound: []string{"10.0.0.9"}}
	h := s.host()
	h.Addresses = unmutableVIPs{fakeVIPs{s}}
	if done, err := h.fence(t.Context(), 5); err == nil || done.FencedEpoch != 5 {
		t.Errorf("got %v; the address is still announced", err)
	}
}

type unmutableVIPs struct{ fakeVIPs }

func (unmutableVIPs) SuppressARP(context.Context) error { return nil }

// firstEpochServer is a fake server without Baton's schema, whose first commit is not acknowledged.
type firstEpochServer struct {
	db.Server
	waits chan struct{} // closed once EnsureSchema is waiting
	acked chan struct{}
}

func (f *firstEpochServer) WriteEpochMarker(context.Context, cluster.Epoch, cluster.NodeName) error {
	select {
	case <-f.acked:
		return nil
	default:
		return errors.New("no such table")
	}
}

func (f *firstEpochServer) EnsureSchema(context.Context) error {
	close(f.waits)
	<-f.acked
	return nil
}

func (f *firstEpochServer) Session(context.Context) (db.Session, error) {
	return acceptingSession{}, nil
}

type acceptingSession struct{ db.Session }

func (acceptingSession) SetReadOnly(context.Context, bool, time.Duration) error { return nil }

// Creating the schema waits for an acknowledgement, which may never arrive.
func TestFirstTransactionOfNewPrimary_DoesNotBlockSettingReadOnly(t *testing.T) {
	f := &firstEpochServer{waits: make(chan struct{}), acked: make(chan struct{})}
	h := (&fakeHost{}).host()
	h.Database = f
	marked := make(chan error, 1)
	go func() {
		_, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepWriteEpochMarker, Epoch: 5})
		marked <- err
	}()
	<-f.waits
	stepDone := make(chan error, 1)
	go func() {
		_, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepSetReadOnly})
		stepDone <- err
	}()
	select {
	case err := <-stepDone:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("other steps are blocked while the schema creation waits")
	}

	close(f.acked)
	if err := <-marked; err != nil {
		t.Error(err)
	}
}

// Resets cannot be sent after the VIPs are removed. The step reports the clients as reset only if
// that succeeded, because the next primary relies on it.
func TestVIPRemoval_ResetsClientConnectionsFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		step    reconcile.StepKind
		refused string
		calls   string
		reset   cluster.Epoch
	}{
		"a release": {reconcile.StepReleaseAddresses, "", "reset the clients, drop, resume new connections", 7},
		"a release whose client reset fails": {reconcile.StepReleaseAddresses, "reset the clients",
			"reset the clients, drop, resume new connections", 0},
		"a release that fails": {reconcile.StepReleaseAddresses, "drop", "reset the clients, drop", 0},
		"a fence": {reconcile.StepFence, "",
			"close the gate, report fenced, reset the clients, mute", 5},
		"a fence whose client reset fails": {reconcile.StepFence, "reset the clients",
			"close the gate, report fenced, reset the clients, mute", 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := &fakeHost{fails: map[string]bool{tt.refused: true}, bound: []string{"10.0.0.9"}}
			h := s.host()
			done, err := h.ExecuteStep(t.Context(), reconcile.Step{StepKind: tt.step, Epoch: 5})
			if (err != nil) != (tt.refused == "drop") {
				t.Errorf("unexpected result: %v", err)
			}
			if calls := strings.Join(s.calls, ", "); calls != tt.calls || done.ClientsReset != tt.reset {
				t.Errorf("got calls %s and clients reset in epoch %d; want %s and %d", calls,
					done.ClientsReset, tt.calls, tt.reset)
			}
		})
	}
}

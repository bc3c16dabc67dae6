package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// stubProcess is a fake server process that only reports whether it is alive.
type stubProcess struct {
	Process
	alive bool
}

func (p stubProcess) Alive() bool                     { return p.alive }
func (stubProcess) ExitState() (ending, ordered bool) { return false, false }
func (stubProcess) IsSuspended() bool                 { return false }

type stubSockets struct{}

func (stubSockets) DestroyClients(context.Context) (int, error)           { return 0, nil }
func (stubSockets) CountConnsWithUnreadData(context.Context) (int, error) { return 0, nil }

// newStubStepRunner returns the stepRunner of a host whose server is not running.
func newStubStepRunner() *stepRunner {
	no := func() bool { return false }
	recorder := timeline.NewRecorder(timeline.Options{Node: "db1", Clock: "boot", Now: clock.Now})
	return &stepRunner{timeline: recorder, Host: &executor.Host{
		Self: "db1", Log: slog.New(slog.DiscardHandler), Time: executor.RealRuntime{}, BeginTimelineEvent: recorder.StartStepTimer,
		SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex),
		Gate: &gateWithoutFirewall{}, Lease: &leaseRenewer{holder: node.LeaseHolder{Self: "db1"}}, Sockets: stubSockets{},
		PendingConns: &clientconn.PendingConns{Gate: func() *fence.Gate { return nil }},
		Addresses:    noopVIPs{}, Process: stubProcess{},
		Settings: func() cluster.Settings { return cluster.Settings{} }, IsServerHung: no, WriteTimedOut: no,
		OnFenced: func(cluster.Epoch) {}, ReportProgress: func(string) {},
		Observe: func(context.Context) (cluster.ServerFact, error) { return cluster.ServerFact{}, nil },
	}}
}

// A caller with a short deadline, such as a fence with 250 ms, must not wait for another reading
// that hangs.
func TestServerObserver_WaitingCallerGivesUpAtItsDeadline(t *testing.T) {
	reads := make(chan struct{})
	o := &serverObserver{pid: func() int { return 1 }, hangTimeout: func() time.Duration { return time.Hour },
		log: slog.New(slog.DiscardHandler), readSlot: make(chan struct{}, 1), process: stubProcess{alive: true},
		report: func(cluster.ServerFact, cluster.Instant) {},
		read: func(ctx context.Context) (cluster.ServerFact, string, error) {
			close(reads)
			<-ctx.Done()
			return cluster.ServerFact{}, "", ctx.Err()
		}}

	first, end := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() { defer close(over); _, _ = o.observe(first) }()
	<-reads
	shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	gaveUp := make(chan error, 1)
	go func() { _, err := o.observe(shortCtx); gaveUp <- err }()
	select {
	case err := <-gaveUp:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("the caller waited for another reading beyond its own deadline")
	}

	end()
	<-over
}

type cuttingGate struct{ *gateWithoutFirewall }

func (g cuttingGate) BlockReplicas(context.Context, ...cluster.NodeName) error { return nil }

// A cut occupies the gate's lane while it waits for a hung server to report its position. The fence
// needs the same lane and must cancel the cut.
func TestFence_DoesNotWaitForReplicationBlockStep(t *testing.T) {
	h := newStubStepRunner()
	h.Gate = cuttingGate{&gateWithoutFirewall{}}
	o := &serverObserver{pid: func() int { return 1 },
		hangTimeout: func() time.Duration { return time.Hour }, readSlot: make(chan struct{}, 1)}
	o.readSlot <- struct{}{} // simulates a reading that hangs
	waits := make(chan struct{})
	h.Observe = func(ctx context.Context) (cluster.ServerFact, error) {
		close(waits)
		return o.observe(ctx)
	}
	l := &stepQueueRunner{performStep: h.performStep, results: make(chan stepResult, 2), timeline: h.timeline, log: h.Log,
		cancelFuncs: map[reconcile.Lane]context.CancelFunc{}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	next := func() stepResult {
		select {
		case f := <-l.results:
			l.finishStep(f, clock.Now())
			return f
		case <-ctx.Done():
			t.Fatal("the gate's lane is blocked")
		}
		panic("not reached")
	}

	l.setDesiredSteps(t.Context(), []reconcile.Step{{StepKind: reconcile.StepBlockReplication, Lane: reconcile.LaneGate,
		Nodes: []cluster.NodeName{"db3"}}}, clock.Now())
	<-waits
	fence := []reconcile.Step{{StepKind: reconcile.StepFence, Lane: reconcile.LaneGate, Epoch: 5, Urgent: true}}
	l.setDesiredSteps(t.Context(), fence, clock.Now())
	if f := next(); f.step.StepKind != reconcile.StepBlockReplication || f.err == nil || f.result.PositionAfterBlock != nil {
		t.Errorf("%s ended with %v: want the cut to fail without a position", f.step.StepKind, f.err)
	}
	l.setDesiredSteps(t.Context(), fence, clock.Now())
	if f := next(); f.step.StepKind != reconcile.StepFence || f.err != nil {
		t.Errorf("%s ended with %v", f.step.StepKind, f.err)
	}
	l.runningSteps.Wait()
}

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

// quietProcess is a server's process of which nothing is asked but whether it lives.
type quietProcess struct {
	Process
	alive bool
}

func (p quietProcess) Alive() bool                  { return p.alive }
func (quietProcess) Ending() (ending, ordered bool) { return false, false }
func (quietProcess) Stopped() bool                  { return false }

type quietSockets struct{}

func (quietSockets) DestroyClients(context.Context) (int, error) { return 0, nil }
func (quietSockets) Unread(context.Context) (int, error)         { return 0, nil }

// quietExecutor is that of a host whose server does not run.
func quietExecutor() *stepRunner {
	no := func() bool { return false }
	recorder := timeline.NewRecorder(timeline.Options{Node: "db1", Clock: "boot", Now: clock.Now})
	return &stepRunner{timeline: recorder, Host: &executor.Host{
		Self: "db1", Log: slog.New(slog.DiscardHandler), Time: executor.RealTime{}, BeginSpan: recorder.Timed,
		SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex),
		Gate: &weakGate{}, Lease: &keeper{keeps: node.LeaseHolder{Self: "db1"}}, Sockets: quietSockets{},
		PendingConns: &clientconn.Newcomers{Gate: func() *fence.Gate { return nil }},
		Addresses:    noAddresses{}, Process: quietProcess{},
		Settings: func() cluster.Settings { return cluster.Settings{} }, Hung: no, WriteTimedOut: no,
		OnFenced: func(cluster.Epoch) {}, ReportProgress: func(string) {},
		Observe: func(context.Context) (cluster.ServerFact, error) { return cluster.ServerFact{}, nil },
	}}
}

// TestWhoWaitsForAReadingGivesUpInTime: a reading hangs; a fence has 250 ms.
func TestWhoWaitsForAReadingGivesUpInTime(t *testing.T) {
	reads := make(chan struct{})
	o := &observer{pid: func() int { return 1 }, hang: func() time.Duration { return time.Hour },
		log: slog.New(slog.DiscardHandler), turn: make(chan struct{}, 1), process: quietProcess{alive: true},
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
	hurried, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	gaveUp := make(chan error, 1)
	go func() { _, err := o.observe(hurried); gaveUp <- err }()
	select {
	case err := <-gaveUp:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("it waits for somebody else's reading, whatever its own deadline")
	}

	end()
	<-over
}

type cuttingGate struct{ *weakGate }

func (g cuttingGate) Cut(context.Context, ...cluster.NodeName) error { return nil }

// TestAFenceIsNotHeldUpByACut: a cut waits in the gate's lane for somebody else's
// reading of a server that hangs, to learn its position. The fence needs that lane.
func TestAFenceIsNotHeldUpByACut(t *testing.T) {
	h := quietExecutor()
	h.Gate = cuttingGate{&weakGate{}}
	o := &observer{pid: func() int { return 1 },
		hang: func() time.Duration { return time.Hour }, turn: make(chan struct{}, 1)}
	o.turn <- struct{}{} // the reading that hangs
	waits := make(chan struct{})
	h.Observe = func(ctx context.Context) (cluster.ServerFact, error) {
		close(waits)
		return o.observe(ctx)
	}
	l := &lanes{perform: h.perform, results: make(chan finished, 2), timeline: h.timeline, log: h.Log,
		cancels: map[reconcile.Lane]context.CancelFunc{}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	next := func() finished {
		select {
		case f := <-l.results:
			l.finish(f, clock.Now())
			return f
		case <-ctx.Done():
			t.Fatal("the gate's lane is held up")
		}
		panic("not reached")
	}

	l.want(t.Context(), []reconcile.Step{{StepKind: reconcile.StepCutReplica, Lane: reconcile.LaneGate,
		Nodes: []cluster.NodeName{"db3"}}}, clock.Now())
	<-waits
	fence := []reconcile.Step{{StepKind: reconcile.StepFence, Lane: reconcile.LaneGate, Epoch: 5, Urgent: true}}
	l.want(t.Context(), fence, clock.Now())
	if f := next(); f.step.StepKind != reconcile.StepCutReplica || f.err == nil || f.seen.CutPosition != nil {
		t.Errorf("%s ended with %v: a cut without its position is none", f.step.StepKind, f.err)
	}
	l.want(t.Context(), fence, clock.Now())
	if f := next(); f.step.StepKind != reconcile.StepFence || f.err != nil {
		t.Errorf("%s ended with %v", f.step.StepKind, f.err)
	}
	l.all.Wait()
}

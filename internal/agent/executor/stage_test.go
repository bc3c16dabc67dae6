package executor

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// stage is a host on which steps can be tried: it writes down what is asked of
// it, in order, and refuses what it is told to.
type stage struct {
	mu    sync.Mutex
	asked []string
	fails map[string]bool
	bound []string
	muted bool
	alive bool
	runs  bool // its process is not stopped
}

func (s *stage) ask(what string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = append(s.asked, what)
	if s.fails[what] {
		return errors.New(what + " is refused")
	}
	return nil
}

func (s *stage) host() *Host {
	no := func() bool { return false }
	return &Host{
		Self: "db1", Log: slog.New(slog.DiscardHandler), Time: RealTime{}, InUse: new(sync.Mutex), Opening: new(sync.Mutex),
		Part: func(timeline.Step) func(error) { return func(error) {} },
		Gate: &stageGate{stage: s, mode: reconcile.GateClosed}, Lease: stageLease{},
		Sockets: stageSockets{s}, Newcomers: stageNewcomers{s},
		Addresses: stageAddresses{s}, Process: stageProcess{s}, Hung: no, Silent: no,
		Fenced:  func(cluster.Epoch) { _ = s.ask("tell the others") },
		Observe: func(context.Context) (cluster.ServerFact, error) { return cluster.ServerFact{}, s.ask("observe") },
		Situation: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
			return cluster.Record{Epoch: 7}, nil
		},
	}
}

type stageGate struct {
	Gate  // nil: whatever else is asked of it is a mistake
	stage *stage
	mode  reconcile.GateMode
	out   []cluster.NodeName // those that are cut
}

func (g *stageGate) State(context.Context) (node.GateState, error) {
	return node.GateState{Mode: g.mode, Cut: g.out}, nil
}

func (g *stageGate) Cut(_ context.Context, nodes ...cluster.NodeName) error {
	g.out = nodes
	return nil
}

func (g *stageGate) Close(context.Context) error {
	g.mode = reconcile.GateClosed
	return g.stage.ask("close the gate")
}

func (g *stageGate) OpenReadOnly(context.Context) error {
	g.mode = reconcile.GateOpenRead
	return nil
}

func (g *stageGate) Hold(_ context.Context, answers bool) error {
	what := "hold all"
	if answers {
		what = "hold requests"
	}
	if err := g.stage.ask(what); err != nil {
		return err
	}
	g.mode = reconcile.GateHeld
	return nil
}

func (g *stageGate) Resume(context.Context) error {
	g.mode = reconcile.GateOpenLeased
	return g.stage.ask("go on")
}

// stageLease is held for an hour, whatever the epoch.
type stageLease struct{}

func (stageLease) Until(cluster.Epoch) (cluster.Instant, bool) {
	return RealTime{}.Now().Add(time.Hour), true
}
func (stageLease) OpenGate(context.Context, cluster.Epoch) error { return nil }
func (stageLease) GateShut()                                     {}
func (stageLease) Latch(cluster.Epoch)                           {}

type stageSockets struct{ *stage }

func (s stageSockets) DestroyClients(context.Context) (int, error) {
	return 0, s.ask("reset the clients")
}

func (s stageSockets) Unread(context.Context) (int, error) { return 0, nil }

type stageNewcomers struct{ *stage }

func (n stageNewcomers) Wait(context.Context) error { return n.ask("newcomers wait") }

func (n stageNewcomers) Speechless(context.Context, time.Duration) (int, error) { return 0, nil }

func (n stageNewcomers) GoOn(context.Context) (int, error) { return 1, n.ask("newcomers go on") }

type stageAddresses struct{ *stage }

func (a stageAddresses) Probe(context.Context) error { return a.ask("probe") }

func (a stageAddresses) Bind(context.Context, cluster.Instant, map[string]cluster.NodeName) error {
	return a.ask("bind")
}

func (a stageAddresses) Mute(context.Context) error {
	err := a.ask("mute")
	a.muted = err == nil
	return err
}

func (a stageAddresses) Unmute(context.Context) error {
	a.muted = false
	return nil
}

func (a stageAddresses) Drop(context.Context) error {
	err := a.ask("drop")
	if err == nil {
		a.bound = nil
	}
	return err
}

func (a stageAddresses) Observe(context.Context) ([]string, bool, error) {
	return slices.Clone(a.bound), a.muted, nil
}

type stageProcess struct{ *stage }

func (p stageProcess) Alive() bool   { return p.alive }
func (p stageProcess) Stopped() bool { return !p.runs }
func (p stageProcess) MayKill() bool { return true }
func (p stageProcess) Kill() error   { return p.ask("kill the server") }

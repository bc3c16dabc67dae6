package sim

import (
	"context"
	"log/slog"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// executor joins package execute to a simulated host.
func (a *agent) executor() *executor.Host {
	return &executor.Host{
		Self: a.h.name, Settings: func() cluster.Settings { return a.n.Settings }, Log: slog.New(slog.DiscardHandler),
		Time: hostTime{a}, BeginSpan: func(timeline.Step) func(error) { return func(error) {} },
		Gate: firewall{a}, Lease: leaseHand{a}, Sockets: sockets{a}, PendingConns: newcomers{}, Addresses: virtual{a},
		Process: process{a}, Database: database{a}, OpenReplica: a.openCandidate,
		Observe:       a.observed,
		Hung:          func() bool { return a.n.Server.State == cluster.ServerHung },
		WriteTimedOut: func() bool { return a.failing != 0 },
		ClusterState:  func() (cluster.Record, map[cluster.NodeName]cluster.Fact) { return a.n.Cache.Record, a.peers },
		Source:        func(n cluster.NodeName) db.Source { return db.Source{Node: n} },
		OnFenced: func(e cluster.Epoch) {
			a.w.checkSaid(a.h, node.StepResult{FencedEpoch: e})
			a.n.MarkFenced(e)
			a.observeNow()
			a.after(0, a.look)
		},
		ReportProgress: func(how string) {
			a.n.Progress = how
			a.after(0, a.look)
		},
		SessionUseMu: &lock{w: a.w}, SessionOpenMu: &lock{w: a.w},
	}
}

// observed reads the server, for a step.
func (a *agent) observed(context.Context) (seen cluster.ServerFact, err error) {
	a.w.await(func(goOn func()) {
		a.observe(func(f cluster.ServerFact, came error) {
			seen, err = f, came
			a.w.after(0, goOn)
		})
	})
	return seen, err
}

// begin carries a step out. The agent may die or stand still whenever that waits.
func (a *agent) begin(s reconcile.Step) {
	ctx := &span{h: a.h}
	a.running[s.Lane] = ctx
	a.w.trace(string(a.h.name), "begins %s (epoch %d)", s, s.Epoch)
	a.after(a.w.between(50*time.Microsecond, 500*time.Microsecond), func() {
		a.routine(func() {
			seen, err := a.perform(ctx, s)
			a.after(20*time.Microsecond, func() { a.finished(s, seen, err) })
		})
	})
}

func (a *agent) perform(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepStartServer:
		a.w.after(a.w.between(200*time.Millisecond, 2*time.Second), a.h.srv.start)
		hostTime{a}.Sleep(ctx, a.w.between(200*time.Millisecond, 3*time.Second))
		return node.StepResult{}, ctx.Err()
	case reconcile.StepBackfill:
		return a.backFill(ctx, s)
	case reconcile.StepFetchRelayLog:
		return a.fetchRelayLog(ctx, s)
	case reconcile.StepRewind:
		return a.rewind(ctx, s)
	}
	return a.execute.Perform(ctx, s)
}

// finished tells the loop what came of a step.
func (a *agent) finished(s reconcile.Step, seen node.StepResult, err error) {
	w := a.w
	if err != nil {
		w.trace(string(a.h.name), "fails at %s: %v", s, err)
	}
	delete(a.running, s.Lane)
	a.lanes.MarkFinished(s, err != nil, a.h.clock())
	if err != nil {
		a.n.RecordStepFailure(s)
	}
	w.checkSaid(a.h, seen)
	a.n.ApplyResult(s, seen)

	if seen.FencedEpoch != 0 {
		a.observeNow()
		if w.chaos.over == 0 && w.chance(0.1) {
			w.after(w.between(time.Millisecond, 20*time.Millisecond), func() { w.chaos.strikeAt(AgentKill, a.h) })
		}
	}
	a.look()
}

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

// newExecutor returns an executor that operates on the agent's simulated host.
func (a *agent) newExecutor() *executor.Host {
	return &executor.Host{
		Self: a.h.name, Settings: func() cluster.Settings { return a.n.Settings }, Log: slog.New(slog.DiscardHandler),
		Time: hostTime{a}, BeginTimelineEvent: func(timeline.Step) func(error) { return func(error) {} },
		Gate: firewall{a}, Lease: leaseAdapter{a}, Sockets: clientSockets{a}, PendingConns: noPendingConns{}, Addresses: vipAdapter{a},
		Process: serverProcess{a}, Database: simDatabase{a}, OpenReplica: a.openCandidate,
		Observe:       a.awaitObservation,
		IsServerHung:  func() bool { return a.n.Server.State == cluster.ServerHung },
		WriteTimedOut: func() bool { return a.writesFailingSince != 0 },
		ClusterState:  func() (cluster.Record, map[cluster.NodeName]cluster.Fact) { return a.n.Cache.Record, a.peers },
		Source:        func(n cluster.NodeName) db.Source { return db.Source{Node: n} },
		CompleteCommitWatch: func(context.Context) {
			if s, _ := a.h.srv.fact(); a.h.srv.isResponsive() {
				s.State = cluster.ServerUp
				a.n.CompleteCommitWatch(s.Reading())
			}
		},
		OnFenced: func(e cluster.Epoch) {
			a.w.checkStepResult(a.h, node.StepResult{FencedEpoch: e})
			a.n.MarkFenced(e)
			a.observeNow()
			a.runAfter(0, a.tick)
		},
		ReportProgress: func(how string) {
			a.n.SetProgress(how)
			a.runAfter(0, a.tick)
		},
		SessionUseMu: &coroutineMutex{w: a.w}, SessionOpenMu: &coroutineMutex{w: a.w},
	}
}

// awaitObservation reads the state of the server, and blocks the calling step until the result is
// available.
func (a *agent) awaitObservation(context.Context) (seen cluster.Reading, err error) {
	a.w.await(func(goOn func()) {
		a.observeServer(func(f cluster.ServerFact, observeErr error) {
			if err = observeErr; err == nil {
				seen = f.Reading()
			}
			a.w.scheduleAfter(0, goOn)
		})
	})
	return seen, err
}

// startStep runs a step in a coroutine. The agent may die or freeze whenever the step blocks.
func (a *agent) startStep(s reconcile.Step) {
	ctx := &simContext{h: a.h}
	a.runningSteps[s.Lane] = ctx
	a.w.trace(string(a.h.name), "starting step %s (epoch %d)", s, s.Epoch)
	a.runAfter(a.w.randomDuration(50*time.Microsecond, 500*time.Microsecond), func() {
		a.startCoroutine(func() {
			seen, err := a.performStep(ctx, s)
			a.runAfter(20*time.Microsecond, func() { a.finishStep(s, seen, err) })
		})
	})
}

func (a *agent) performStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepStartServer:
		a.w.scheduleAfter(a.w.randomDuration(200*time.Millisecond, 2*time.Second), a.h.srv.start)
		hostTime{a}.Sleep(ctx, a.w.randomDuration(200*time.Millisecond, 3*time.Second))
		return node.StepResult{}, ctx.Err()
	case reconcile.StepBackfill:
		return a.backFill(ctx, s)
	case reconcile.StepFetchRelayLog:
		return a.fetchRelayLog(ctx, s)
	case reconcile.StepReclone:
		return a.reclone(ctx, s)
	case reconcile.StepRewind:
		return a.rewind(ctx, s)
	}
	return a.stepExecutor.ExecuteStep(ctx, s)
}

// finishStep passes the result of a step to the main loop.
func (a *agent) finishStep(s reconcile.Step, seen node.StepResult, err error) {
	w := a.w
	if err != nil {
		w.trace(string(a.h.name), "step %s failed: %v", s, err)
	}
	delete(a.runningSteps, s.Lane)
	a.lanes.MarkFinished(s, err != nil, a.h.clock())
	if err != nil {
		a.n.RecordStepFailure(s, a.h.clock())
	}
	w.checkStepResult(a.h, seen)
	a.n.ApplyStepResult(s, seen)

	if seen.FencedEpoch != 0 {
		a.observeNow()
		if w.chaos.endedAt == 0 && w.withProbability(0.1) {
			w.scheduleAfter(w.randomDuration(time.Millisecond, 20*time.Millisecond), func() { w.chaos.injectAt(AgentKill, a.h) })
		}
	}
	a.tick()
}

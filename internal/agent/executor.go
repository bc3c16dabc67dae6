package agent

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/agent/binlogfetch"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// stepRunner carries out the steps of this host, in the goroutines of the lanes. Those of
// which a switch consists are package execute's; here is what concerns the data of a
// server as a whole, or the other agents.
type stepRunner struct {
	*executor.Host
	timeline *timeline.Recorder
	process  Process
	starts   func() []string // the command that starts the server

	rejoined func(string) // tells the loop how far a rejoin has come
	cloner   *reclone.Cloner
	diverged *errant.Data
	history  *errant.HistoryWatch
	logs     *binlogfetch.Keeper
	taker    *binlogfetch.Taker
}

// perform carries out one step.
func (e *stepRunner) perform(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepStartServer:
		if why, err := stoppedOnPurpose(ctx, e.starts()); why != "" || err != nil {
			return node.StepResult{StoppedBy: why}, err
		}
		return node.StepResult{}, e.logs.Starting(func() error {
			e.diverged.KeepLog(ctx) // its recovery may drop what nobody else has
			return e.process.Start(ctx)
		})

	case reconcile.StepBackfill:
		f, err := e.taker.Take(ctx, s)
		if err != nil {
			return node.StepResult{}, err
		}
		e.timeline.BackFilled(f)
		return node.StepResult{Done: true}, nil
	case reconcile.StepFetchRelayLog:
		record, _ := e.ClusterState()
		if err := e.taker.TakeRelayLog(ctx, s, record.Required); err != nil {
			return node.StepResult{}, err
		}
		_, err := e.Observe(ctx)
		return node.StepResult{Done: err == nil}, err
	case reconcile.StepReclone, reconcile.StepRewind, reconcile.StepAcceptHistory:
		return e.rejoin(ctx, s)
	}
	return e.Perform(ctx, s)
}

// rejoining tells the loop, and so everybody, how far a rejoin has come.
func (e *stepRunner) rejoining(format string, args ...any) { e.rejoined(fmt.Sprintf(format, args...)) }

// timelineStep is the name under which a step stands in the timeline.
func timelineStep(s reconcile.Step) timeline.Step {
	switch s.StepKind {
	case reconcile.StepGateLease:
		return timeline.StepOpenGate
	case reconcile.StepBindAddresses:
		return timeline.StepAddress
	case reconcile.StepFetchRelayLog:
		return timeline.StepFetch
	case reconcile.StepSetReadOnly:
		return timeline.StepReadOnly
	case reconcile.StepApply:
		if !s.Position.IsZero() && s.Node != "" {
			return timeline.StepFetch
		}
		return timeline.StepApply
	}
	return timeline.Step(s.StepKind)
}

package agent

import (
	"context"
	"log/slog"
	"sync"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// stepResult is the outcome of one step, as reported to the main loop.
type stepResult struct {
	step        reconcile.Step
	result      node.StepResult
	err         error
	isCancelled bool
}

// stepQueueRunner executes the steps that node.StepScheduler schedules, one at a time in each step
// queue. Only the main loop calls its methods.
type stepQueueRunner struct {
	node.StepScheduler
	performStep func(ctx context.Context, s reconcile.Step) (node.StepResult, error)
	results     chan stepResult
	timeline    *timeline.Recorder
	clock       clock.Clock
	log         *slog.Logger

	cancelFuncs  map[reconcile.Lane]context.CancelFunc
	runningSteps sync.WaitGroup
}

// setDesiredSteps starts the desired steps and cancels those that are no longer needed. If a step
// has to wait, it returns the time at which setDesiredSteps must be called again. Otherwise it
// returns 0.
func (l *stepQueueRunner) setDesiredSteps(ctx context.Context, steps []reconcile.Step, now cluster.Instant) (wake cluster.Instant) {
	turn := l.Schedule(steps, now)
	for _, lane := range turn.Cancel {
		l.cancelFuncs[lane]()
	}
	for _, s := range turn.Start {
		l.startStep(ctx, s)
	}
	return turn.WakeAt
}

func (l *stepQueueRunner) startStep(ctx context.Context, s reconcile.Step) {
	ctx, cancel := context.WithCancelCause(ctx)
	l.cancelFuncs[s.Lane] = func() { cancel(executor.ErrStepCancelled) }
	var span *timeline.RunningStep
	if s.RequestID == "" { // a rejoin gets no timeline event: it can take hours and is no failover or switchover
		span = l.timeline.BeginStep(timelineStepName(s), s.String())
	}
	l.log.Debug("step started", "step", s.String(), "epoch", s.Epoch)
	l.runningSteps.Add(1)
	go func() {
		defer l.runningSteps.Done()
		begun := l.clock.Now()
		seen, err := l.performStep(ctx, s)
		abandoned := ctx.Err() != nil
		cancel(nil)
		took := l.clock.Now().Sub(begun)
		switch {
		case err == nil:
			span.End(timeline.OutcomeOK, "")
			l.log.Info("step done", "step", s.String(), "epoch", s.Epoch, "took", took)
		case abandoned:
			span.End(timeline.OutcomeOK, "cancelled: no longer needed")
		default:
			span.End(timeline.OutcomeFailed, err.Error())
			l.log.Warn("step failed, will retry", "step", s.String(), "epoch", s.Epoch, "took", took, "err", err)
		}

		l.results <- stepResult{step: s, result: seen, err: err, isCancelled: abandoned}
	}()
}

// finishStep marks a step as ended, so that its step queue can run the next one.
func (l *stepQueueRunner) finishStep(result stepResult, now cluster.Instant) {
	l.MarkFinished(result.step, result.err != nil, now)
	if result.err != nil && !result.isCancelled {
		l.RecordError(result.step, result.err)
	}
}

// timelineStepName returns the name of a step in the timeline.
func timelineStepName(s reconcile.Step) timeline.Step {
	switch s.StepKind {
	case reconcile.StepGateLease:
		return timeline.StepOpenFirewallGate
	case reconcile.StepBindAddresses:
		return timeline.StepBindVIPs
	case reconcile.StepFetchRelayLog:
		return timeline.StepFetchTransactions
	case reconcile.StepSetReadOnly:
		return timeline.StepSetReadOnly
	case reconcile.StepApply:
		if !s.Position.IsZero() && s.Node != "" {
			return timeline.StepFetchTransactions
		}
		return timeline.StepApplyRelayLog
	}
	return timeline.Step(s.StepKind)
}

package dbhost

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/baton-db/baton/internal/agent/binlogfetch"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// stepRunner executes this host's steps in the goroutines of the step queues. It passes failover
// and switchover steps to package executor. It executes a step itself if the step affects all of
// the server's data or involves other agents.
type stepRunner struct {
	*executor.Host
	timeline   *timeline.Recorder
	process    Process
	detectStop func(context.Context) (string, error) // explains an intentional stop of the server

	onRejoinProgress func(string, cluster.CopyProgress) // reports rejoin progress to the main loop
	cloner           *reclone.Cloner
	errantData       *errant.Manager
	adoption         *adoptionCheck
	gtidHistory      *errant.GTIDHistoryWatcher
	binlogSender     *binlogfetch.Sender
	binlogReceiver   *binlogfetch.Receiver
	rejoinSteps      atomic.Int64 // number of rejoin steps that have returned
}

// performStep executes one step.
func (e *stepRunner) performStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepStartServer:
		if why, err := e.detectStop(ctx); why != "" || err != nil {
			return node.StepResult{StoppedBy: why}, err
		}
		return node.StepResult{}, e.binlogSender.StartUnlessReadingLog(func() error {
			e.errantData.SaveBinlogAfterCrash(ctx) // save the binary log first: crash recovery may drop transactions that only it has
			return e.process.Start(ctx)
		})

	case reconcile.StepBackfill:
		f, err := e.binlogReceiver.BackFill(ctx, s)
		if err != nil {
			return node.StepResult{}, err
		}
		e.timeline.RecordBackFill(f)
		return node.StepResult{Done: true}, nil
	case reconcile.StepFetchRelayLog:
		record, _ := e.ClusterState()
		if err := e.binlogReceiver.FetchRelayLog(ctx, s, record.Required); err != nil {
			return node.StepResult{}, err
		}
		_, err := e.Observe(ctx)
		return node.StepResult{Done: err == nil}, err
	case reconcile.StepReclone, reconcile.StepRewind, reconcile.StepAcceptHistory:
		return e.performAndRecordRejoin(ctx, s)
	}
	return e.ExecuteStep(ctx, s)
}

// performAndRecordRejoin adds the start and the result of a rejoin to the history.
func (e *stepRunner) performAndRecordRejoin(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	record, _ := e.ClusterState()
	j := record.RejoinOf(e.Self)
	if j == nil || j.ID != s.RequestID {
		return node.StepResult{}, fmt.Errorf("the cluster record no longer lists the rejoin %s", s.RequestID)
	}
	e.timeline.RecordRejoin(*j, timeline.OutcomeUnfinished, "")
	result, err := e.performRejoinStep(ctx, s)
	e.rejoinSteps.Add(1)
	switch r := result.Rejoin; {
	case r == nil || r.Finished == nil:
	case r.Finished.Failed != "":
		e.timeline.RecordRejoin(*j, timeline.OutcomeFailed, r.Finished.Failed)
	default:
		e.timeline.RecordRejoin(*j, timeline.OutcomeOK, r.Finished.Detail)
	}
	return result, err
}

// reportRejoinProgress reports the progress of a rejoin to the main loop, which publishes it.
func (e *stepRunner) reportRejoinProgress(format string, args ...any) {
	e.onRejoinProgress(fmt.Sprintf(format, args...), cluster.CopyProgress{})
}

package agent

import (
	"bytes"
	"context"
	"log/slog"
	"os"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// failpoints lets tests kill this agent with SIGKILL at a named point, to check that an agent can
// crash at any step of a failover or switchover. A point is before or after a step ("before
// promote", "after promote"), or before or after a compare-and-swap of the cluster record ("before
// swap promoting", "after swap promoting").
//
// A file contains the name of the point, and is deleted when the point is reached. Without a file,
// as in production, nothing happens.
type failpoints struct {
	file string
	log  *slog.Logger
}

// trigger kills this process if the failpoint file names the given point.
func (i failpoints) trigger(point string) {
	if i.file == "" {
		return
	}
	wanted, err := os.ReadFile(i.file)
	if err != nil || string(bytes.TrimSpace(wanted)) != point {
		return
	}
	if err := os.Remove(i.file); err != nil {
		return // do not kill: a file that stays would kill the agent again after every restart
	}
	i.log.Warn("test failpoint reached: killing this agent", "point", point)
	_ = unix.Kill(os.Getpid(), unix.SIGKILL)
	select {} // wait for the signal to take effect
}

// wrapStep adds a failpoint before and after every step.
func (i failpoints) wrapStep(perform func(context.Context, reconcile.Step) (node.StepResult, error)) func(context.Context,
	reconcile.Step) (node.StepResult, error) {
	if i.file == "" {
		return perform
	}
	return func(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
		i.trigger("before " + string(s.StepKind))
		seen, err := perform(ctx, s)
		if err == nil {
			i.trigger("after " + string(s.StepKind))
		}
		return seen, err
	}
}

// wrapRecordSwap adds a failpoint before and after every compare-and-swap of the cluster record.
func (i failpoints) wrapRecordSwap(swap func(context.Context, recordSwapRequest) (cluster.Revision, error)) func(context.Context,
	recordSwapRequest) (cluster.Revision, error) {
	if i.file == "" {
		return swap
	}
	return func(ctx context.Context, s recordSwapRequest) (cluster.Revision, error) {
		i.trigger("before swap " + string(s.nextRecord.Phase))
		rev, err := swap(ctx, s)
		if err == nil {
			i.trigger("after swap " + string(s.nextRecord.Phase))
		}
		return rev, err
	}
}

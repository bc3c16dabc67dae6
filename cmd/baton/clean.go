package main

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// clean takes away what a dead agent left.
func clean(ctx context.Context, c cli.CleanOptions) (cli.CleanResult, error) {
	agents, err := cleanup.FindRunningAgents()
	if err != nil {
		return cli.CleanResult{}, err
	}
	if len(agents) > 0 {
		return cli.CleanResult{}, cli.AgentRunningError(agents[0])
	}

	report, err := cleanup.Clean(ctx, cleanup.Options{DryRun: c.DryRun, ForceOpen: c.ForceOpen,
		ReadOnly: func(ctx context.Context) (bool, error) {
			if c.Config == nil {
				return false, errors.New("without a configuration it cannot be asked")
			}
			return preflight.IsServerReadOnly(ctx, c.Config)
		}})
	done := cli.CleanResult{DryRun: report.DryRun, Removed: []cli.Leftover{}, Kept: []cli.Leftover{}, ReadOnly: report.ReadOnly}
	for _, t := range report.Removed {
		done.Removed = append(done.Removed, cli.Leftover(t))
	}
	for _, t := range report.Kept {
		done.Kept = append(done.Kept, cli.Leftover(t))
	}
	return done, err
}

package main

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// clean takes away what a dead agent left.
func clean(ctx context.Context, c cli.Cleaning) (cli.Cleaned, error) {
	agents, err := cleanup.Agents()
	if err != nil {
		return cli.Cleaned{}, err
	}
	if len(agents) > 0 {
		return cli.Cleaned{}, cli.StillRuns(agents[0])
	}

	report, err := cleanup.Clean(ctx, cleanup.Options{DryRun: c.DryRun, Open: c.Open,
		ReadOnly: func(ctx context.Context) (bool, error) {
			if c.Config == nil {
				return false, errors.New("without a configuration it cannot be asked")
			}
			return preflight.ReadOnly(ctx, c.Config)
		}})
	done := cli.Cleaned{DryRun: report.DryRun, Removed: []cli.Left{}, Kept: []cli.Left{}, ReadOnly: report.ReadOnly}
	for _, t := range report.Removed {
		done.Removed = append(done.Removed, cli.Left(t))
	}
	for _, t := range report.Kept {
		done.Kept = append(done.Kept, cli.Left(t))
	}
	return done, err
}

package main

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// cleanHost removes the network state that a dead agent left on this host.
func cleanHost(ctx context.Context, c cli.CleanOptions) (cli.CleanResult, error) {
	agents, err := cleanup.FindRunningAgents()
	if err != nil {
		return cli.CleanResult{}, err
	}
	if len(agents) > 0 {
		return cli.CleanResult{}, cli.AgentRunningError(agents[0])
	}

	report, err := cleanup.Clean(ctx, cleanup.Options{DryRun: c.DryRun, ForceOpenGate: c.ForceOpen,
		ReadOnly: func(ctx context.Context) (bool, error) {
			if c.Config == nil {
				return false, errors.New("the server cannot be queried without a configuration")
			}
			return preflight.IsServerReadOnly(ctx, c.Config)
		}})
	result := cli.CleanResult{DryRun: report.DryRun, Removed: []cli.Leftover{}, Kept: []cli.Leftover{}, ReadOnly: report.ReadOnly}
	for _, t := range report.Removed {
		result.Removed = append(result.Removed, cli.Leftover(t))
	}
	for _, t := range report.Kept {
		result.Kept = append(result.Kept, cli.Leftover(t))
	}
	return result, err
}

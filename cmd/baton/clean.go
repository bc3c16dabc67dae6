package main

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/installed"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// cleanHostNetworkState removes the network state that a dead agent left on this host.
func cleanHostNetworkState(ctx context.Context, c cli.CleanOptions) (cli.CleanResult, error) {
	all, err := installed.ListWithAgentScanError()
	if err != nil {
		return cli.CleanResult{}, err
	}
	for _, other := range all {
		// A running agent whose cluster name is unknown may be using any of the network resources.
		if other.PID != 0 && (c.Cluster == "" || other.Name == c.Cluster || other.Name == "") {
			return cli.CleanResult{}, cli.AgentRunningError(other)
		}
	}

	report, err := cleanup.Clean(ctx, cleanup.Options{DryRun: c.DryRun, ForceOpenGate: c.ForceOpen, Cluster: c.Cluster, Config: c.Config,
		ReadOnly: func(ctx context.Context, name string) (bool, error) {
			cfg := c.Config
			if cfg == nil || cfg.Cluster != name {
				own, _ := all.Find(name)
				cfg, _ = config.Load(own.File)
			}
			switch {
			case cfg == nil:
				return false, errors.New("the server cannot be queried without a configuration")
			case cfg.IsService():
				return false, errors.New("the firewall gate belongs to a database server, but the configuration with this name is for a service")
			}
			return preflight.IsServerReadOnly(ctx, cfg)
		}})
	result := cli.CleanResult{DryRun: report.DryRun, Removed: []cli.LeftoverNetworkObject{}, Kept: []cli.LeftoverNetworkObject{}, ReadOnly: report.ReadOnly}
	for _, t := range report.Removed {
		result.Removed = append(result.Removed, cli.LeftoverNetworkObject(t))
	}
	for _, t := range report.Kept {
		result.Kept = append(result.Kept, cli.LeftoverNetworkObject(t))
	}
	return result, err
}

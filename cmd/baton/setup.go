package main

import (
	"context"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/agent"
	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/ops/setup"
)

func options(o cli.SetupOptions, say func(string)) setup.Options {
	return setup.Options{From: o.From, Config: o.Config, Client: o.Client, DefaultsFile: o.Defaults, AllowRestart: o.Restart,
		DryRun: o.DryRun, OnStep: say}
}

func done(r setup.Result) cli.SetupResult {
	return cli.SetupResult{Cluster: r.Cluster, Node: string(r.Node), Steps: r.Steps}
}

// setUp makes this host a node of a cluster.
func setUp(ctx context.Context, o cli.SetupOptions, say func(string)) (cli.SetupResult, config.Findings, error) {
	r, found, err := setup.Run(ctx, options(o, say))
	return done(r), found, err
}

// join has this host let into a cluster that runs.
func join(ctx context.Context, o cli.JoinOptions, say func(string)) (cli.SetupResult, config.Findings, error) {
	r, found, err := setup.Join(ctx, setup.JoinOptions{Options: options(o.SetupOptions, say), Invitation: o.Invitation,
		KeepData: o.KeepData, ReplaceData: o.ReplaceData, Timeout: 5 * time.Minute})
	return done(r), found, err
}

// certify makes the certificate of a new node.
func certify(dir string, n config.Node) (generate.KeyPair, error) {
	now := time.Now()
	a, err := pki.ReadAuthority(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"), now)
	if err != nil {
		return generate.KeyPair{}, err
	}
	p, err := a.Issue(string(n.Name), []netip.Addr{n.Address}, now)
	return generate.KeyPair(p), err
}

// nodesAccounts has the server's accounts follow the nodes, as its administrator does.
func nodesAccounts(c *config.Config) agent.AccountUpdater {
	return func(ctx context.Context, gone []netip.Addr) error {
		return setup.SyncAccounts(ctx, options(cli.SetupOptions{Config: c.File}, func(string) {}), gone)
	}
}

package main

import (
	"context"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/ops/setup"
)

func toSetupOptions(o cli.SetupOptions, report func(string)) setup.Options {
	return setup.Options{From: o.From, Config: o.Config, Cluster: o.Cluster, Client: o.Client, DefaultsFile: o.Defaults, AllowRestart: o.Restart,
		ServerSocket: o.ServerSocket, OpenFirewall: o.OpenFirewall, DryRun: o.DryRun, OnStep: report}
}

func toSetupResult(r setup.Result) cli.SetupResult {
	return cli.SetupResult{Cluster: r.Cluster, Node: string(r.Node), Config: r.Config, Steps: r.Steps}
}

// setUpHost configures this host as a node of a cluster.
func setUpHost(ctx context.Context, o cli.SetupOptions, report func(string)) (cli.SetupResult, config.Findings, error) {
	r, found, err := setup.Run(ctx, toSetupOptions(o, report))
	return toSetupResult(r), found, err
}

// joinCluster adds this host to a running cluster.
func joinCluster(ctx context.Context, o cli.JoinOptions, report func(string)) (cli.SetupResult, config.Findings, error) {
	r, found, err := setup.Join(ctx, setup.JoinOptions{Options: toSetupOptions(o.SetupOptions, report), Invitation: o.Invitation,
		KeepData: o.KeepData, ReplaceData: o.ReplaceData, Timeout: 5 * time.Minute})
	return toSetupResult(r), found, err
}

// issueNodeCertificate issues a certificate for a new node with the CA in dir.
func issueNodeCertificate(dir string, n config.Node, vips []netip.Addr) (generate.KeyPair, error) {
	now := time.Now()
	a, err := pki.ReadAuthority(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"), now)
	if err != nil {
		return generate.KeyPair{}, err
	}
	p, err := a.IssueNodeCert(string(n.Name), append([]netip.Addr{n.Address}, vips...), now)
	return generate.KeyPair(p), err
}

// newAccountUpdater returns a function that updates the database accounts when nodes change. It
// connects as the server's administrator.
func newAccountUpdater(c *config.Config) membership.AccountUpdater {
	return func(ctx context.Context, removed []netip.Addr) error {
		return setup.SyncAccounts(ctx, toSetupOptions(cli.SetupOptions{Config: c.File}, func(string) {}), removed)
	}
}

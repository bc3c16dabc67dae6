// Command baton moves the write role of a database cluster. See `baton --help`.
//
// It joins what may not see each other: the command line, which cannot reach a
// database or a host's network, and the packages that can.
package main

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/agent"
	"github.com/baton-db/baton/internal/agent/notify"
	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/ops/drill"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/ops/setup"
	"github.com/baton-db/baton/internal/platform/clock"
)

func main() {
	if drill.IsInjectorProcess() {
		os.Exit(drill.RunInjector(os.Stdin, os.Stdout))
	}
	os.Exit(cli.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr, cli.Wiring{
		Run: run, Check: preflight.Check, CheckStart: checkStart, IssueCertificates: issue, AccountsSQL: accountsSQL,
		Notify: tryNotify, Clean: clean, Setup: setUp, Join: join, IssueNodeCertificate: certify, Drill: runDrill,
		StopsServer: setup.UnitRunsServer,
	}))
}

// run runs the daemon, and tells systemd when it watches and when it stops.
func run(ctx context.Context, c *config.Config) error {
	level := new(slog.LevelVar)
	level.Set(c.Log.SlogLevel())
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, unix.SIGHUP)
	defer signal.Stop(reload)
	err := agent.Run(ctx, agent.Options{Config: c, Build: cli.Version(), Log: slog.New(handler(c.Log, level)),
		Ready: func() {
			_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // no systemd: nothing to tell
		},
		CheckPrerequisites: lacks(c),
		UpdateAccounts:     nodesAccounts(c),
		Successor:          successor(c.File),
		FailpointFile:      os.Getenv("BATON_DIE_AT"),                  // the end-to-end tests set it
		Wall:               clock.Wall(os.Getenv("BATON_CLOCK_AHEAD")), // likewise
		Reload:             reload, Reloaded: func(c *config.Config) { level.Set(c.Log.SlogLevel()) },
	})
	if errors.Is(err, agent.ErrNodeRemoved) {
		return cli.UsageErrorf("%w", err) // systemd would start it again for ever
	}
	return err
}

func tryNotify(ctx context.Context, c *config.Config, only string) ([]cli.NotifyResult, error) {
	tried, err := notify.SendTest(ctx, c, only)
	var all []cli.NotifyResult
	for _, t := range tried {
		told := cli.NotifyResult{Name: t.Name, Kind: t.Kind}
		if t.Err != nil {
			told.Error = t.Err.Error()
		}
		all = append(all, told)
	}
	return all, err
}

// lacks says what would keep an agent from starting on this host if it were to
// act.
func lacks(c *config.Config) func(context.Context) []string {
	active := *c
	active.Mode = cluster.ModeActive
	return func(ctx context.Context) []string {
		var all []string
		for _, f := range preflight.CheckStart(ctx, &active).Errors() {
			all = append(all, f.String())
		}
		return all
	}
}

func handler(l config.Log, level slog.Leveler) slog.Handler {
	o := &slog.HandlerOptions{Level: level}
	if l.Format == "json" {
		return slog.NewJSONHandler(os.Stderr, o)
	}
	return slog.NewTextHandler(os.Stderr, o)
}

// checkStart logs what is no reason to stay away; the rest is the command's.
func checkStart(ctx context.Context, c *config.Config) config.Findings {
	found := preflight.CheckStart(ctx, c)
	if len(found.Errors()) == 0 {
		log := slog.New(handler(c.Log, c.Log.SlogLevel()))
		_, ofFile := config.Load(c.File)
		for _, f := range append(ofFile, found...) {
			log.WarnContext(ctx, "config check", "finding", f.String())
		}
	}
	return found
}

// issue makes a new authority and what it signs.
func issue(clusterName string, nodes []config.Node) (generate.Certificates, error) {
	now := time.Now()
	authority, err := pki.NewAuthority(clusterName, now)
	if err != nil {
		return generate.Certificates{}, err
	}
	made := generate.Certificates{CA: authority.KeyPair().Cert, CAKey: authority.KeyPair().Key,
		Nodes: map[cluster.NodeName]generate.KeyPair{}}
	for _, n := range nodes {
		p, err := authority.Issue(string(n.Name), []netip.Addr{n.Address}, now)
		if err != nil {
			return generate.Certificates{}, err
		}
		made.Nodes[n.Name] = generate.KeyPair(p)
	}
	return made, nil
}

// accountsSQL is a script for the server's own client program.
func accountsSQL(a generate.Accounts) (string, error) {
	driver, err := drivers.ForFlavor(a.Flavor)
	if err != nil {
		return "", err
	}
	var from []string
	for _, n := range a.Nodes {
		from = append(from, n.Address.String())
	}
	return driver.Privileges.AccountScript(db.Accounts{Agent: db.Account(a.Agent), Replication: db.Account(a.Replication),
		Probe: db.Account(a.Probe), Writer: db.Account(a.Writer), ClientHosts: from}), nil
}

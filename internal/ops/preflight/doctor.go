// Package preflight answers what is wrong with this host and with the servers, as
// far as Baton depends on it. It looks; package config judges.
//
// It never changes anything: what it asks of the kernel is asked in ways that
// leave nothing behind. The rule that must not be broken: a server that could
// not be asked is never reported as one that is set up wrongly, nor as one that
// is in order.
package preflight

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// How long one server may take to answer everything.
const (
	patience = 5 * time.Second
	// An agent that starts may be needed at once.
	patienceAtStart = 2 * time.Second
)

// Check reports everything that is wrong with a configuration, with this host, with all
// servers of the cluster and with a store that somebody else runs.
func Check(ctx context.Context, cfg *config.Config) config.Findings {
	if file := forbidden(cfg); file != "" {
		return config.Findings{{File: cfg.File, Problem: "you may not read " + file +
			", so this host and its server cannot be judged as the agent will see them",
			Remedy: "run this as root: sudo baton config check", Severity: config.Error}}
	}

	servers := newServers(cfg, patience)
	seen, failed := make([]config.ServerInfo, len(cfg.Nodes)), make([]error, len(cfg.Nodes))
	var asking sync.WaitGroup // all at once: the silence of one is waited for while the others speak
	for i, n := range cfg.Nodes {
		if n.Role == cluster.DataRole {
			asking.Go(func() {
				if seen[i], failed[i] = servers.LookAtServer(ctx, n); failed[i] == nil && seen[i].Local {
					servers.lookAtKeys(ctx, &seen[i])
				}
			})
		}
	}

	var store config.Findings
	asking.Go(func() { store = checkStore(ctx, cfg) })
	asking.Wait()
	return append(config.Check(ctx, cfg, Host{Config: cfg, Watch: true}.LookAtHost,
		func(_ context.Context, n config.Node) (config.ServerInfo, error) {
			i := slices.IndexFunc(cfg.Nodes, func(o config.Node) bool { return o.Name == n.Name })
			return seen[i], failed[i]
		}), store...)
}

// forbidden is a file that the agent reads and whoever asks may not.
func forbidden(cfg *config.Config) string {
	own := cfg.ServerOf(cfg.Node)
	for _, file := range []string{own.PasswordFile, own.Probe.PasswordFile, cfg.TLS.Key} {
		f, err := os.Open(file)
		if errors.Is(err, fs.ErrPermission) {
			return file
		}
		if err == nil {
			f.Close()
		}
	}
	return ""
}

// CheckStart reports what an agent that is about to start must know of this
// host and of its own server.
func CheckStart(ctx context.Context, cfg *config.Config) config.Findings {
	return config.CheckStart(ctx, cfg, Host{Config: cfg}.LookAtHost,
		newServers(cfg, patienceAtStart).LookAtServer)
}

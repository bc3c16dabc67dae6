package setup

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/ops/cleanup"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// systemctl asks systemd, and returns what it prints.
func systemctl(ctx context.Context, words ...string) (string, error) {
	return runcmd.Command{Args: append([]string{"systemctl"}, words...), Limit: 2 * time.Minute}.Run(ctx)
}

// agent plans to start the agent's unit, now and whenever the host starts.
func (p *plan) agent() (found config.Findings) {
	p.add("see whether the agent finds all that it needs", p.check)
	if p.joins != nil {
		p.add("be let into the cluster", p.joins.enter)
	}
	if p.unit != "" {
		p.add("start the agent, now and whenever this host starts", func(ctx context.Context) error {
			_, err := p.systemctl(ctx, "enable", "--now", p.unit)
			return err
		})
	}
	if p.agentRuns {
		return nil
	}

	for _, dir := range []string{p.cfg.StateDir(), p.cfg.RunDir, p.units} {
		found = append(found, checkWritable(filepath.Join(dir, "new"))...)
	}
	checkPort := func(key string, at netip.AddrPort) {
		if isInUse(at) {
			found = append(found, refuse(key, "another program listens on "+at.String(),
				"choose another port on every node; each cluster on a host needs its own"))
		}
	}
	if !p.cfg.Store.External() {
		checkPort("store.peer_port", p.cfg.StorePeerAddress(p.cfg.Self()))
		checkPort("peer.port", p.cfg.PeerLinkAddress(p.cfg.Self()))
	}
	return found
}

// check looks at the host as the agent does when it starts. What does not keep it from
// starting is told at the end.
func (p *plan) check(ctx context.Context) error {
	cfg, found := config.Load(p.Config)
	if cfg != nil {
		found = append(found, preflight.CheckStart(ctx, cfg)...)
	}
	p.left = found
	if bad := found.Errors(); len(bad) > 0 {
		return fmt.Errorf("the agent was not started:\n%w", bad.Err())
	}
	return nil
}

// leftovers refuses a host on which an agent that is gone has left something: it may
// have been another cluster's, and closes this host's server to clients.
func (p *plan) leftovers(ctx context.Context) config.Findings {
	running, err := cleanup.FindRunningAgents()
	if err != nil || len(running) > 0 {
		return nil // an agent that runs here is found by its files
	}
	r, err := cleanup.Clean(ctx, cleanup.Options{DryRun: true,
		ReadOnly: func(context.Context) (bool, error) { return true, nil }})
	if err != nil || len(r.Removed) == 0 {
		return nil
	}
	var all []string
	for _, t := range r.Removed {
		all = append(all, t.Kind+" "+t.Name)
	}
	return config.Findings{refuse("this host", "an agent that is gone has left "+strings.Join(all, ", "),
		"remove it with `baton clean`")}
}

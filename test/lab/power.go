package lab

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// PowerControl simulates powering hosts off and on.
type PowerControl struct {
	labEnv
	servers   *Servers
	agents    *Agents
	store     *Store
	endpoints *Endpoints
}

// addHost creates a host and applies the network settings that the endpoints need.
func (p *PowerControl) addHost(ctx context.Context, name string) error {
	if err := p.net.AddHost(ctx, p.host(name)); err != nil {
		return err
	}
	for _, r := range p.endpoints.All() {
		var err error
		if r.ipCommands != nil {
			err = p.net.RunIP(ctx, name, r.ipCommands(name)...)
		}
		if r.sysctls != nil && err == nil {
			err = p.net.Sysctl(ctx, name, r.sysctls(name)...)
		}
		if err != nil {
			return fmt.Errorf("configure the host for endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// powerOff simulates a power failure of a host. It takes the links down first. Otherwise the
// kernel, which outlives the killed processes, would close their connections and so notify the
// peers.
func (p *PowerControl) powerOff(ctx context.Context, name string) error {
	if err := p.net.SetPort(ctx, name, false); err != nil {
		return err
	}
	if p.host(name).HasSecondInterface {
		if err := p.net.SetClientPort(ctx, name, false); err != nil {
			return err
		}
	}
	if err := process.KillLabProcesses(ctx, p.Dir, p.net.Namespace(name)); err != nil {
		return err
	}
	return p.net.RemoveHost(ctx, name)
}

// powerOn starts a host as if it had just booted. The agent starts before the server, in the same
// order as their systemd units.
func (p *PowerControl) powerOn(ctx context.Context, name string) error {
	if err := RunSteps(
		// Kill the processes that an incomplete power-off has left, or that an earlier heal has
		// started. They would be unreachable after their namespace is removed.
		func() error {
			return IgnoreError(os.ErrNotExist, process.KillLabProcesses(ctx, p.Dir, p.net.Namespace(name)))
		},
		func() error { return p.net.RemoveHost(ctx, name) },
		func() error { return p.addHost(ctx, name) },
	); err != nil {
		return err
	}

	if slices.Contains(p.StoreHosts(), name) {
		return p.store.startMember(name)
	}
	if p.Manager != ManagerNone {
		if err := p.agents.Start(ctx, name); err != nil {
			return err
		}
	}

	if err := p.endpoints.startOnHost(ctx, name); err != nil || name == witnessName {
		return err
	}
	return p.servers.Start(ctx, name)
}

// powerOffSite cuts the power of all hosts in a node's site. It first disconnects all of them at
// once, so that they appear to fail at the same time.
func (p *PowerControl) powerOffSite(ctx context.Context, node string) error {
	var frames network.DropRules
	for _, n := range p.nodesInSameSite(node) {
		frames = frames.And(network.DropFrom(n)).And(network.DropTo(n))
	}
	const unplugged = "site"
	return RunSteps(
		func() error { return p.net.StartDropping(ctx, unplugged, frames) },
		func() error {
			return ForEachParallel(p.nodesInSameSite(node), func(n string) error { return p.powerOff(ctx, n) })
		},
		func() error { return p.net.StopDropping(ctx, unplugged) },
	)
}

func (p *PowerControl) powerOnSite(ctx context.Context, node string) error {
	return ForEachParallel(p.nodesInSameSite(node), func(n string) error { return p.powerOn(ctx, n) })
}

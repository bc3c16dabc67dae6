package lab

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// Power takes hosts away and brings them back.
type Power struct {
	ground
	servers   *Servers
	agents    *Agents
	store     *Store
	endpoints *Endpoints
}

// add makes a host and gives it what endpoints need of it.
func (p *Power) add(ctx context.Context, name string) error {
	if err := p.net.AddHost(ctx, p.host(name)); err != nil {
		return err
	}
	for _, r := range p.endpoints.All() {
		var err error
		if r.links != nil {
			err = p.net.IP(ctx, name, r.links(name)...)
		}
		if r.sysctls != nil && err == nil {
			err = p.net.Sysctl(ctx, name, r.sysctls(name)...)
		}
		if err != nil {
			return fmt.Errorf("the endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// off takes a host away. The cable first: a kernel that survives its
// processes would close their connections and tell everybody.
func (p *Power) off(ctx context.Context, name string) error {
	if err := p.net.SetPort(ctx, name, false); err != nil {
		return err
	}
	if p.host(name).Second {
		if err := p.net.SetClientPort(ctx, name, false); err != nil {
			return err
		}
	}
	if err := process.KillMarked(ctx, p.Dir, p.net.Namespace(name)); err != nil {
		return err
	}
	return p.net.RemoveHost(ctx, name)
}

// on brings a host back as one that has just been switched on. The agent
// comes before the server, as their units are ordered.
func (p *Power) on(ctx context.Context, name string) error {
	if err := InTurn(
		// What a half-done power cut left, or another heal has switched on already:
		// without its namespace nothing would ever reach it again.
		func() error {
			return Unless(os.ErrNotExist, process.KillMarked(ctx, p.Dir, p.net.Namespace(name)))
		},
		func() error { return p.net.RemoveHost(ctx, name) },
		func() error { return p.add(ctx, name) },
	); err != nil {
		return err
	}

	if slices.Contains(p.StoreHosts(), name) {
		return p.store.startMember(name)
	}
	if p.Manager != ByNobody {
		if err := p.agents.Start(ctx, name); err != nil {
			return err
		}
	}

	if err := p.endpoints.startOn(ctx, name); err != nil || name == witnessName {
		return err
	}
	return p.servers.Start(ctx, name)
}

// siteOff cuts the power of all hosts of a node's site. They are unplugged together
// before the first one dies, so that none of them outlives another.
func (p *Power) siteOff(ctx context.Context, node string) error {
	var frames network.Cut
	for _, n := range p.inSite(node) {
		frames = frames.And(network.From(n)).And(network.To(n))
	}
	const unplugged = "site"
	return InTurn(
		func() error { return p.net.Cut(ctx, unplugged, frames) },
		func() error { return Each(p.inSite(node), func(n string) error { return p.off(ctx, n) }) },
		func() error { return p.net.Mend(ctx, unplugged) },
	)
}

func (p *Power) siteOn(ctx context.Context, node string) error {
	return Each(p.inSite(node), func(n string) error { return p.on(ctx, n) })
}

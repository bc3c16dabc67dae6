package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/baton-db/baton/test/lab/network"
	"github.com/baton-db/baton/test/lab/process"
)

// PowerControl simulates powering hosts off and on.
type PowerControl struct{ labEnv }

// addHost creates a host and applies the network settings that the endpoints need.
func (l *Lab) addHost(ctx context.Context, name string) error {
	if err := l.Network.AddHost(ctx, l.host(name)); err != nil {
		return err
	}
	for _, r := range l.Endpoints.All() {
		var err error
		if r.ipCommands != nil {
			err = l.Network.RunIP(ctx, name, r.ipCommands(name)...)
		}
		if r.sysctls != nil && err == nil {
			err = l.Network.Sysctl(ctx, name, r.sysctls(name)...)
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
	if err := p.killProcesses(ctx, name); err != nil {
		return err
	}
	return p.net.RemoveHost(ctx, name)
}

// killProcesses kills the processes of all clusters on a host.
func (p *PowerControl) killProcesses(ctx context.Context, name string) error {
	clusters, err := p.allClusters()
	for _, c := range clusters {
		err = errors.Join(err, process.KillLabProcesses(ctx, c.Dir, p.net.Namespace(name)))
	}
	return err
}

// powerOn starts a host as if it had just booted.
func (p *PowerControl) powerOn(ctx context.Context, name string) error {
	clusters, err := p.allClusters()
	if err != nil {
		return err
	}
	steps := []func() error{
		// Kill the processes that an incomplete power-off has left, or that an earlier heal has
		// started. They would be unreachable after their namespace is removed.
		func() error { return IgnoreError(os.ErrNotExist, p.killProcesses(ctx, name)) },
		func() error { return p.net.RemoveHost(ctx, name) },
		func() error { return clusters[0].addHost(ctx, name) },
	}
	for _, c := range clusters {
		steps = append(steps, func() error { return c.startPrograms(ctx, name) })
	}
	return RunSteps(steps...)
}

// startPrograms starts the cluster's programs on a host. The agent starts before the server, in the
// same order as their systemd units.
func (l *Lab) startPrograms(ctx context.Context, host string) error {
	if slices.Contains(l.StoreHosts(), host) {
		return l.Store.startMember(host)
	}
	if l.Manager != ManagerNone && slices.Contains(l.Nodes(), host) {
		if err := l.Agents.Start(ctx, host); err != nil {
			return err
		}
	}
	if err := l.Endpoints.startOnHost(ctx, host); err != nil || !slices.Contains(l.DataNodes(), host) {
		return err
	}
	return l.program.Start(ctx, host)
}

// hostsInSite returns the nodes and store hosts of a site.
func (p *PowerControl) hostsInSite(site string) []string {
	return p.filterBySite(append(p.StoreHosts(), p.Nodes()...), site)
}

// powerLossRulesName returns the name of the rules that drop the packets of a site without power.
func powerLossRulesName(site string) string { return fmt.Sprintf("site-%x", site) }

// powerOffSite cuts the power of all nodes and store hosts in a site. It first disconnects all of
// them at once, so that they appear to fail at the same time.
func (p *PowerControl) powerOffSite(ctx context.Context, site string) error {
	var frames network.DropRules
	for _, h := range p.hostsInSite(site) {
		frames = frames.And(isolateHost(h))
	}
	if p.RoutedSites {
		frames = frames.And(network.DropNetwork(p.networkOfSite(site)))
	}
	if err := p.net.StartDropping(ctx, powerLossRulesName(site), frames); err != nil {
		return err
	}
	return ForEachParallel(p.hostsInSite(site), func(h string) error { return p.powerOff(ctx, h) })
}

func (p *PowerControl) powerOnSite(ctx context.Context, site string) error {
	if err := p.net.StopDropping(ctx, powerLossRulesName(site)); err != nil {
		return err
	}
	return ForEachParallel(p.hostsInSite(site), func(h string) error { return p.powerOn(ctx, h) })
}

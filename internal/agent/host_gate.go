package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/agent/dbhost"
	"github.com/baton-db/baton/internal/agent/hostgate"
	"github.com/baton-db/baton/internal/agent/leasekeeper"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// initFirewallGate takes control of Baton's firewall rules on this host. The rules block clients,
// unless they still admit clients under a valid lease. On a host without nftables, the error is
// fence.ErrUnavailable.
func (h *hostComponents) initFirewallGate(ctx context.Context) (hostgate.Gate, error) {
	present, err := h.platform.GateExists(ctx, h.Config.Cluster)
	if err == nil && !present {
		err = h.gateSupportErr // check kernel support now: a later installation has no fallback
	}
	if err != nil {
		return nil, err
	}
	if !present && !h.wasManagedBefore {
		return hostgate.NewOnDemand(func(ctx context.Context, initial fence.Mode, until cluster.Instant) (hostgate.Gate, error) {
			return h.adoptOrInstallFirewallTable(ctx, initial, until)
		}), nil
	}
	return h.adoptOrInstallFirewallTable(ctx, fence.Closed, 0)
}

// adoptOrInstallFirewallTable adopts the cluster's existing firewall table, or installs it.
func (h *hostComponents) adoptOrInstallFirewallTable(ctx context.Context, initial fence.Mode, until cluster.Instant) (hostgate.Gate, error) {
	c := h.Config
	g, err := h.platform.OpenGate(ctx, fence.GateConfig{Cluster: c.Cluster, TrafficScope: fencedTrafficScope(c), InitialMode: initial, InitialLeaseEnd: until,
		HasNodeFilter: !c.IsService()}, otherServerAddrs(c), h.Log)
	if err != nil {
		return nil, err
	}
	h.fenceMu.Lock()
	h.fence = g
	h.fenceMu.Unlock()
	if adopted := g.DiscoveredPorts(); len(adopted) > 0 {
		// Keep the ports from the existing firewall table. The server may have restarted too, and
		// may not report all of its ports yet.
		h.discoveredPorts.CompareAndSwap(nil, &adopted)
	}
	if err := h.addDiscoveredPortsToGate(ctx); err != nil {
		h.Log.Warn("failed to add the server's other ports to the firewall gate, will retry", "err", err)
	}
	return g, nil
}

// firewall returns the firewall table that this agent controls, or nil if there is none.
func (h *hostComponents) firewall() hostgate.Firewall {
	h.fenceMu.Lock()
	defer h.fenceMu.Unlock()
	return h.fence
}

// nodeFilter returns the firewall's filter for the other nodes' hosts, or nil if there is none.
func (h *hostComponents) nodeFilter() dbhost.NodeFilter {
	filter, _ := h.firewall().(dbhost.NodeFilter)
	return filter
}

func (h *hostComponents) initVIPSet() error {
	cfg, err := writerVIPConfig(h.Config)
	if err != nil {
		return err
	}
	h.removeStaleVIPDevices(cfg)
	if len(cfg.Addresses) == 0 {
		return nil
	}
	cfg.MustProbeFirst = h.recovery.MayBeSuperseded
	set, err := h.platform.NewWriterVIPs(cfg, h.Log)
	if err != nil {
		return err
	}
	h.writerVIPs = set
	h.vip = &vipAdapter{WriterVIPs: set, clock: h.clock, log: h.Log, setCondition: func(why cluster.Reason, detail string) {
		h.postEvent(func(l *mainLoop) { l.setConditionDetailOfSource(why, "bind", detail) })
	}}
	return nil
}

// extendKernelTimeouts sets the timeouts of the firewall gate and of the VIPs in the kernel to the
// lease's expiry time.
func (h *hostComponents) extendKernelTimeouts(ctx context.Context, until cluster.Instant) error {
	if err := h.gate.OpenUntil(ctx, until); errors.Is(err, fence.ErrLeaseExpired) {
		return err // the gate works, but the renewal was late
	} else if err != nil {
		return fmt.Errorf("%w: %w", leasekeeper.ErrGateNotExtended, err)
	}
	if err := h.vip.Extend(ctx, until); err != nil && !errors.Is(err, vip.ErrNotBound) {
		return fmt.Errorf("extend the VIP lifetime: %w", err)
	}
	return nil
}

// pollKernelState reads the actual state of the firewall gate and the VIPs from the kernel, at
// startup and then once per second.
func (h *hostComponents) pollKernelState(ctx context.Context) {
	var first sync.Once
	clock.RunEvery(ctx, time.Second, func() {
		if gate, err := h.gate.State(ctx); err == nil {
			first.Do(func() { h.postEvent(func(l *mainLoop) { l.timeline.RecordGateExpiryAtStartup(gate.ExpiredAt) }) })
			h.postEvent(func(l *mainLoop) { l.onGateState(gate) })
		}
		if bound, muted, err := h.vip.Observe(ctx); err == nil {
			h.updateNode(func(local *node.Node) { local.UpdateBoundVIPs(bound, muted) })
		}
	})
}

// watchFirewallTampering shows a warning when another program changes Baton's firewall table.
func (h *hostComponents) watchFirewallTampering(ctx context.Context) {
	poll := time.NewTimer(0)
	defer poll.Stop()
	var tampered <-chan fence.ExternalFirewallChange
	for {
		if f := h.firewall(); f != nil {
			tampered = f.ExternalChanges()
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.C:
			poll.Reset(clock.TimeUntilNextTick(time.Second))
		case change := <-tampered:
			h.postEvent(func(l *mainLoop) { l.reportFirewallChange(h.environment, change) })
		}
	}
}

// reportFirewallChange raises the condition for a change to Baton's firewall table. If the table
// could not be restored, the condition stays.
func (l *mainLoop) reportFirewallChange(env *environment, change fence.ExternalFirewallChange) {
	if change.RepairErr != nil {
		l.raiseLastingCondition(cluster.FirewallGateFlushed,
			fmt.Sprintf("another process (%s) changed Baton's firewall table, and Baton could not restore it: %v", change.By, change.RepairErr))
		return
	}
	l.raiseTransientCondition(env, cluster.FirewallGateFlushed,
		fmt.Sprintf("another process (%s) changed Baton's firewall table, and Baton restored it", change.By))
}

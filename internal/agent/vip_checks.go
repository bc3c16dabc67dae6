package agent

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/agent/netcheck"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Agent-to-agent request paths for checks of the VIPs.
const (
	vipCheckPath = "look"  // the primary asks another node to check its VIPs
	strayVIPPath = "stray" // another node reports that it removed a VIP that it should not have
)

// listWriterVIPs returns the VIPs that this node binds while it is the primary.
func listWriterVIPs(c *config.Config) []netip.Addr { return config.IPsOf(c.WriterVIPsOf(c.Node)) }

// countWriterVIPsBySite returns how many VIPs a primary binds in each site.
func countWriterVIPsBySite(c *config.Config) map[string]int {
	counts := map[string]int{}
	for _, n := range c.Nodes {
		counts[n.Site] = len(c.WriterVIPsOf(n.Name))
	}
	return counts
}

// initLinkProber opens the network prober with which this host checks the VIPs of other hosts.
// Witnesses open one too. If the agent lacks the required privileges, it continues without a
// prober.
func (h *hostComponents) initLinkProber(a *Agent) {
	if len(a.Config.Addresses) == 0 {
		return
	}
	prober, err := vip.NewLinkProber(vip.Config{Cluster: a.Config.Cluster}, a.Log)
	if err != nil {
		a.Log.Warn("this host cannot check the VIPs of other nodes", "err", err)
		return
	}
	h.linkProber = prober
}

// registerVIPHandlers registers the peer handlers for requests about the VIPs.
func (h *hostComponents) registerVIPHandlers(a *Agent, link *peer.Link) {
	check := func(ctx context.Context, from cluster.NodeName, q netcheck.CheckRequest) (netcheck.CheckResponse, error) {
		if h.linkProber == nil {
			err := errors.New("this node cannot check the VIPs: it has no addresses configured, or may not open raw sockets")
			return netcheck.CheckResponse{}, err
		}
		prober, _ := a.Config.NodeByName(from)
		return netcheck.CheckVIPs(ctx, h.linkProber, q, config.IPsOf(a.Config.WriterVIPsOf(from)), prober.Address, a.vipProbeTarget(from)), nil
	}

	link.Handle(vipCheckPath, peer.JSONHandler(check))
	link.Handle(strayVIPPath, peer.JSONHandler(func(ctx context.Context, from cluster.NodeName, _ struct{}) (struct{}, error) {
		if h.writerVIPs == nil {
			return struct{}{}, nil
		}
		a.Log.Warn("another node removed a stray VIP: announcing the VIPs again", "node", from)
		return struct{}{}, h.writerVIPs.Reannounce()
	}))
}

// vipProbeTarget returns how to connect to another node's server or service, or nil if that node is
// a witness.
func (a *Agent) vipProbeTarget(n cluster.NodeName) *probe.Target {
	now := a.activeConfig()
	at, known := otherServerAddrs(now.config)[n]
	if !known {
		return nil
	}
	if now.config.IsService() {
		t := serviceProbeTarget(now.config, n, at)
		return &t
	}
	t := a.probeTarget(now.config, n, at.Port(), now.passwords.Probe.Reveal())
	t.TLS.Addresses = a.serverAddresses() // a VIP may point to any of the servers
	return &t
}

// describeNodeForNetcheck returns this node's description for package netcheck.
func (a *Agent) describeNodeForNetcheck(l *mainLoop) netcheck.Node {
	return netcheck.Node{Self: a.Config.Node, ClusterState: l.clusterState.get, HeldLease: l.renewer.heldLease}
}

// addLocalMACs records MAC addresses of this host, by which the other nodes recognize it.
func (l *mainLoop) addLocalMACs(macs []string, err error) {
	if err != nil {
		l.log.Warn("failed to read the MAC addresses", "err", err)
	}
	for _, mac := range macs {
		if !slices.Contains(l.MACs, mac) {
			l.MACs = append(l.MACs, mac)
		}
	}
}

// attachVIPChecks connects the main loop to the component that asks other nodes to check the VIPs.
func (h *hostComponents) attachVIPChecks(a *Agent, l *mainLoop) {
	if h.linkProber != nil && len(l.MACs) == 0 {
		l.addLocalMACs(h.linkProber.MACs(config.IPsOf(a.Config.Addresses)))
	}
	if h.writerVIPs == nil || a.peerLink == nil || h.observeOnly {
		return
	}

	o := netcheck.Options{Node: a.describeNodeForNetcheck(l), IPs: listWriterVIPs(a.Config), HostAddr: a.Config.LocalNode().Address,
		VIPPlacements: h.writerVIPs.BoundLocations, Announce: h.writerVIPs.Announce, Timeline: a.recorder, Log: a.Log,
		RequestCheck: func(ctx context.Context, of cluster.NodeName, q netcheck.CheckRequest) (response netcheck.CheckResponse, err error) {
			err = a.peerLink.Call(ctx, of, vipCheckPath, q, &response)
			return response, err
		},
		ListenForEchoes: func(ips []netip.Addr, tokens []string) (netcheck.ICMPEchoListener, error) {
			return h.writerVIPs.ListenForICMPEchoes(ips, tokens)
		},
		SetConditions: func(all map[cluster.Reason]string) {
			a.postEvent(func(l *mainLoop) {
				l.setConditionDetailOfSource(cluster.AddressUnverified, "others", all[cluster.AddressUnverified])
				l.setConditionDetailOfSource(cluster.AddressDuplicate, "others", all[cluster.AddressDuplicate])
				l.setConditionDetailOfSource(cluster.AddressOnUnmanagedHost, "others", all[cluster.AddressOnUnmanagedHost])
			})
		}}
	for _, n := range a.Config.Nodes {
		if n.Name != a.Config.Node {
			o.Others = append(o.Others, n.Name)
		}
	}
	h.vipVerifier = netcheck.NewVIPVerifier(o)
}

// startVIPChecks starts the goroutines that check the VIPs.
func (h *hostComponents) startVIPChecks(ctx context.Context, a *Agent) {
	if h.linkProber == nil || h.observeOnly {
		return
	}
	s := &netcheck.StrayVIPRemover{Node: a.describeNodeForNetcheck(a.loop), Host: h.linkProber, IPs: config.IPsOf(a.Config.Addresses),
		HasFence: h.writerVIPs != nil, Terms: a.settings.Terminology(), Log: a.Log,
		NotifyPrimary: func(ctx context.Context, primary cluster.NodeName) {
			if a.peerLink == nil {
				return // no notification is needed: the primary announces the VIPs every few seconds
			}
			call, cancel := context.WithTimeout(ctx, netcheck.RequestTimeout)
			defer cancel()
			if err := a.peerLink.Call(call, primary, strayVIPPath, struct{}{}, &struct{}{}); err != nil {
				a.Log.DebugContext(ctx, "failed to ask the primary to announce the VIPs again", "by", primary, "err", err)
			}
		},
		SetCondition: func(detail string) {
			a.postEvent(func(l *mainLoop) { l.Conditions.Set(cluster.AddressOnWrongHost, detail) })
		}}

	a.startGoroutine(func() { s.Run(ctx) })
	if h.vipVerifier != nil {
		a.startGoroutine(func() { h.vipVerifier.Run(ctx) })
	}
}

// watchVIPConflicts reacts when another host claims this host's VIPs, or another program removes
// them.
func (h *hostComponents) watchVIPConflicts(ctx context.Context, a *Agent) {
	c := &netcheck.VIPConflictHandler{Node: a.describeNodeForNetcheck(a.loop), Addresses: h.writerVIPs,
		ResetClients: h.executor.Sockets.DestroyClients, Log: a.Log,
		OnLost: func(ctx context.Context, address string, due bool) { h.onVIPLost(ctx, a, address, due) },
		SetCondition: func(why cluster.Reason, detail string) {
			a.postEvent(func(l *mainLoop) { l.setConditionDetailOfSource(why, "claim", detail) })
		}}
	c.Run(ctx)
}

// onVIPLost triggers an immediate repair when a VIP disappears from this host. It reports a problem
// only if the VIP should still be bound, because the kernel also removes a VIP when the lease
// expires.
func (h *hostComponents) onVIPLost(ctx context.Context, a *Agent, address string, shouldBeBound bool) {
	addresses := h.executor.ObserveVIPs(ctx)
	a.postEvent(func(l *mainLoop) {
		l.UpdateBoundVIPs(addresses.Bound, addresses.ARPSilenced)
		if shouldBeBound {
			detail := address + " was removed from this host by something other than Baton: it is bound again"
			l.timeline.RecordInstantStep(timeline.StepVIPLost, timeline.OutcomeFailed, detail)
			l.raiseTransientCondition(a, cluster.AddressLost, detail)
		}
	})
}

// raiseTransientCondition raises a condition for a problem that is already fixed, and clears the
// condition after a limited time.
func (l *mainLoop) raiseTransientCondition(a *Agent, reason cluster.Reason, detail string) {
	count := l.raiseLastingCondition(reason, detail)
	time.AfterFunc(netcheck.ConditionDisplayTime, func() {
		a.postEvent(func(l *mainLoop) {
			if l.conditionRaiseCounts[reason] == count {
				l.Conditions.Set(reason, "")
			}
		})
	})
}

// raiseLastingCondition raises a condition so that no earlier timer of raiseTransientCondition
// clears it. It returns how often the condition has been raised.
func (l *mainLoop) raiseLastingCondition(reason cluster.Reason, detail string) int {
	if l.conditionRaiseCounts == nil {
		l.conditionRaiseCounts = map[cluster.Reason]int{}
	}
	l.Conditions.Set(reason, detail)
	l.conditionRaiseCounts[reason]++
	return l.conditionRaiseCounts[reason]
}

// setConditionDetailOfSource sets the detail that one source reports for a condition. Several
// sources can raise the same condition, and their details are joined. An empty detail removes the
// entry of that source.
func (l *mainLoop) setConditionDetailOfSource(reason cluster.Reason, source, detail string) {
	if l.conditionSources == nil {
		l.conditionSources = map[cluster.Reason]map[string]string{}
	}
	details := l.conditionSources[reason]
	if details == nil {
		details = map[string]string{}
		l.conditionSources[reason] = details
	}
	details[source] = detail
	if detail == "" {
		delete(details, source)
	}
	var all []string
	for _, reporter := range slices.Sorted(maps.Keys(details)) {
		all = append(all, details[reporter])
	}
	l.Conditions.Set(reason, strings.Join(all, "; "))
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/agent/servicecheck"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// serviceHost is the workload of a node that runs a service. Baton only observes the service, and
// never starts, stops or kills it.
//
// The firewall gate and the connection resets cover the service's ports on the VIPs. Without a VIP
// they cover nothing: every node answers on its own address, and only the endpoints move.
type serviceHost struct {
	*hostComponents
	scope fence.TrafficScope
}

func newServiceHost(a *Agent, host *hostComponents) *serviceHost {
	h := &serviceHost{hostComponents: host, scope: fencedTrafficScope(a.Config)}
	if !h.hasVIPs() {
		h.executor.Sockets = noopSockets{} // an empty scope would cover all local addresses
		return h
	}
	h.executor.CountActiveConns = func(ctx context.Context, period time.Duration) (int, error) {
		return fence.CountActiveConns(ctx, h.scope, period)
	}
	return h
}

func (h *serviceHost) hasVIPs() bool { return len(h.scope.Only) > 0 }

// openGate returns the firewall gate. A host without nftables is refused: if its agent died, it
// would answer on the VIP for up to two seconds after another node has taken over.
func (h *serviceHost) openGate(ctx context.Context, a *Agent) (Gate, error) {
	if !h.hasVIPs() {
		return &fallbackGate{}, nil
	}
	gate, err := h.initFirewallGate(ctx, a)
	if errors.Is(err, fence.ErrUnavailable) {
		return nil, fmt.Errorf("a service with a VIP needs nftables, or two nodes could answer on the VIP; "+
			"load the kernel module nf_tables, and give the agent CAP_NET_ADMIN: %w", err)
	}
	return gate, err
}

func (h *serviceHost) attachToLoop(a *Agent, l *loop) {
	l.stepQueues.performStep = h.executor.ExecuteStep
	l.UpdateServiceChecks(servicecheck.PendingResults(a.currentConfig().LocalServiceChecks()))
	if adapter, ok := h.vip.(*vipAdapter); ok {
		adapter.knownFree = h.vipsOfFencedNode
	}

	// The first state that this node publishes must show whether it has the VIPs.
	h.vip = adoptableVIPs{Addresses: h.vip, onHost: observedVIPs{configuredVIPs: h.scope.Only}, isAdopted: h.isManagedByBaton}
	h.executor.Addresses = h.vip
	if bound, muted, err := h.vip.Observe(context.Background()); err == nil {
		l.UpdateBoundVIPs(bound, muted)
	}
}

// isManagedByBaton reports whether Baton manages this host: a cluster record exists, and a firewall
// gate blocks clients when this node's lease expires.
func (h *serviceHost) isManagedByBaton() bool {
	return h.clusterRecord().Epoch != 0 && h.firewall() != nil
}

// vipsOfFencedNode returns the VIPs if the previous active node of the current failover is fenced
// and still has all of them. That node no longer answers ARP, so a probe for another owner would
// only add its whole timeout to the outage. As in a switchover, the other nodes check the VIPs after
// they are bound.
func (h *serviceHost) vipsOfFencedNode() []netip.Addr {
	r, facts := h.executor.ClusterState()
	previous := facts[r.Previous]
	isFailover := r.Phase == cluster.PhaseElecting || r.Phase == cluster.PhasePromoting
	hasAll := !slices.ContainsFunc(h.scope.Only, func(ip netip.Addr) bool { return !slices.Contains(previous.Addresses, ip.String()) })
	if isFailover && previous.FencedEpoch+1 == r.Epoch && hasAll {
		return h.scope.Only
	}
	return nil
}

func (h *serviceHost) startWorkers(ctx context.Context, a *Agent) {
	a.startGoroutine(func() { h.watchListeners(ctx, a) })
	a.startGoroutine(func() {
		servicecheck.RunChecks(ctx, servicecheck.CheckOptions{Node: a.Config.Node, Log: a.Log,
			Config: func() ([]config.ServiceCheck, map[string]config.Secret) {
				active := a.activeConfig()
				return active.config.LocalServiceChecks(), active.passwords.Prometheus
			},
			Report: func(all []cluster.CheckResult) { a.postEvent(func(l *loop) { l.UpdateServiceChecks(all) }) }})
	})
	a.startGoroutine(func() { runHealthChecks(ctx, a, serviceHealthCheckHost{}) })
}

// watchListeners reports to the main loop on which ports the service listens for clients.
func (h *serviceHost) watchListeners(ctx context.Context, a *Agent) {
	servicecheck.WatchListeners(ctx, servicecheck.ListenerOptions{Ports: h.scope.Ports, Addresses: a.Config.ServiceAddresses(), Log: a.Log,
		IsActive: func() bool { return h.clusterRecord().Primary == a.Config.Node },
		Report: func(listening []uint16, missingSince cluster.Instant) {
			a.postEvent(func(l *loop) { l.onListeningPortsChange(h.scope.Ports, listening, missingSince) })
		}})
}

// onListeningPortsChange handles a change of the ports on which the service listens. In the timeline, an
// outage begins when the listener was first missed, which is before its absence is confirmed.
func (l *loop) onListeningPortsChange(ports, listening []uint16, missingSince cluster.Instant) {
	wasUp := l.Server.State == cluster.ServerUp
	l.UpdateServicePorts(ports, listening)
	if wasUp && l.Server.State != cluster.ServerUp && l.Cache.Record.Primary == l.Self {
		l.timeline.BeginStepAt(timeline.StepDetectFailure, missingSince, l.LocalFact().Service.DescribeClosedPorts()).End(timeline.OutcomeOK, "")
	}
}

// registerPeerHandlers registers nothing, because the nodes of a service exchange no data.
func (h *serviceHost) registerPeerHandlers(*peer.Link) {}

// addHostInfo adds nothing, because the connection limits of a service are not known.
func (h *serviceHost) addHostInfo(context.Context, *convergence.Host) {}

// prepareGateRemoval resets the clients and removes the VIPs. It reports whether no VIP is left on
// this host, because the service would answer on it without the firewall gate.
func (h *serviceHost) prepareGateRemoval(ctx context.Context) bool {
	if h.writerVIPs == nil {
		return false
	}
	_, _ = h.executor.Sockets.DestroyClients(ctx) // without a reset, a client only has to wait for its timeout
	if err := h.writerVIPs.Drop(ctx); err != nil {
		return false
	}
	left, _, err := observedVIPs{configuredVIPs: h.scope.Only}.Observe(ctx)
	return err == nil && len(left) == 0
}

func (h *serviceHost) close() error { return nil }

// adoptableVIPs extends Addresses: until Baton manages this host, it also reports the VIPs that
// another program, such as keepalived, has bound here. The node that has the VIPs becomes the first
// active node. The other nodes do not replace that node while it has the VIPs but no firewall gate.
type adoptableVIPs struct {
	Addresses
	onHost    Addresses
	isAdopted func() bool
}

func (v adoptableVIPs) Observe(ctx context.Context) (bound []string, muted bool, err error) {
	bound, muted, err = v.Addresses.Observe(ctx)
	if err == nil && len(bound) == 0 && !v.isAdopted() {
		return v.onHost.Observe(ctx)
	}
	return bound, muted, err
}

// noopSockets implements executor.ClientSockets for a host whose client connections are left alone.
type noopSockets struct{}

func (noopSockets) DestroyClients(context.Context) (int, error)   { return 0, nil }
func (noopSockets) CountUnreadConns(context.Context) (int, error) { return 0, nil }

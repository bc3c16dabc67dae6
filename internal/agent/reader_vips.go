package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/agent/readervip"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/readers"
	"github.com/baton-db/baton/internal/endpoint/vip"
)

// readerVIPPath is the agent-to-agent request path on which nodes request reader VIPs from the
// primary's agent.
const readerVIPPath = "readers"

// readerVIPGroup is the name of the group of reader VIPs on the host.
const readerVIPGroup = "readers"

// initReaderVIPs sets up the management of reader VIPs on this host.
func (h *hostComponents) initReaderVIPs() error {
	c := h.Config
	cfg, err := vipGroupConfig(c, readerVIPGroup, c.ReaderVIPsOf(c.Node))
	if err != nil {
		return err
	}
	h.removeStaleVIPDevices(cfg)
	if len(c.Readers.Addresses) == 0 {
		return nil
	}
	var local readervip.VIPSet = readervip.EmptyVIPSet{}
	if len(cfg.Addresses) > 0 {
		cfg.MustProbeFirst = h.recovery.MayBeSuperseded
		if h.readerVIPs, err = vip.New(cfg, h.Log); err != nil {
			return err
		}
		local = h.readerVIPs
	}
	o := readervip.Options{Self: c.Node, Agent: h.incarnation, Ports: fencedTrafficScope(c).Ports, MaxLag: c.Readers.MaxLag,
		FallbackToPrimary: c.Readers.NoReplica == config.FallbackPrimary, AssignmentTTL: c.ReaderVIPHoldTime(), Settings: h.settings,
		VIPs: local, MayDefend: h.recovery.MayDefendVIP, Sites: map[netip.Addr]string{}, Log: h.Log,
		HeldLease: func() lease.Lease { return h.renewer.HeldLease() },
		Members: func() vip.NodesByMAC {
			_, facts := h.executor.ClusterState()
			return cluster.NodesByMAC(facts)
		},
		RequestAssignment: func(ctx context.Context, of cluster.NodeName, q readers.VIPRequest) (response readers.VIPResponse, err error) {
			if h.peerLink == nil {
				return response, errors.New("there is no direct link to the other agents (tls)")
			}
			err = h.peerLink.Call(ctx, of, readerVIPPath, q, &response)
			return response, err
		},
		ReportStatus: func(s readervip.Status) {
			h.postEvent(func(l *mainLoop) {
				l.node.UpdateReaderVIPs(s.Bound)
				l.setConditionDetailOfSource(cluster.AddressOnUnmanagedHost, "readers", s.ConflictDetail)
				l.node.Conditions.Set(cluster.ReaderAddressUnbound, s.UnboundDetail)
			})
		}}

	for _, address := range c.Readers.Addresses {
		if slices.ContainsFunc(h.settings.DataNodes(), func(n cluster.NodeName) bool { return address.IsUsableIn(c.SiteOf(n)) }) {
			o.Addresses, o.Sites[address.Address] = append(o.Addresses, address.Address), address.Site
		}
	}
	slices.SortFunc(o.Addresses, netip.Addr.Compare)
	h.readerVIPHolder = readervip.New(o)
	return nil
}

// registerReaderVIPHandler registers the peer handler that assigns reader VIPs.
func (h *hostComponents) registerReaderVIPHandler(link *peer.Link) {
	if h.readerVIPHolder == nil {
		return
	}
	response := func(_ context.Context, from cluster.NodeName, q readers.VIPRequest) (readers.VIPResponse, error) {
		return h.readerVIPHolder.HandleRequest(from, q)
	}
	link.Handle(readerVIPPath, peer.JSONHandler(response))
}

// attachReaderVIPsToLoop adds the MAC addresses of the reader VIPs to the main loop's list of this
// host's MAC addresses.
func (h *hostComponents) attachReaderVIPsToLoop(l *mainLoop) {
	if h.readerVIPs == nil {
		return
	}
	l.addLocalMACs(h.readerVIPs.MACs())
}

// startReaderVIPWorkers starts the goroutines that manage the reader VIPs.
func (h *hostComponents) startReaderVIPWorkers(ctx context.Context) {
	if h.readerVIPHolder == nil {
		return
	}
	h.startGoroutine(func() { h.readerVIPHolder.Run(ctx) })
	if h.readerVIPs == nil {
		return
	}
	h.startGoroutine(func() { h.readerVIPHolder.HandleVIPConflicts(ctx, h.readerVIPs.Events()) })
	h.startGoroutine(func() {
		if err := h.readerVIPs.Run(ctx); err != nil && ctx.Err() == nil {
			h.Log.Error("failed to announce and watch the reader VIPs", "err", err)
		}
	})
}

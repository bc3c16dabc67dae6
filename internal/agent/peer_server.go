package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/netip"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
)

// listenForPeers starts to listen for requests from the other agents, and registers the handlers.
// Without cluster certificates it returns nil; the agents can then only exchange lease requests and
// heartbeats (see peerLinkForLease).
func (a *Agent) listenForPeers(ctx context.Context) (*peer.Link, error) {
	c := a.Config
	if !c.HasPeerTLS() {
		return nil, nil
	}
	self := c.LocalNode()
	id, err := pki.LoadIdentity(pki.Files(c.TLS), string(c.Node), []netip.Addr{self.Address}, a.Wall())
	if err != nil {
		return nil, err
	}
	link, err := peer.Listen(ctx, peer.Options{Self: c.Node, Nodes: peerAddresses(c, c.Nodes), LostNodes: peerAddresses(c, c.LostNodes), Server: id.ServerTLS(), Log: a.Log,
		JoinTLS: id.JoinServerTLS(), IsJoinExpected: a.membership.HasOpenInvitations,
		RenewalServerTLS: id.RenewalServerTLS(), RenewalClientTLS: func(n cluster.NodeName) *tls.Config { return id.RenewalClientTLS(string(n)) },
		ClientTLS: func(n cluster.NodeName) *tls.Config { return id.ClientTLS(string(n)) }})
	if err != nil {
		return nil, err
	}
	a.registerPeerHandlers(link, id)
	return link, nil
}

// peerAddresses returns the address on which each node's agent listens for the other agents.
func peerAddresses(c *config.Config, configuredNodes []config.Node) map[cluster.NodeName]netip.AddrPort {
	nodes := map[cluster.NodeName]netip.AddrPort{}
	for _, n := range configuredNodes {
		nodes[n.Name] = c.PeerLinkAddress(n)
	}
	return nodes
}

// registerPeerHandlers registers all handlers that other agents may call.
func (a *Agent) registerPeerHandlers(link *peer.Link, id *pki.Identity) {
	link.HandleMessages(a.voter.handleMessage)
	a.host.registerVIPHandlers(a, link)
	a.registerHostInfoHandler(link)
	a.registerLoginsHandler(link)
	registerQueryHandler(link, seriesPath, a.localMetricSeries)
	a.registerAnnouncementHandler(link)
	a.settingsManager.AttachPeerLink(link)
	a.membership.AttachPeerLink(link, id)
	a.recovery.AttachPeerLink(link)
	a.certificates.AttachPeerLink(link, id)
	if a.host.workload != nil {
		a.host.workload.registerPeerHandlers(link)
	}
	if a.host.clientLedger != nil {
		a.host.clientLedger.RegisterHandlers(link)
	}
	a.host.registerReaderVIPHandler(link)
}

// openPeerStream sends a request to another agent and returns the response as a stream of any size.
func (a *Agent) openPeerStream(ctx context.Context, n cluster.NodeName, path string, request any) (io.ReadCloser, error) {
	if a.peerLink == nil {
		return nil, errors.New("there is no direct link to the other agents (tls)")
	}
	return a.peerLink.Stream(ctx, n, path, request)
}

// servePeers serves the other agents until ctx is cancelled.
func (a *Agent) servePeers(ctx context.Context, link *peer.Link) {
	if link == nil {
		return
	}
	if err := link.Serve(ctx); err != nil && ctx.Err() == nil {
		a.Log.Error("failed to serve requests from the other agents", "err", err)
	}
}

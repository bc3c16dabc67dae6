package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const linkKeyFile = "link.pem"

// peerLinkForLease returns the direct link to the other agents for lease requests and heartbeats,
// or nil if there is none.
func (a *Agent) peerLinkForLease(ctx context.Context) *peer.Link {
	if a.peerLink != nil {
		return a.peerLink
	}

	// A configuration without certificates does not require the peer port, so the agent keeps
	// running if it cannot listen on that port.
	link, err := a.listenForPeersWithoutCA(ctx)
	if err != nil {
		a.Log.Warn("no direct link to the other agents: the lease is renewed through the store", "err", err)
		return nil
	}
	a.startGoroutine(func() { a.servePeers(ctx, link) })
	return link
}

// listenForPeersWithoutCA opens the direct link to the other agents in a cluster without
// certificates. Each agent publishes its key's fingerprint in the store, as part of its node state.
//
// Neither data nor passwords are sent over this link. An attacker who can forge a node's state can
// already write the cluster record, but must not gain access to the databases.
func (a *Agent) listenForPeersWithoutCA(ctx context.Context) (*peer.Link, error) {
	c := a.Config
	if slices.Contains(fencedTrafficScope(c).Ports, uint16(c.PeerLink.Port)) {
		return nil, errors.New(a.settings.Terminology().Reword("peer.port is also a port of the database server"))
	}
	key, err := loadOrCreatePeerTLSKey(c.StateDir(), c.Node, a.Wall())
	if err != nil {
		return nil, err
	}

	known := func(n string) string {
		_, facts := a.loop.clusterState.get()
		return facts[cluster.NodeName(n)].LinkKey
	}
	link, err := peer.Listen(ctx, peer.Options{Self: c.Node, Nodes: peerAddresses(c, c.Nodes), Log: a.Log, SelfSigned: true,
		Server: key.ServerTLS(known), ClientTLS: func(n cluster.NodeName) *tls.Config { return key.ClientTLS(string(n), known) }})
	if err != nil {
		return nil, err
	}
	link.HandleMessages(a.voter.handleMessage)
	a.loop.LinkKey = key.Fingerprint()
	return link, nil
}

// loadOrCreatePeerTLSKey returns the self-signed key saved on this host, so that the other nodes
// recognize a restarted agent immediately. If the key is missing or unusable, it creates a new one.
// That is safe, because nothing else depends on the key.
func loadOrCreatePeerTLSKey(dir string, node cluster.NodeName, now time.Time) (pki.SelfSigned, error) {
	file := filepath.Join(dir, linkKeyFile)
	if text, err := os.ReadFile(file); err == nil {
		if key, err := pki.ParseSelfSigned(text, string(node)); err == nil {
			return key, nil
		}
	}

	text, err := pki.NewSelfSigned(string(node), now)
	if err != nil {
		return pki.SelfSigned{}, err
	}
	if err := atomicfile.Write(file, text, 0o600); err != nil {
		return pki.SelfSigned{}, fmt.Errorf("save this node's key: %w", err)
	}
	return pki.ParseSelfSigned(text, string(node))
}

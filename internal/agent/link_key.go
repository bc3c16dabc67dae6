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

// peerLinkForLease returns the peer link for lease requests and heartbeats, or nil if there is none.
func (a *Agent) peerLinkForLease(ctx context.Context) *peer.Link {
	if a.peerLink != nil {
		return a.peerLink
	}

	// A configuration without certificates does not require the peer port, so the agent also runs
	// without it.
	link, err := a.listenForPeersWithoutCA(ctx)
	if err != nil {
		a.Log.Warn("no direct link to the other agents: the lease is renewed through the store", "err", err)
		return nil
	}
	a.startGoroutine(func() { a.servePeers(ctx, link) })
	return link
}

// listenForPeersWithoutCA opens the peer link of a cluster without certificates. Each agent publishes its
// key's fingerprint in the store, as part of its node state. An attacker who can forge that state
// can also write the cluster record, but cannot read the databases, so neither data nor passwords
// are sent over this link.
func (a *Agent) listenForPeersWithoutCA(ctx context.Context) (*peer.Link, error) {
	c := a.Config
	if slices.Contains(fencedTrafficScope(c).Ports, uint16(c.PeerLink.Port)) {
		return nil, errors.New(a.settings.Terminology().Text("peer.port is also a port of the database server"))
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

// loadOrCreatePeerTLSKey returns the previous agent's key, so that the other nodes recognize this
// agent immediately. An unusable key is replaced by a new one, because nothing else depends on it.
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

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

	"github.com/baton-db/baton/internal/agent/leasekeeper"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const linkKeyFile = "link.pem"

// listenForPeersWithoutCA opens the direct link to the other agents in a cluster without
// certificates. Each agent publishes its key's fingerprint in the store, as part of its node state.
//
// Neither data nor passwords are sent over this link. An attacker who can forge a node's state can
// already write the cluster record, but must not gain access to the databases.
func listenForPeersWithoutCA(ctx context.Context, env *environment, voter *leasekeeper.Voter, local *node.Node) (*peer.Link, error) {
	c := env.Config
	if slices.Contains(fencedTrafficScope(c).Ports, uint16(c.PeerLink.Port)) {
		return nil, errors.New(env.settings.Terminology().Reword("peer.port is also a port of the database server"))
	}
	key, err := loadOrCreatePeerTLSKey(c.StateDir(), c.Node, env.Wall())
	if err != nil {
		return nil, err
	}

	known := func(n string) string {
		_, facts := env.latestClusterState()
		return facts[cluster.NodeName(n)].LinkKey
	}
	link, err := peer.Listen(ctx, peer.Options{Self: c.Node, Nodes: peerAddresses(c, c.Nodes), Log: env.Log, SelfSigned: true, Network: env.platform.PeerNetwork,
		Server: key.ServerTLS(known), ClientTLS: func(n cluster.NodeName) *tls.Config { return key.ClientTLS(string(n), known) }})
	if err != nil {
		return nil, err
	}
	link.HandleMessages(voter.HandleMessage)
	local.SetLinkKey(key.Fingerprint())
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

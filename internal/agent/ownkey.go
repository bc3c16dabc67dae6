package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const ownKeyFile = "link.pem"

// leaseLink is the link for the lease and for signs of life; nil if there is none.
func (a *Agent) leaseLink(ctx context.Context) *peer.Link {
	if a.link != nil {
		return a.link
	}

	// Such a configuration does not ask for the port, so the agent runs without it, too.
	link, err := a.listenByOwnKey(ctx)
	if err != nil {
		a.Log.Warn("no direct link to the other agents: the store keeps the lease", "err", err)
		return nil
	}
	a.spawn(func() { a.servePeers(ctx, link) })
	return link
}

// listenByOwnKey opens the link of a cluster that has no certificates. Each agent names its key in
// its fact. Whoever can forge one can write the record as well, but not read the servers: so
// neither data nor passwords go this way.
func (a *Agent) listenByOwnKey(ctx context.Context) (*peer.Link, error) {
	c := a.Config
	if s := c.ServerOf(c.Node); c.PeerLink.Port == s.Port || c.PeerLink.Port == s.ExtraPort {
		return nil, errors.New("peer.port is one of the server's")
	}
	key, err := ownKey(c.StateDir(), c.Node, a.Wall())
	if err != nil {
		return nil, err
	}

	known := func(n string) string {
		_, facts := a.loop.situation.get()
		return facts[cluster.NodeName(n)].LinkKey
	}
	link, err := peer.Listen(ctx, peer.Options{Self: c.Node, Nodes: linksOf(c), Log: a.Log, Unsigned: true,
		Server: key.Server(known), Client: func(n cluster.NodeName) *tls.Config { return key.Client(string(n), known) }})
	if err != nil {
		return nil, err
	}
	link.Talk(a.voter.hear)
	a.loop.LinkKey = key.Fingerprint()
	return link, nil
}

// ownKey is the key that the agent before this one had, so that the others know it at once. A new
// one takes the place of what cannot be used: nothing else rests on it.
func ownKey(dir string, node cluster.NodeName, now time.Time) (pki.Unsigned, error) {
	file := filepath.Join(dir, ownKeyFile)
	if text, err := os.ReadFile(file); err == nil {
		if key, err := pki.ParseUnsigned(text, string(node)); err == nil {
			return key, nil
		}
	}

	text, err := pki.NewUnsigned(string(node), now)
	if err != nil {
		return pki.Unsigned{}, err
	}
	if err := atomicfile.Write(file, text, 0o600); err != nil {
		return pki.Unsigned{}, fmt.Errorf("keep this node's key: %w", err)
	}
	return pki.ParseUnsigned(text, string(node))
}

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

// listenPeers opens the port on which the other agents speak with this one and
// registers what it answers. Without the cluster's certificates there is only leaseLink.
func (a *Agent) listenPeers(ctx context.Context) (*peer.Link, error) {
	c := a.Config
	if !c.HasLink() {
		return nil, nil
	}
	self := c.Self()
	id, err := pki.Load(pki.Files(c.TLS), string(c.Node), []netip.Addr{self.Address}, a.Wall())
	if err != nil {
		return nil, err
	}
	a.identity = id
	link, err := peer.Listen(ctx, peer.Options{Self: c.Node, Nodes: linksOf(c), Server: id.Server(), Log: a.Log,
		Guests: id.Guests(), Expected: a.expectsGuests,
		Client: func(n cluster.NodeName) *tls.Config { return id.Client(string(n)) }})
	if err != nil {
		return nil, err
	}
	a.answerPeers(link)
	return link, nil
}

// linksOf is where each node's agent listens for the others.
func linksOf(c *config.Config) map[cluster.NodeName]netip.AddrPort {
	nodes := map[cluster.NodeName]netip.AddrPort{}
	for _, n := range c.Nodes {
		nodes[n.Name] = c.Link(n)
	}
	return nodes
}

// answerPeers registers what the other agents may ask.
func (a *Agent) answerPeers(link *peer.Link) {
	link.Talk(a.voter.hear)
	a.host.answerLooks(a, link)
	a.answerSurroundings(link)
	a.answerLogins(link)
	a.answerWord(link)
	a.answerSettings(link)
	a.answerGuests(link)
	a.answerDismissal(link)
	if a.host.cloner != nil {
		a.host.cloner.Answer(link)
		a.host.diverged.Answer(link)
		a.host.logs.RelayLog = a.host.relayLog
		a.host.logs.Answer(link)
	}

	if a.host.heater != nil {
		a.host.heater.Answer(link)
	}
	if a.host.clients != nil {
		a.host.clients.Answer(link)
	}
	a.host.answerReaders(link)
}

// stream asks another agent for something of any size.
func (a *Agent) stream(ctx context.Context, n cluster.NodeName, path string, question any) (io.ReadCloser, error) {
	if a.link == nil {
		return nil, errors.New("there is no direct link to the other agents (tls)")
	}
	return a.link.Stream(ctx, n, path, question)
}

// servePeers answers the other agents until ctx ends.
func (a *Agent) servePeers(ctx context.Context, link *peer.Link) {
	if link == nil {
		return
	}
	if err := link.Serve(ctx); err != nil && ctx.Err() == nil {
		a.Log.Error("answer the other agents", "err", err)
	}
}

package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/hostnet"
)

// surroundingsPath is where a node asks another one what its host is like.
const surroundingsPath = "surroundings"

// surroundingsWait is how long a person waits for the host that is slowest to tell.
const surroundingsWait = 2 * time.Second

// Surroundings implements api.Agent: all agents read their hosts at the same time.
func (a *Agent) Surroundings(ctx context.Context) api.Surroundings {
	c := a.inForce().config
	s := api.Surroundings{Limits: c.Limits(), Deadline: c.Detection.Timeout.Port, Tickle: c.Conns.Tickle &&
		c.Conns.Limit > 0 && c.HasLink()}
	s.Hosts = ofEach(ctx, a, c.Nodes, surroundingsPath, a.surroundings, func(n cluster.NodeName, err error) convergence.Host {
		return convergence.Host{Node: n, ReadError: err.Error()}
	})
	return s
}

// ofEach has all agents answer a question at the same time, this one by here. Of one that
// did not answer in time, silent says so.
func ofEach[T any](ctx context.Context, a *Agent, nodes []config.Node, path string, here func(context.Context) T,
	silent func(cluster.NodeName, error) T) []T {
	ctx, cancel := context.WithTimeout(ctx, surroundingsWait)
	defer cancel()
	answers := make([]T, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() {
			if n.Name == a.Config.Node {
				answers[i] = here(ctx)
				return
			}
			err := errors.New("there is no direct link to the other agents (tls)")
			if a.link != nil {
				err = a.link.Call(ctx, n.Name, path, struct{}{}, &answers[i])
			}
			if err != nil {
				answers[i] = silent(n.Name, err)
			}
		})
	}

	asking.Wait()
	return answers
}

func (a *Agent) answerSurroundings(link *peer.Link) {
	answerEach(link, surroundingsPath, a.surroundings)
}

// answerEach is the other end of ofEach.
func answerEach[T any](link *peer.Link, path string, here func(context.Context) T) {
	link.Handle(path, peer.JSON(func(ctx context.Context, _ cluster.NodeName, _ struct{}) (T, error) {
		ctx, cancel := context.WithTimeout(ctx, surroundingsWait*3/4) // the rest is for the way back
		defer cancel()
		return here(ctx), nil
	}))
}

// surroundings reads this host.
func (a *Agent) surroundings(ctx context.Context) convergence.Host {
	c := a.Config
	var addresses []hostnet.Binding
	for _, addr := range c.Addresses {
		b := hostnet.Binding{Address: addr.Address}
		if !c.Witness() {
			b.Interface = addr.Interface
		}
		addresses = append(addresses, b)
	}

	h := hostnet.Look(c.Self().Address, addresses)
	h.Node = c.Node
	h.EndpointLatency = a.host.endpoints.Calls()
	if c.Witness() {
		return h
	}
	if limits, err := a.host.database.Limits(ctx); err != nil {
		h.Missing = append(h.Missing, err.Error())
	} else {
		h.ServerLimits = &limits
	}

	if connected, err := a.host.probes.Clients(ctx); err != nil {
		h.Missing = append(h.Missing, err.Error())
	} else {
		h.ClientConnections = &connected
	}
	return h
}

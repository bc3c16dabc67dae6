package agent

import (
	"context"
	"slices"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
)

// loginsPath is where a node asks another one who is connected to its server.
const loginsPath = "logins"

// Logins implements api.Agent.
func (a *Agent) Logins(ctx context.Context) []convergence.NodeLogins {
	servers := slices.DeleteFunc(slices.Clone(a.inForce().config.Nodes),
		func(n config.Node) bool { return n.Role != cluster.DataRole })
	return ofEach(ctx, a, servers, loginsPath, a.logins, func(n cluster.NodeName, err error) convergence.NodeLogins {
		return convergence.NodeLogins{Node: n, ReadError: err.Error()}
	})
}

func (a *Agent) answerLogins(link *peer.Link) {
	if !a.Config.Witness() {
		answerEach(link, loginsPath, a.logins)
	}
}

// logins asks this host's server.
func (a *Agent) logins(ctx context.Context) convergence.NodeLogins {
	all, err := a.host.database.Logins(ctx)
	if err != nil {
		return convergence.NodeLogins{Node: a.Config.Node, ReadError: err.Error()}
	}
	return convergence.NodeLogins{Node: a.Config.Node, Clients: all}
}

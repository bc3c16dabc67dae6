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
func (a *Agent) Logins(ctx context.Context) []convergence.Logins {
	servers := slices.DeleteFunc(slices.Clone(a.inForce().config.Nodes),
		func(n config.Node) bool { return n.Role != cluster.DataRole })
	return ofEach(ctx, a, servers, loginsPath, a.logins, func(n cluster.NodeName, err error) convergence.Logins {
		return convergence.Logins{Node: n, Why: err.Error()}
	})
}

func (a *Agent) answerLogins(link *peer.Link) {
	if !a.Config.Witness() {
		answerEach(link, loginsPath, a.logins)
	}
}

// logins asks this host's server.
func (a *Agent) logins(ctx context.Context) convergence.Logins {
	all, err := a.host.database.Logins(ctx)
	if err != nil {
		return convergence.Logins{Node: a.Config.Node, Why: err.Error()}
	}
	return convergence.Logins{Node: a.Config.Node, Clients: all}
}

package agent

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

// summarizeStoreMembers summarizes the store's members for the failover readiness check.
func summarizeStoreMembers(status store.Status, nodes []config.Node) cluster.StoreFact {
	var f cluster.StoreFact
	for _, m := range status.Members {
		if m.Learner {
			continue
		}
		host := nodeHostingMember(m, nodes)
		f.Members = append(f.Members, host)
		// A member behind a load balancer cannot be queried directly, which does not mean that it
		// is down.
		if m.Err != nil && !errors.Is(m.Err, store.ErrNotAnEndpoint) {
			f.Unreachable = append(f.Unreachable, host)
		}
	}
	var alarms []string
	for _, a := range status.Alarms {
		alarms = append(alarms, a.Member+" raises "+a.Kind)
	}
	f.Alarm = strings.Join(alarms, ", ")
	return f
}

// nodeHostingMember returns the node on whose host a store member runs, or the member's own name if
// there is no such node. A member of an external store is assumed to run on a node's host, and to
// fail with that host, if it has the node's name or address.
func nodeHostingMember(m store.Member, nodes []config.Node) cluster.NodeName {
	if slices.ContainsFunc(nodes, func(n config.Node) bool { return string(n.Name) == m.Name }) {
		return cluster.NodeName(m.Name)
	}
	for _, peer := range m.PeerURLs {
		u, err := url.Parse(peer)
		if err != nil {
			continue
		}
		for _, n := range nodes {
			if u.Hostname() == n.Address.String() || u.Hostname() == string(n.Name) {
				return n.Name
			}
		}
	}
	if m.Name == "" {
		return cluster.NodeName(fmt.Sprintf("%x", m.ID))
	}
	return cluster.NodeName(m.Name)
}

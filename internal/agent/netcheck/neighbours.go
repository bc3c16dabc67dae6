// Package netcheck checks this host's client networks and VIPs.
//
// Observers asks the other nodes where they see the VIPs, Claims responds to other hosts that claim
// one, and Strays removes a VIP that an operator added to the wrong host. No failover or switchover
// waits for these checks, and no decision depends on them: they repeat announcements and notify the
// operator.
//
// The tracker checks that each tracked interface has a carrier and that its gateway responds.
package netcheck

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// Node is this node, and what it knows of the cluster.
type Node struct {
	Self cluster.NodeName
	// Situation is the newest record that the node has acted on, with all nodes' facts.
	Situation func() (cluster.Record, map[cluster.NodeName]cluster.Fact)
	Held      func() lease.Lease
}

// Question is what a primary asks another node about its addresses: what it sees of them, and
// if Login is set, whom a client finds there.
type Question struct {
	vip.Question
	Login bool `json:"login,omitempty"`
}

// Seen is the answer to it.
type Seen struct {
	Lookups []vip.Lookup `json:"sights"`
	Logins  []Login      `json:"logins,omitempty"`
}

// Look answers what a primary asks of the virtual addresses. Asker is its own address, and server
// how its server is logged in to; nil: it has none.
func Look(ctx context.Context, host *vip.Asker, q Question, virtual []netip.Addr, asker netip.Addr,
	server *probe.Target) (s Seen) {
	q.IPs = slices.DeleteFunc(q.IPs, func(ip netip.Addr) bool { return !slices.Contains(virtual, ip) })
	if q.Control != asker {
		q.Control = netip.Addr{} // nobody is sent anything else
	}

	var all sync.WaitGroup
	if q.Login && server != nil {
		all.Go(func() { s.Logins = logIn(ctx, q.IPs, *server) })
	}
	s.Lookups = host.Look(ctx, q.Question)
	all.Wait()
	return s
}

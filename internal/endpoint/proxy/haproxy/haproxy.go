// Package haproxy answers to which node HAProxies lead, and leads them to another,
// over their runtime API: no file of theirs is written and nothing is reloaded.
//
// A backend has either one server whose address is changed, or one for each node, of
// which exactly one is ready. It never adds or removes servers: they are in HAProxy's
// own configuration, which also says what a restarted HAProxy begins with. The rule:
// of the servers of nodes never two are made ready; the others are in maintenance
// before that one is. And a server is ready at a new address only once no session to the
// old one is left.
package haproxy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Options say which HAProxies, and what of them.
type Options struct {
	// Sockets are where their runtime API is: a path, or an address and a port. All of
	// them are to lead to the same node.
	Sockets []string
	Backend string
	// Server is the one server of the backend whose address is changed. If it is empty
	// there is one for each node.
	Server string
	// Servers are the names of those, where they are not the nodes'.
	Servers map[cluster.NodeName]string
	// Shutdown says that sessions to a server that clients are led away from are ended.
	Shutdown bool
	// Nodes are the addresses of the nodes' servers.
	Nodes map[cluster.NodeName]netip.AddrPort
}

// Endpoint is one backend, in one HAProxy or several. It implements endpoint.Endpoint.
type Endpoint struct {
	o     Options
	guard endpoint.EpochGuard
	tells []string            // what each HAProxy said of its server at the last look
	found []map[string]server // what each found of its servers then; for words only
}

// Open prepares the use of a backend. It connects to nobody.
func Open(name string, o Options) *Endpoint {
	return &Endpoint{guard: endpoint.EpochGuard{Endpoint: name}, o: o, found: make([]map[string]server, len(o.Sockets))}
}

// Observe implements endpoint.Endpoint. HAProxies that lead to different nodes, and a
// server that HAProxy's own checks have found down, are seen to be astray.
func (e *Endpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	targets := make([]endpoint.Target, len(e.o.Sockets))
	e.tells = make([]string, len(e.o.Sockets))
	err := e.each(func(i int, socket string) (err error) {
		servers, err := states(ctx, socket, e.o.Backend, true)
		if err == nil {
			for name, s := range servers {
				s.finds = s.finds.or(e.found[i][name].finds)
				servers[name] = s
			}
			e.found[i] = servers
			targets[i], err = e.leads(servers)
			e.tells[i] = e.tell(socket, servers, targets[i].Node)
		}
		return err
	})
	if err != nil {
		return endpoint.Target{}, err
	}
	return endpoint.CommonTarget(e.o.Sockets, targets)
}

// Tells implements endpoint.Teller: whether HAProxy itself finds the server up that it
// leads to, and by which check.
func (e *Endpoint) StatusText() string {
	return strings.Join(slices.DeleteFunc(slices.Clone(e.tells), func(t string) bool { return t == "" }), "; ")
}

// tell is what one HAProxy says of the server that leads to a node.
func (e *Endpoint) tell(socket string, servers map[string]server, to cluster.NodeName) string {
	name := e.o.Server
	if name == "" {
		name = e.serverOf(to)
	}
	s, ok := servers[name]
	finds := s.finds.steady()
	switch {
	case to == "" || !ok || finds == "":
		return ""
	case finds == "no check":
		return fmt.Sprintf("HAProxy at %s has %s/%s ready, and does not check it", socket, e.o.Backend, name)
	}
	return fmt.Sprintf("HAProxy at %s finds %s/%s %s", socket, e.o.Backend, name, finds)
}

// each does something with every HAProxy at the same time.
func (e *Endpoint) each(do func(i int, socket string) error) error {
	return endpoint.ForEachInstance("HAProxy", e.o.Sockets, do)
}

// leads says to which node the backend leads whose servers these are.
func (e *Endpoint) leads(servers map[string]server) (endpoint.Target, error) {
	if e.o.Server != "" {
		s, err := e.find(servers, e.o.Server)
		if err != nil || !s.ready() {
			return endpoint.Target{}, err
		}
		for _, n := range slices.Sorted(maps.Keys(e.o.Nodes)) {
			if e.o.Nodes[n] == s.at {
				return e.target(n), e.up(s)
			}
		}
		return endpoint.Target{}, endpoint.WrongTargetf("%s/%s is at %s, where no node's server is", e.o.Backend, s.name, s.at)
	}

	var ready []cluster.NodeName
	for _, n := range slices.Sorted(maps.Keys(e.o.Nodes)) {
		s, err := e.find(servers, e.serverOf(n))
		if err != nil {
			return endpoint.Target{}, err
		}
		if s.ready() {
			ready = append(ready, n)
		}
	}

	switch len(ready) {
	case 0:
		return endpoint.Target{}, nil
	case 1:
		return e.target(ready[0]), e.up(servers[e.serverOf(ready[0])])
	}

	return endpoint.Target{}, endpoint.WrongTargetf("backend %s leads to %v at the same time", e.o.Backend, ready)
}

func (e *Endpoint) target(n cluster.NodeName) endpoint.Target {
	at := e.o.Nodes[n]
	return endpoint.Target{Node: n, Addresses: []netip.Addr{at.Addr()}, Port: int(at.Port())}
}

// up says that HAProxy sends nobody to a server although it may.
func (e *Endpoint) up(s server) error {
	if s.down {
		return endpoint.WrongTargetf("%s/%s is ready, but HAProxy's own checks find it %s", e.o.Backend, s.name,
			cmp.Or(s.finds.String(), "down"))
	}
	return nil
}

func (e *Endpoint) serverOf(n cluster.NodeName) string {
	if name, ok := e.o.Servers[n]; ok {
		return name
	}
	return string(n)
}

func (e *Endpoint) find(servers map[string]server, name string) (server, error) {
	s, ok := servers[name]
	if !ok {
		return server{}, fmt.Errorf("backend %s has no server %s, only %s", e.o.Backend, name,
			strings.Join(slices.Sorted(maps.Keys(servers)), ", "))
	}
	return s, nil
}

// Set implements endpoint.Endpoint. It changes only what is not so yet.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	if err := e.guard.CheckEpoch(ctx, target.Epoch); err != nil {
		return err
	}
	return e.each(func(_ int, socket string) error {
		servers, err := states(ctx, socket, e.o.Backend, false)
		if err != nil {
			return err
		}
		if e.o.Server != "" {
			return e.readdress(ctx, socket, servers, target)
		}
		return e.exchange(ctx, socket, servers, target)
	})
}

// exchange is for a backend with a server for each node: it makes target's the only one that
// is ready.
func (e *Endpoint) exchange(ctx context.Context, socket string, servers map[string]server,
	target endpoint.Target) error {
	var off, on []string // names of servers
	for _, n := range slices.Sorted(maps.Keys(e.o.Nodes)) {
		s, err := e.find(servers, e.serverOf(n))
		switch {
		case err != nil:
			return err
		case n == target.Node && !s.ready():
			on = append(on, s.name)
		case n != target.Node && !s.inMaintenance():
			off = append(off, s.name)
		}
	}

	if err := e.become(ctx, socket, "state maint", off); err != nil {
		return err
	}
	for _, server := range off {
		if err := e.end(ctx, socket, server); err != nil {
			return err
		}
	}
	return e.become(ctx, socket, "state ready", on)
}

// become sets the same of several servers; of none, nothing.
func (e *Endpoint) become(ctx context.Context, socket, what string, servers []string) error {
	if len(servers) == 0 {
		return nil
	}
	var commands []string
	for _, s := range servers {
		commands = append(commands, e.set(s, what))
	}
	return perform(ctx, socket, commands)
}

func (e *Endpoint) set(server, what string) string {
	return fmt.Sprintf("set server %s/%s %s", e.o.Backend, server, what)
}

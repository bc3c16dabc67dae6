package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

// Endpoints are the ways in that a lab has beside the virtual addresses.
type Endpoints struct {
	ground
	visitor *Visitor
}

// An Endpoint is one more way, beside the virtual addresses, on which clients of a lab come
// to its primary: what runs for it, what the agents are told of it, and where it leads
// as a client finds out. Adding one is adding a file, and a line in kinds.
type Endpoint struct {
	Name string
	Help string

	// instead is the endpoint whose place it takes, if that is not in the lab; all of them
	// are those without it.
	instead string
	apart   bool // it is not among all of them: not everybody can have what it needs
	needs   []need
	witness bool // part of it is on the witness's host
	router  bool // its clients are behind the router
	uplinks bool // the nodes, the witness's too, have a second card
	// links are the commands of ip(8) with which a host comes up; nil: none.
	links func(host string) []string
	// sysctls are settings of a host's kernel, such as a.b=1; nil: none.
	sysctls func(host string) []string
	// daemons run for it. The first is the one that agents speak with; nil: none do.
	daemons func() []daemon
	// entry is that of the agents' endpoints:, but for the name; nil: it has none.
	entry func() section
	// files are written before any agent starts; nil: none.
	files func() error
	// settings adds what else the agents' configuration has to have; nil: nothing.
	settings func(config section)
	// leads asks, as a client of it does, where it leads.
	leads asks
	// source asks the thing itself, where others stand between it and the clients; nil:
	// none do.
	source asks
	// meddle has it lead to that node, as a person might; nil: nobody could.
	meddle func(ctx context.Context, to string) error
}

// Entry is what `baton status` calls it; empty if it is no entry of endpoints:.
func (r Endpoint) Entry() string {
	if r.entry == nil {
		return ""
	}
	return r.Name
}

// CanBeMeddledWith reports whether a person could lead it elsewhere by hand.
func (r Endpoint) CanBeMeddledWith() bool { return r.meddle != nil }

// ByNameOnly reports whether the endpoint is not among all of them.
func (r Endpoint) ByNameOnly() bool { return r.instead != "" || r.apart }

// asks finds out to which node an endpoint leads.
type asks func(ctx context.Context) (node string, err error)

// AllEndpoints are all endpoints there are.
func AllEndpoints() []Endpoint { return assemble(new(Layout)).Endpoints.kinds() }

// kinds are all that there are, as they are in this lab.
func (e *Endpoints) kinds() []Endpoint {
	names, proxies, bgp := nameServers{e}, haproxies{e}, peering{e}
	kinds := []Endpoint{
		names.dns(), names.zone(),
		proxies.one(), proxies.checks(), nginx{e}.endpoint(), mysqlRouter{e}.endpoint(),
		zooKeeper{e}.endpoint(), centre{e}.endpoint(), e.template(),
		frr{bgp}.endpoint(), bgp.bgp(), e.route(), e.keepalived(),
	}
	for i := range kinds {
		if kinds[i].daemons == nil {
			kinds[i].daemons = func() []daemon { return nil }
		}
	}
	return kinds
}

// EndpointNames are the names of all.
func EndpointNames() []string {
	var names []string
	for _, r := range AllEndpoints() {
		names = append(names, r.Name)
	}
	return names
}

// EveryEndpoint is what stands for all of them, but for those that have to be asked for by
// name.
const EveryEndpoint = "all"

// endpointsOf are the endpoints of that name.
func endpointsOf(all []Endpoint, names []string) ([]Endpoint, error) {
	if slices.Contains(names, EveryEndpoint) {
		return slices.DeleteFunc(all, Endpoint.ByNameOnly), nil
	}
	var found []Endpoint
	for _, name := range names {
		i := slices.IndexFunc(all, func(r Endpoint) bool { return r.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("no endpoint is called %q; there are %s, and %s for all of them", name,
				strings.Join(EndpointNames(), ", "), EveryEndpoint)
		}
		if !slices.ContainsFunc(found, func(r Endpoint) bool { return r.Name == name }) {
			found = append(found, all[i])
		}
	}
	return found, exclusive(found)
}

// exclusive refuses two endpoints of which one takes the place of the other: a host speaks
// BFD once.
func exclusive(endpoints []Endpoint) error {
	for _, r := range endpoints {
		for _, other := range endpoints {
			if r.instead == other.Name {
				return fmt.Errorf("a lab has the endpoint %s or %s, not both", r.Name, other.Name)
			}
		}
	}
	return nil
}

// All are those that this lab has.
func (e *Endpoints) All() []Endpoint {
	endpoints, err := endpointsOf(e.kinds(), e.Endpoints)
	if err != nil {
		panic(err) // refused before it was built
	}
	return endpoints
}

// configure adds what the agents have to know to their configuration.
func (e *Endpoints) configure(config section) {
	all, _ := config["endpoints"].([]section)
	addresses, _ := config["addresses"].([]section)
	if slices.ContainsFunc(e.All(), func(r Endpoint) bool { return r.router || r.uplinks }) {
		for _, a := range loopbacks() {
			addresses = append(addresses, section{"address": a.String(), "interface": "lo"})
		}
	}

	for _, r := range e.All() {
		if r.entry != nil {
			entry := r.entry()
			entry["name"], entry["check"] = r.Name, "1s"
			all = append(all, entry)
		}
		if r.settings != nil {
			r.settings(config)
		}
	}

	config["endpoints"], config["addresses"] = all, addresses
}

// writeFiles writes what agents read that have endpoints.
func (e *Endpoints) writeFiles() error {
	for _, r := range e.All() {
		if r.files == nil {
			continue
		}
		if err := r.files(); err != nil {
			return fmt.Errorf("the endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// Leads asks where an endpoint leads, as a client of it does.
func (e *Endpoints) Leads(ctx context.Context, r Endpoint) (node string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	return r.leads(ctx)
}

// Wait waits until clients on every one of these endpoints are led to a node.
func (e *Endpoints) Wait(ctx context.Context, endpoints []Endpoint, to string) error {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	var g errgroup.Group
	for _, r := range endpoints {
		g.Go(func() error {
			return Until(ctx, fmt.Sprintf("the endpoint %s leads to %s", r.Name, to), func(ctx context.Context) error {
				node, err := e.Leads(ctx, r)
				if err == nil && node != to {
					err = fmt.Errorf("it leads to %s", node)
				}
				return err
			})
		})
	}
	return g.Wait()
}

// Meddle leads an endpoint to a node by hand, behind the agents' backs.
func (e *Endpoints) Meddle(ctx context.Context, r Endpoint, to string) error {
	if r.meddle == nil {
		return fmt.Errorf("nobody can lead the endpoint %s elsewhere by hand", r.Name)
	}
	if err := r.meddle(ctx, to); err != nil {
		return fmt.Errorf("meddle with the endpoint %s: %w", r.Name, err)
	}
	return nil
}

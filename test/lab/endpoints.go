package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

// Endpoints manages the endpoints of a lab other than the VIPs, such as proxies, DNS names and
// routes.
type Endpoints struct {
	labEnv
	prober *Prober
}

// An Endpoint is a way for clients to reach the primary, other than the VIPs. It defines the
// daemons to run, the agent configuration, and how a client finds the target node. To add an
// endpoint, add a file and list the endpoint in Endpoints.supported.
type Endpoint struct {
	Name string
	Help string

	// replaces names the endpoint that this one is an alternative to. A lab cannot have both, and
	// "all" selects the other one.
	replaces        string
	optional        bool // excluded from "all" because its software is not available everywhere
	requirements    []requirement
	supportsService bool // a service lab can have the endpoint
	needsWitness    bool // part of the endpoint runs on the witness host
	needsRouter     bool // the endpoint's clients are behind the router
	needsUplinks    bool // all nodes, including the witness, need a second network interface
	// ipCommands returns the ip(8) commands to run when a host starts. It may be nil.
	ipCommands func(host string) []string
	// sysctls returns the kernel settings for a host, such as a.b=1. It may be nil.
	sysctls func(host string) []string
	// daemons returns the programs that run for the endpoint. The agents communicate with the first
	// one. It may be nil.
	daemons func() []daemon
	// configEntry returns the endpoint's entry, without the name, for the endpoints section of the
	// agent configuration. It is nil if the endpoint has no entry.
	configEntry func() configSection
	// writeFiles writes the endpoint's files before any agent starts. It may be nil.
	writeFiles func() error
	// extendConfig adds other settings that the endpoint needs to the agent configuration. It may
	// be nil.
	extendConfig func(config configSection)
	// clientTarget returns the node that a client of the endpoint reaches.
	clientTarget targetLookup
	// directTarget queries the endpoint directly and bypasses intermediaries such as a DNS
	// resolver. It is nil if there are no intermediaries.
	directTarget targetLookup
	// redirect points the endpoint to the given node, as an operator might do manually. It is nil
	// if that is not possible.
	redirect func(ctx context.Context, to string) error
}

// EntryName returns the endpoint's name in `baton status`, or "" if it has no entry in the
// endpoints section of the configuration.
func (r Endpoint) EntryName() string {
	if r.configEntry == nil {
		return ""
	}
	return r.Name
}

// CanRedirect reports whether an operator could manually point the endpoint to another node.
func (r Endpoint) CanRedirect() bool { return r.redirect != nil }

// IsOptIn reports whether the endpoint is excluded from "all" and must be requested by name.
func (r Endpoint) IsOptIn() bool { return r.replaces != "" || r.optional }

// targetLookup returns the node that an endpoint points to.
type targetLookup func(ctx context.Context) (node string, err error)

// AllEndpoints returns all endpoints that the lab supports.
func AllEndpoints() []Endpoint { return newLab(new(Layout)).Endpoints.supported() }

// supported returns all supported endpoints, configured for this lab.
func (e *Endpoints) supported() []Endpoint {
	names, proxies, bgp := dnsEndpoints{e}, haproxyEndpoints{e}, bgpEndpoints{e}
	kinds := []Endpoint{
		names.dynamicUpdateEndpoint(), names.agentZoneEndpoint(),
		proxies.runtimeAPIEndpoint(), proxies.healthCheckEndpoint(), nginxEndpoint{e}.endpoint(), mysqlRouterEndpoint{e}.endpoint(),
		zooKeeperEndpoint{e}.endpoint(), webhookEndpoint{e}.endpoint(), e.templateEndpoint(),
		frrEndpoint{bgp}.endpoint(), bgp.builtinEndpoint(), e.routeEndpoint(), e.keepalivedEndpoint(),
	}
	for i := range kinds {
		if kinds[i].daemons == nil {
			kinds[i].daemons = func() []daemon { return nil }
		}
	}
	return kinds
}

// EndpointNames returns the names of all supported endpoints.
func EndpointNames() []string {
	var names []string
	for _, r := range AllEndpoints() {
		names = append(names, r.Name)
	}
	return names
}

// AllEndpointsKeyword selects all endpoints except those that must be requested by name.
const AllEndpointsKeyword = "all"

// selectEndpoints returns the endpoints with the given names.
func selectEndpoints(all []Endpoint, names []string) ([]Endpoint, error) {
	if slices.Contains(names, AllEndpointsKeyword) {
		return slices.DeleteFunc(all, Endpoint.IsOptIn), nil
	}
	var found []Endpoint
	for _, name := range names {
		i := slices.IndexFunc(all, func(r Endpoint) bool { return r.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown endpoint %q; use any of %s, or %s", name,
				strings.Join(EndpointNames(), ", "), AllEndpointsKeyword)
		}
		if !slices.ContainsFunc(found, func(r Endpoint) bool { return r.Name == name }) {
			found = append(found, all[i])
		}
	}
	return found, checkConflicts(found)
}

// checkConflicts returns an error if one endpoint replaces another in the list. A host can run only
// one BFD implementation.
func checkConflicts(endpoints []Endpoint) error {
	for _, r := range endpoints {
		for _, other := range endpoints {
			if r.replaces == other.Name {
				return fmt.Errorf("endpoints %s and %s cannot be used together", r.Name, other.Name)
			}
		}
	}
	return nil
}

// All returns the endpoints that are enabled in this lab.
func (e *Endpoints) All() []Endpoint {
	endpoints, err := selectEndpoints(e.supported(), e.Endpoints)
	if err != nil {
		panic(err) // the names were validated before the lab was created
	}
	return endpoints
}

// configure adds the settings of the enabled endpoints to an agent configuration.
func (e *Endpoints) configure(config configSection) {
	all, _ := config["endpoints"].([]configSection)
	addresses, _ := config["addresses"].([]configSection)
	if slices.ContainsFunc(e.All(), func(r Endpoint) bool { return r.needsRouter || r.needsUplinks }) {
		for _, a := range loopbackVIPs() {
			addresses = append(addresses, configSection{"address": a.String(), "interface": "lo"})
		}
	}

	for _, r := range e.All() {
		if r.configEntry != nil {
			entry := r.configEntry()
			entry["name"], entry["check"] = r.Name, "1s"
			all = append(all, entry)
		}
		if r.extendConfig != nil {
			r.extendConfig(config)
		}
	}

	config["endpoints"], config["addresses"] = all, addresses
}

// writeFiles writes the files that the agents need for the enabled endpoints.
func (e *Endpoints) writeFiles() error {
	for _, r := range e.All() {
		if r.writeFiles == nil {
			continue
		}
		if err := r.writeFiles(); err != nil {
			return fmt.Errorf("write the files of endpoint %s: %w", r.Name, err)
		}
	}
	return nil
}

// Target returns the node that a client of the endpoint reaches.
func (e *Endpoints) Target(ctx context.Context, r Endpoint) (node string, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return r.clientTarget(ctx)
}

// WaitForTarget waits until all the given endpoints route clients to the node.
func (e *Endpoints) WaitForTarget(ctx context.Context, endpoints []Endpoint, to string) error {
	ctx, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	var g errgroup.Group
	for _, r := range endpoints {
		g.Go(func() error {
			return WaitUntil(ctx, fmt.Sprintf("endpoint %s points to %s", r.Name, to), func(ctx context.Context) error {
				node, err := e.Target(ctx, r)
				if err == nil && node != to {
					err = fmt.Errorf("the endpoint points to %s", node)
				}
				return err
			})
		})
	}
	return g.Wait()
}

// Redirect points an endpoint to a node manually, without notifying the agents.
func (e *Endpoints) Redirect(ctx context.Context, r Endpoint, to string) error {
	if r.redirect == nil {
		return fmt.Errorf("endpoint %s cannot be redirected manually", r.Name)
	}
	if err := r.redirect(ctx, to); err != nil {
		return fmt.Errorf("redirect endpoint %s: %w", r.Name, err)
	}
	return nil
}

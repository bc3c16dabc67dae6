package lab

import (
	"context"
	"net/netip"
	"slices"

	"github.com/baton-db/baton/test/lab/process"
)

// HostState is the state of a host as observed by the lab itself, not as reported by an agent.
type HostState struct {
	Host      string   `json:"host"`
	Namespace string   `json:"namespace"` // empty if the host is powered off
	Address   string   `json:"address"`
	Server    string   `json:"server,omitempty"` // server state: "runs", "frozen", "down" or "silent" (not responding)
	Writable  bool     `json:"writable"`
	Store     string   `json:"store,omitempty"` // state of the external store member: "runs", "frozen" or "down"
	Agent     string   `json:"agent,omitempty"` // agent state: "runs", "frozen" or "down"
	Addresses []string `json:"addresses,omitempty"`
	Readers   []string `json:"readers,omitempty"` // reader VIPs on this host
	Socket    string   `json:"socket,omitempty"`  // control socket of the agent
}

// HostStates returns the state of every node and external store host of the lab.
func (l *Lab) HostStates(ctx context.Context) ([]HostState, error) {
	names, err := l.Network.Namespaces(ctx)
	if err != nil {
		return nil, err
	}
	held := func(host string, addresses []netip.Addr) (all []string) {
		for _, a := range addresses {
			if has, err := l.Network.HasAddress(ctx, host, a); err == nil && has {
				all = append(all, a.String())
			}
		}
		return all
	}

	var states []HostState
	for _, n := range append(l.StoreHosts(), l.Nodes()...) {
		s := HostState{Host: n, Address: l.address(n)}
		if ns := l.Network.Namespace(n); slices.Contains(names, ns) {
			s.Namespace = ns
		}
		if slices.Contains(l.StoreHosts(), n) {
			s.Store = l.Store.processState(storeProcessName(n))
			states = append(states, s)
			continue
		}

		if slices.Contains(l.DataNodes(), n) {
			s.Server, s.Writable = l.program.observe(ctx, n)
		}

		if l.Manager != ManagerNone {
			s.Agent = l.Agents.processState(agentProcessName(n))
		}
		if l.Manager == ManagerBaton {
			s.Socket = l.ControlSocket(n)
		}
		s.Addresses, s.Readers = held(n, l.WriterVIPs()), held(n, l.ReaderVIPs())
		states = append(states, s)
	}

	return states, nil
}

// processState returns "runs", "frozen" or "down" for the named process.
func (g labEnv) processState(name string) string {
	p, _ := process.Lookup(g.Dir, name)
	switch {
	case !p.IsAlive():
		return "down"
	case p.IsStopped():
		return "frozen"
	}
	return "runs"
}

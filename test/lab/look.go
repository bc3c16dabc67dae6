package lab

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/test/lab/process"
)

// A HostState is what a host of the lab is doing, as the lab itself sees it.
type HostState struct {
	Host      string   `json:"host"`
	Namespace string   `json:"namespace"` // empty: the host has no power
	Address   string   `json:"address"`
	Server    string   `json:"server,omitempty"` // runs, frozen, down, silent
	Writable  bool     `json:"writable"`
	Store     string   `json:"store,omitempty"` // the external store's member: runs, frozen, down
	Agent     string   `json:"agent,omitempty"` // runs, frozen, down
	Addresses []string `json:"addresses,omitempty"`
	Readers   []string `json:"readers,omitempty"` // addresses that lead readers here
	Socket    string   `json:"socket,omitempty"`  // of the agent
}

// Look returns what every node of the lab is doing.
func (l *Lab) Look(ctx context.Context) ([]HostState, error) {
	names, err := l.Network.Namespaces(ctx)
	if err != nil {
		return nil, err
	}
	held := func(host string, addresses []netip.Addr) (all []string) {
		for _, a := range addresses {
			if has, err := l.Network.Holds(ctx, host, a); err == nil && has {
				all = append(all, a.String())
			}
		}
		return all
	}

	writable := l.Servers.Writable(ctx)
	var states []HostState
	for _, n := range append(l.StoreHosts(), l.Nodes()...) {
		s := HostState{Host: n, Address: l.address(n)}
		if ns := l.Network.Namespace(n); slices.Contains(names, ns) {
			s.Namespace = ns
		}
		if slices.Contains(l.StoreHosts(), n) {
			s.Store = l.stateOf(storeName(n))
			states = append(states, s)
			continue
		}

		if n != witnessName {
			s.Server, s.Writable = l.stateOf(serverName(n)), slices.Contains(writable, n)
			if s.Server == "runs" && !l.responds(ctx, n) {
				s.Server = "silent"
			}
		}

		if l.Manager != ByNobody {
			s.Agent = l.stateOf(agentName(n))
		}
		if l.Manager == ByBaton {
			s.Socket = l.ControlSocket(n)
		}
		s.Addresses, s.Readers = held(n, l.Addresses()), held(n, l.ReaderAddresses())
		states = append(states, s)
	}

	return states, nil
}

func (l *Lab) stateOf(name string) string {
	p, _ := process.Recorded(l.Dir, name)
	switch {
	case !p.Alive():
		return "down"
	case p.Stopped():
		return "frozen"
	}
	return "runs"
}

func (l *Lab) responds(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return l.Servers.answers(ctx, node) == nil
}

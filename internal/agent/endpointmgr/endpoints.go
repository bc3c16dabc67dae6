// Package endpointmgr points the configured endpoints other than VIPs, and the built-in DNS zone, at
// the right nodes, and reports the results in the status and on the timeline. Package endpoint and
// its subpackages implement each kind of endpoint.
package endpointmgr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

// retry is the pause after a first attempt at an endpoint.
const retry = 100 * time.Millisecond

// Options say whose endpoints are led, and who hears of it.
type Options struct {
	Config    *config.Config
	Passwords config.Passwords
	Timeline  *timeline.Recorder
	Log       *slog.Logger
	Wall      func() time.Time
	// ServerTLS returns the policy for connections to a node's server; nil: plain text.
	ServerTLS func(cluster.NodeName) *dbtls.Client
	// Report is told where all of them lead whenever one has something new to say, one
	// call after the other.
	Report func([]cluster.EndpointStatus)
}

// A Set is the endpoints that this node leads. Central ones it leads to itself for as long
// as it is primary; what this host has for itself it leads to the record's primary, whoever
// that is. Each goes by itself, and no switch waits for it. The zero Set has none.
type Set struct {
	o   Options
	all []*led // by name
	at  map[cluster.NodeName]netip.AddrPort

	mu sync.Mutex // of what the endpoints have said
}

// Open makes the endpoints; an agent that only observes has none. It starts nothing and
// asks nobody.
func Open(o Options) (*Set, error) {
	s := &Set{o: o, at: o.Config.ServerAddresses()}
	for i, e := range o.Config.Endpoints {
		if o.Config.Mode == cluster.ModeObserve || !o.Config.LeadsEndpoint(i) {
			continue
		}
		kind := o.Config.KindOf(i)
		opened, err := kinds()[kind](opening{config: o.Config, Endpoint: e, secret: o.Passwords.Endpoints[i],
			neighbors: o.Passwords.Neighbors[i], log: o.Log, wall: o.Wall, serverTLS: o.ServerTLS})
		if err != nil {
			return nil, errors.Join(fmt.Errorf("endpoints[%d] (%s): %w", i, e.Name, err), s.Close())
		}
		s.add(e, endpoint.Kind(kind), o.Config.EachHasItsOwn(i), opened)
	}
	return s, nil
}

func (s *Set) add(e config.Endpoint, kind endpoint.Kind, own bool, opened endpoint.Endpoint) *led {
	one := &led{own: own}
	one.Reconciler = &endpoint.Reconciler{Name: e.Name, Kind: kind, Endpoint: opened, Log: s.o.Log,
		Timing: endpoint.Timing{Call: e.Timeout, Check: e.Check, Retry: retry}, Took: one.calls.took,
		Report: func(now endpoint.State) { s.saw(one, now) }}
	s.all = append(s.all, one)
	slices.SortFunc(s.all, func(a, b *led) int { return cmp.Compare(a.Name, b.Name) })
	return one
}

// Run starts all of them. They end with ctx.
func (s *Set) Run(ctx context.Context, spawn func(func())) {
	for _, e := range s.all {
		if runner, ok := e.Endpoint.(endpoint.Runner); ok {
			spawn(func() { runner.Run(ctx) })
		}
		spawn(func() { e.Run(ctx) })
	}
}

// Close gives up what was opened, once all have ended.
func (s *Set) Close() error {
	var errs []error
	for _, e := range s.all {
		if closer, ok := e.Endpoint.(io.Closer); ok {
			errs = append(errs, closer.Close())
		}
	}
	return errors.Join(errs...)
}

// Sessions reports whether any of them keeps sessions that end with this process.
func (s *Set) Sessions() bool {
	return slices.ContainsFunc(s.all, func(e *led) bool {
		_, runs := e.Endpoint.(endpoint.Runner)
		return runs
	})
}

// Lead says what is wanted of the endpoints. Central ones lead here from the moment in
// which clients can pass the gate, and when the lease is over this node touches them no
// more. This host's own lead where the record says. Who leaves changes none.
func (s *Set) Lead(in reconcile.Input, w decide.World) {
	var here, there endpoint.Target
	if reconcile.IsEndpointTarget(in) && !in.ShuttingDown {
		here = s.target(in.Self, in.Record)
	}
	if !in.ShuttingDown {
		there = s.target(decide.LocalEndpointTarget(w), in.Record)
	}

	for _, e := range s.all {
		if e.own {
			e.Lead(there)
		} else {
			e.Lead(here)
		}
	}
}

// target is a node as endpoints want it.
func (s *Set) target(n cluster.NodeName, r cluster.Record) endpoint.Target {
	at, ok := s.at[n]
	if !ok {
		return endpoint.Target{}
	}
	return endpoint.Target{Epoch: r.Epoch, Node: n, Addresses: []netip.Addr{at.Addr()},
		Port: int(at.Port()), Planned: r.Planned}
}

// saw takes in how an endpoint stands.
func (s *Set) saw(e *led, now endpoint.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.history.tell(s.o.Timeline, e.state, now)
	e.state = now

	var leads []cluster.EndpointStatus
	for _, e := range s.all {
		if e.state.Want.Node != "" || e.state.Problem != nil {
			leads = append(leads, e.shown(s.o.Config.Node))
		}
	}
	s.o.Report(leads)
}

// Calls is how long the calls of each endpoint took since this agent started.
func (s *Set) Calls() []convergence.EndpointLatency {
	var all []convergence.EndpointLatency
	for _, e := range s.all {
		if c, called := e.calls.all(); called {
			c.Endpoint, c.Kind = e.Name, string(e.Kind)
			all = append(all, c)
		}
	}
	return all
}

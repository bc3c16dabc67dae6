package bgp

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Endpoint is the endpoint that routes clients to this host through the speaker's BGP
// announcements. It implements endpoint.Endpoint, endpoint.HostLocalEndpoint,
// endpoint.PeriodicMaintainer and endpoint.BackgroundRunner. Except for Run, its methods are not
// safe for concurrent use.
type Endpoint struct {
	*Speaker
	guard endpoint.EpochGuard
}

// Open returns an endpoint for the speaker without starting it.
func Open(name string, s *Speaker) *Endpoint {
	return &Endpoint{Speaker: s, guard: endpoint.EpochGuard{Endpoint: name}}
}

// advertisePollInterval is how often Set checks whether the addresses have been advertised.
const advertisePollInterval = 5 * time.Millisecond

// Set implements endpoint.Endpoint. It announces the addresses with a route metric (MED) derived
// from the epoch, and waits until each address has been advertised to a router. If the target is
// another node, it announces nothing.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	if err := e.guard.CheckEpoch(ctx, target.Epoch); err != nil {
		return err
	}
	if target.Node != e.options.Self {
		return e.setDesiredState(desiredState{role: roleWithdrawn})
	}
	problem := e.setDesiredState(desiredState{role: rolePrimary, epoch: target.Epoch})
	for {
		if problem == nil {
			problem = e.checkAdvertised()
		}
		if problem == nil || !clock.Sleep(ctx, advertisePollInterval) {
			return problem // this error is more informative than the context's timeout error
		}
		problem = e.syncAnnouncements()
	}
}

// Observe implements endpoint.Endpoint. It returns this node if all addresses are on this host and
// are currently advertised to a router.
func (e *Endpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	if err := ctx.Err(); err != nil {
		return endpoint.Target{}, err
	}
	if err := e.syncAnnouncements(); err != nil {
		return endpoint.Target{}, err
	}
	if e.checkAdvertised() != nil {
		return endpoint.Target{}, nil // Set reports which address is not advertised, and why
	}
	return endpoint.Target{Node: e.options.Self}, nil
}

// checkAdvertised returns nil if every address has been advertised to at least one router.
// Otherwise it returns the reason.
func (e *Endpoint) checkAdvertised() error {
	advertised, err := e.advertisedNeighborsByAddress()
	if err != nil {
		return err
	}
	for _, a := range e.options.Addresses {
		here, err := e.options.HasAddress(a)
		switch {
		case err != nil:
			return err
		case !here:
			return fmt.Errorf("address %s is not on this host", a)
		case len(advertised[a]) > 0:
			continue
		}
		if wrong := e.checkSessions(false); wrong != nil {
			return fmt.Errorf("address %s has not been advertised to any router: %w", a, wrong)
		}
		return fmt.Errorf("address %s has not been advertised to any router yet", a)
	}
	return nil
}

// DoPeriodicWork implements endpoint.PeriodicMaintainer. It reports session problems. One
// unreachable router out of several does not misroute clients, but the operator should know about
// it.
func (e *Endpoint) DoPeriodicWork(context.Context, endpoint.Target) error {
	return e.checkSessions(true)
}

// EnsureStandbyState implements endpoint.HostLocalEndpoint. It checks that the BGP sessions are up.
// If this host has a VIP, the route is announced with the lowest preference, so that routers choose
// any other path first.
func (e *Endpoint) EnsureStandbyState(context.Context) error {
	if err := e.setDesiredState(desiredState{role: roleStandby}); err != nil {
		return err
	}
	return e.checkSessions(true)
}

// checkSessions returns the problems of all BGP sessions. If includeBFD is true, it also reports a
// failure to run BFD.
func (e *Endpoint) checkSessions(includeBFD bool) error {
	states, err := e.listSessions()
	if err != nil {
		return err
	}
	var errs []error
	if includeBFD {
		e.mu.Lock()
		errs = append(errs, e.runErr)
		e.mu.Unlock()
	}
	for _, n := range e.options.Neighbors {
		errs = append(errs, e.checkNeighbor(n, states[n.Address]))
	}
	return endpoint.JoinErrors(errs)
}

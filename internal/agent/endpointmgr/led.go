package endpointmgr

import (
	"errors"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/endpoint"
)

// led is an endpoint that this node leads.
type led struct {
	*endpoint.Reconciler
	own     bool // this host has it for itself
	state   endpoint.State
	history history
	calls   calls
}

// shown is where it leads, as other nodes and people see it.
func (e *led) shown(self cluster.NodeName) cluster.EndpointStatus {
	s := e.state
	lead := cluster.EndpointStatus{Endpoint: s.Name, Kind: string(s.Kind), Wanted: s.Want.Node, To: s.Got.Node, Settled: s.Settled,
		Unverifiable: s.Told, TargetUnknown: s.Want.Node != "" && !s.Looked && !s.Told, ObservationStale: s.Blind, RepairCount: s.Repaired}
	if s.Want.Node == "" || e.own {
		lead.On = self
	}
	if s.Problem != nil {
		lead.Because = s.Problem.Error()
	}
	return lead
}

// calls keeps how long the calls of an endpoint took. Its own goroutine adds to them, and
// whoever asks reads them.
type calls struct {
	mu           sync.Mutex
	set, observe convergence.LatencyHistogram
}

func (c *calls) took(call endpoint.Call, took time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := &c.observe
	if call == endpoint.Setting {
		times = &c.set
	}
	// What cannot be asked, or leads to somebody else, has answered.
	times.Observe(took, err != nil && !errors.Is(err, endpoint.ErrUnseen) && !errors.Is(err, endpoint.ErrForeign))
}

func (c *calls) all() (_ convergence.EndpointLatency, called bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := convergence.EndpointLatency{Set: c.set.Distribution(), Observe: c.observe.Distribution()}
	return all, all.Set.Count+all.Observe.Count > 0
}

package endpointmgr

import (
	"errors"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/endpoint"
)

// managedEndpoint is an endpoint that this node manages.
type managedEndpoint struct {
	*endpoint.Reconciler
	hostLocal     bool                // the endpoint serves only this host
	port          int                 // the port of a service that the endpoint publishes; 0 for the default
	replicas      *replicaListTracker // nil if the endpoint publishes no replicas
	isActiveIn    func(site string) bool
	state         endpoint.State
	history       endpointTimeline
	callLatencies callLatencies
}

// status returns the endpoint's status for other nodes and operators.
func (e *managedEndpoint) status(self cluster.NodeName) cluster.EndpointStatus {
	s := e.state
	result := cluster.EndpointStatus{Endpoint: s.Name, Kind: string(s.Kind), Wanted: s.Want.Node, To: s.Got.Node, Settled: s.Converged,
		Unverifiable: s.SetUnverified, TargetUnknown: s.Want.Node != "" && !s.Observed && !s.SetUnverified, ObservationStale: s.Stale, RepairCount: s.RepairCount}
	if s.Want.Node == "" || e.hostLocal {
		result.On = self
	}
	if s.Problem != nil {
		result.Because = s.Problem.Error()
	}
	return result
}

// storedEpoch returns the newest epoch that the endpoint is known to hold.
func (e *managedEndpoint) storedEpoch() cluster.Epoch {
	if stale, ok := errors.AsType[*endpoint.StaleEpochError](e.state.Problem); ok {
		return max(stale.Known, e.state.Got.Epoch)
	}
	return e.state.Got.Epoch
}

// callLatencies records the latency of an endpoint's calls. The endpoint's goroutine writes it, and
// any goroutine may read it.
type callLatencies struct {
	mu           sync.Mutex
	set, observe convergence.LatencyHistogram
}

func (c *callLatencies) record(call endpoint.CallKind, took time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := &c.observe
	if call == endpoint.CallSet {
		times = &c.set
	}
	// An endpoint that cannot be observed, or that points to a target outside the cluster, does not
	// count as a failed call.
	times.Observe(took, err != nil && !errors.Is(err, endpoint.ErrUnobservable) && !errors.Is(err, endpoint.ErrUnmanagedTarget))
}

func (c *callLatencies) stats() (_ convergence.EndpointLatency, called bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := convergence.EndpointLatency{Set: c.set.Distribution(), Observe: c.observe.Distribution()}
	return all, all.Set.Count+all.Observe.Count > 0
}

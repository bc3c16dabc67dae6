package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// EndpointResult reports how long one endpoint took to point to a new primary.
type EndpointResult struct {
	Endpoint string `json:"road"`
	Runs     int    `json:"runs"`
	// Settled is the time from the opening of the new primary's gate until the agent saw the
	// endpoint point to that primary. It is set only for endpoints with an entry in the agent
	// configuration.
	Settled Range `json:"settled_ms"`
	// AgentTime is the part of Settled that the agent spent updating the endpoint.
	AgentTime Range `json:"own_ms"`
	// Observed is the time from the opening of the gate until an external poller saw the change.
	// The poller queries the server, the proxy or the router's kernel directly, so resolver caches
	// have no effect.
	Observed Range `json:"seen_ms"`

	runs []endpointRun
}

// endpointRun holds the times of one endpoint in one failover or switchover, in milliseconds after
// the gate opened.
type endpointRun struct {
	settled, agentTime, observed float64
}

// EndpointsResult is the result of a benchmark of all endpoints of a lab.
type EndpointsResult struct {
	Fault     string           `json:"fault"`
	Runs      int              `json:"runs"`
	Endpoints []EndpointResult `json:"roads"`
	// AllSettled is the time until the last endpoint pointed to the new primary. Slowest is the
	// longest AgentTime of any endpoint in each run.
	AllSettled Range   `json:"whole_ms"`
	Slowest    Range   `json:"slowest_ms"`
	Machine    Machine `json:"machine"`

	runs []endpointRun // per run, the maximum times over all endpoints
}

// BenchEndpoints changes the primary repeatedly and measures when each endpoint points to the new
// primary. No clients write, because polling every endpoint already causes enough load. All hosts
// of a lab share one clock, so their timestamps are comparable.
func (l *Lab) BenchEndpoints(ctx context.Context, f Fault, runs int, pollInterval time.Duration,
	progress io.Writer) (EndpointsResult, error) {
	r := EndpointsResult{Fault: f.Name, Machine: LocalMachine()}
	if !f.MovesPrimary {
		return r, fmt.Errorf("fault %s does not change the primary, so no endpoint would be updated", f.Name)
	}
	for _, endpoint := range l.Endpoints.All() {
		r.Endpoints = append(r.Endpoints, EndpointResult{Endpoint: endpoint.Name})
	}
	for i := range runs {
		if err := l.runEndpointsBenchOnce(ctx, f, pollInterval, &r); err != nil {
			return r, fmt.Errorf("run %d of %d: %w", i+1, runs, err)
		}
		last := r.runs[len(r.runs)-1]
		fmt.Fprintf(progress, "run %d of %d: all endpoints settled after %.1f ms, the slowest took %.1f ms\n", i+1,
			runs, last.settled, last.agentTime)
	}

	r.Machine.LoadAfter = LoadAverage()
	return r, nil
}

// runEndpointsBenchOnce performs one run of BenchEndpoints.
func (l *Lab) runEndpointsBenchOnce(ctx context.Context, f Fault, pollInterval time.Duration, r *EndpointsResult) error {
	if err := l.WaitSteady(ctx); err != nil {
		return err
	}
	old, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	if err := l.Endpoints.WaitForTarget(ctx, l.Endpoints.All(), old); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	seen := make([]cluster.Instant, len(r.Endpoints))
	var watchers errgroup.Group
	for i, e := range l.Endpoints.All() {
		watchers.Go(func() (err error) {
			seen[i], err = e.waitForNewTarget(limited, old, pollInterval)
			return err
		})
	}

	if err := l.Faults.Inject(limited, f, old); err != nil {
		return err
	}
	if err := watchers.Wait(); err != nil {
		return err
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		return err
	}
	return l.addRun(ctx, r, seen)
}

// waitForNewTarget polls until the endpoint points to a node other than old, and returns the time
// at which it saw the change.
func (r Endpoint) waitForNewTarget(ctx context.Context, old string, pollInterval time.Duration) (cluster.Instant, error) {
	const limit = 250 * time.Millisecond // timeout of one query, including a connect to a dead host
	ask := r.directTarget
	if ask == nil {
		ask = r.clientTarget
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		short, cancel := context.WithTimeout(ctx, limit)
		node, err := ask(short)
		cancel()
		if err == nil && node != old {
			return clock.Now(), nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, fmt.Errorf("wait until endpoint %s no longer points to %s: %w", r.Name, old, errors.Join(context.Cause(ctx), err))
		}
	}
}

// addRun adds one run to the result. It combines the times at which the poller saw each endpoint
// change with the agents' own timelines.
func (l *Lab) addRun(ctx context.Context, r *EndpointsResult, seen []cluster.Instant) error {
	if err := l.RestoreSteadyState(ctx); err != nil {
		return err
	}
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	var gate cluster.Instant
	var ended map[timeline.Step]timeline.StepEvent
	short, cancel := context.WithTimeout(ctx, steadyTimeout)
	defer cancel()
	if err := WaitUntil(short, "the history includes every endpoint", func(ctx context.Context) error {
		gate, ended, err = l.readEndpointHistory(ctx, primary)
		return err
	}); err != nil {
		return err
	}

	whole := endpointRun{}
	for i := range r.Endpoints {
		endpoint := &r.Endpoints[i]
		run := endpointRun{observed: msBetween(gate, seen[i])}
		if e, found := ended[endpointStep(endpoint.Endpoint)]; found {
			run.settled, run.agentTime = msBetween(gate, e.At.Add(e.Took)), milliseconds(e.Took)
			whole.settled, whole.agentTime = max(whole.settled, run.settled), max(whole.agentTime, run.agentTime)
		}
		endpoint.add(run)
	}

	r.runs = append(r.runs, whole)
	r.Runs = len(r.runs)
	r.AllSettled = rangeOf(r.runs, func(x endpointRun) float64 { return x.settled })
	r.Slowest = rangeOf(r.runs, func(x endpointRun) float64 { return x.agentTime })
	return nil
}

func (r *EndpointResult) add(run endpointRun) {
	r.runs = append(r.runs, run)
	r.Runs = len(r.runs)
	r.Settled = rangeOf(r.runs, func(x endpointRun) float64 { return x.settled })
	r.AgentTime = rangeOf(r.runs, func(x endpointRun) float64 { return x.agentTime })
	r.Observed = rangeOf(r.runs, func(x endpointRun) float64 { return x.observed })
}

func msBetween(from, to cluster.Instant) float64 { return milliseconds(to.Sub(from)) }

// endpointStep returns the timeline step of an endpoint.
func endpointStep(endpoint string) timeline.Step { return timeline.Step("endpoint " + endpoint) }

// readEndpointHistory returns the time at which the gate opened in the current epoch, and the
// completed steps of that epoch. It returns an error until the step of every configured endpoint
// has completed.
func (l *Lab) readEndpointHistory(ctx context.Context, primary string) (gate cluster.Instant,
	ended map[timeline.Step]timeline.StepEvent, err error) {
	st, err := l.Agents.Status(ctx, primary)
	if err != nil {
		return 0, nil, err
	}
	var parts []store.NodeHistory
	if err := l.Store.withClient(ctx, primary, func(ctx context.Context, e *store.Etcd) (err error) {
		parts, err = store.New(e, clusterName, store.Options{}).History(ctx)
		return err
	}); err != nil {
		return 0, nil, err
	}

	ended = map[timeline.Step]timeline.StepEvent{}
	for _, p := range parts {
		if p.Epoch != st.Epoch {
			continue
		}
		part, err := timeline.DecodeNodeTimeline(p.Value)
		if err != nil {
			return 0, nil, err
		}
		for _, e := range part.Events {
			switch {
			case e.Outcome != timeline.OutcomeOK:
			case e.Step == timeline.StepOpenFirewallGate:
				if string(part.Node) == primary && gate == 0 {
					gate = e.At.Add(e.Took)
				}
			default:
				ended[e.Step] = e
			}
		}
	}

	if gate == 0 {
		return 0, nil, fmt.Errorf("the history has no gate opening in epoch %d", st.Epoch)
	}
	for _, r := range l.Endpoints.All() {
		if _, there := ended[endpointStep(r.Name)]; !there && r.EntryName() != "" {
			return 0, nil, fmt.Errorf("the history has no completed step for endpoint %s in epoch %d", r.Name, st.Epoch)
		}
	}

	return gate, ended, nil
}

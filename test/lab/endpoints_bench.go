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

// An EndpointResult is how long one endpoint took to lead to new primaries.
type EndpointResult struct {
	Endpoint string `json:"road"`
	Runs     int    `json:"runs"`
	// Settled is from the gate's opening on the new primary until the agent saw the endpoint
	// lead there; of those that are an entry of endpoints:.
	Settled Range `json:"settled_ms"`
	// Own is the part of it that the agent worked on the endpoint.
	Own Range `json:"own_ms"`
	// Seen is from the gate's opening until somebody outside saw it: at the server, the
	// proxy or the router's kernel, where no resolver remembers anything.
	Seen Range `json:"seen_ms"`

	runs []endpointRun
}

// endpointRun is what one endpoint took in one switch, in milliseconds after the gate's opening.
type endpointRun struct {
	settled, own, seen float64
}

// EndpointsResult is a bench of all endpoints of a lab at once.
type EndpointsResult struct {
	Fault     string           `json:"fault"`
	Runs      int              `json:"runs"`
	Endpoints []EndpointResult `json:"roads"`
	// Whole is until the last endpoint was settled, and Slowest what the slowest one of each
	// run took for itself.
	Whole   Range   `json:"whole_ms"`
	Slowest Range   `json:"slowest_ms"`
	Machine Machine `json:"machine"`

	runs []endpointRun // of the last one, and of the slowest
}

// BenchEndpoints moves the primary again and again and measures when each endpoint leads to the
// new one. No clients write meanwhile: those who look at each
// endpoint every look are load enough. All hosts of a lab have one clock, so that its
// readings may be compared.
func (l *Lab) BenchEndpoints(ctx context.Context, f Fault, runs int, look time.Duration,
	progress io.Writer) (EndpointsResult, error) {
	r := EndpointsResult{Fault: f.Name, Machine: ThisMachine()}
	if !f.Moves {
		return r, fmt.Errorf("%s moves no primary, so no endpoint leads elsewhere", f.Name)
	}
	for _, endpoint := range l.Endpoints.All() {
		r.Endpoints = append(r.Endpoints, EndpointResult{Endpoint: endpoint.Name})
	}
	for i := range runs {
		if err := l.benchEndpoints(ctx, f, look, &r); err != nil {
			return r, fmt.Errorf("run %d of %d: %w", i+1, runs, err)
		}
		last := r.runs[len(r.runs)-1]
		fmt.Fprintf(progress, "run %d of %d: all endpoints settled after %.1f ms, the slowest took %.1f ms\n", i+1,
			runs, last.settled, last.own)
	}

	r.Machine.LoadAfter = LoadAverage()
	return r, nil
}

// benchEndpoints is one run of it.
func (l *Lab) benchEndpoints(ctx context.Context, f Fault, look time.Duration, r *EndpointsResult) error {
	if err := l.WaitSteady(ctx); err != nil {
		return err
	}
	old, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	if err := l.Endpoints.Wait(ctx, l.Endpoints.All(), old); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	seen := make([]cluster.Instant, len(r.Endpoints))
	var watchers errgroup.Group
	for i, e := range l.Endpoints.All() {
		watchers.Go(func() (err error) {
			seen[i], err = e.leaves(limited, old, look)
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

// leaves waits until the endpoint leads elsewhere than to old, and says when it did.
func (r Endpoint) leaves(ctx context.Context, old string, look time.Duration) (cluster.Instant, error) {
	const limit = 250 * time.Millisecond // of one question, and of a connect to a dead host
	ask := r.source
	if ask == nil {
		ask = r.leads
	}
	tick := time.NewTicker(look)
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
			return 0, fmt.Errorf("wait until the endpoint %s leaves %s: %w", r.Name, old, errors.Join(context.Cause(ctx), err))
		}
	}
}

// addRun takes a run in: when each endpoint was seen to lead elsewhere, and what the agents'
// own timelines say.
func (l *Lab) addRun(ctx context.Context, r *EndpointsResult, seen []cluster.Instant) error {
	if err := l.Settle(ctx); err != nil {
		return err
	}
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return err
	}
	var gate cluster.Instant
	var ended map[timeline.Step]timeline.Event
	short, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	if err := Until(short, "the history tells of every endpoint", func(ctx context.Context) error {
		gate, ended, err = l.historyOfEndpoints(ctx, primary)
		return err
	}); err != nil {
		return err
	}

	whole := endpointRun{}
	for i := range r.Endpoints {
		endpoint := &r.Endpoints[i]
		run := endpointRun{seen: since(gate, seen[i])}
		if e, led := ended[endpointStep(endpoint.Endpoint)]; led {
			run.settled, run.own = since(gate, e.At.Add(e.Took)), milliseconds(e.Took)
			whole.settled, whole.own = max(whole.settled, run.settled), max(whole.own, run.own)
		}
		endpoint.add(run)
	}

	r.runs = append(r.runs, whole)
	r.Runs = len(r.runs)
	r.Whole = middle(r.runs, func(x endpointRun) float64 { return x.settled })
	r.Slowest = middle(r.runs, func(x endpointRun) float64 { return x.own })
	return nil
}

func (r *EndpointResult) add(run endpointRun) {
	r.runs = append(r.runs, run)
	r.Runs = len(r.runs)
	r.Settled = middle(r.runs, func(x endpointRun) float64 { return x.settled })
	r.Own = middle(r.runs, func(x endpointRun) float64 { return x.own })
	r.Seen = middle(r.runs, func(x endpointRun) float64 { return x.seen })
}

func since(from, to cluster.Instant) float64 { return milliseconds(to.Sub(from)) }

// endpointStep is an endpoint's step in the timeline.
func endpointStep(endpoint string) timeline.Step { return timeline.Step("endpoint " + endpoint) }

// historyOfEndpoints is when the gate was opened for the present term, and the steps with
// which endpoints were settled in it. All of them have to have ended.
func (l *Lab) historyOfEndpoints(ctx context.Context, primary string) (gate cluster.Instant,
	ended map[timeline.Step]timeline.Event, err error) {
	st, err := l.Agents.Status(ctx, primary)
	if err != nil {
		return 0, nil, err
	}
	var parts []store.HistoryPart
	if err := l.Store.use(ctx, primary, func(ctx context.Context, e *store.Etcd) (err error) {
		parts, err = store.New(e, clusterName, store.Options{}).History(ctx)
		return err
	}); err != nil {
		return 0, nil, err
	}

	ended = map[timeline.Step]timeline.Event{}
	for _, p := range parts {
		if p.Epoch != st.Epoch {
			continue
		}
		part, err := timeline.Decode(p.Value)
		if err != nil {
			return 0, nil, err
		}
		for _, e := range part.Events {
			switch {
			case e.Outcome != timeline.OK:
			case e.Step == timeline.StepOpenGate:
				if string(part.Node) == primary && gate == 0 {
					gate = e.At.Add(e.Took)
				}
			default:
				ended[e.Step] = e
			}
		}
	}

	if gate == 0 {
		return 0, nil, fmt.Errorf("nobody tells of a gate that was opened in epoch %d", st.Epoch)
	}
	for _, r := range l.Endpoints.All() {
		if _, there := ended[endpointStep(r.Name)]; !there && r.Entry() != "" {
			return 0, nil, fmt.Errorf("nobody tells of the endpoint %s in epoch %d", r.Name, st.Epoch)
		}
	}

	return gate, ended, nil
}

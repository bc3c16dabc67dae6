package clientconn

import (
	"context"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Probes listens for clients that ask by themselves whether the primary's server
// is there. What it hears is for people alone.
type Probes struct {
	serves func() bool
	list   func(context.Context) ([]fence.Watch, error)
	now    func() cluster.Instant

	mu     sync.Mutex
	probes convergence.KeepaliveDetector
}

// NewProbes listens on this host's database ports. Serves says whether this node is the primary.
func NewProbes(scope fence.Scope, serves func() bool) *Probes {
	return &Probes{serves: serves, now: clock.Now, list: func(ctx context.Context) ([]fence.Watch, error) {
		return fence.Watches(ctx, scope)
	}}
}

// probesEvery is how often the counters of the connections are read. With ten thousand
// connections that costs 25 ms of a processor (BenchmarkClientProbes).
const probesEvery = 30 * time.Second

// Run listens until ctx ends, while this node serves.
func (p *Probes) Run(ctx context.Context) {
	clock.Every(ctx, probesEvery, func() { p.look(ctx) })
}

func (p *Probes) look(ctx context.Context) {
	var counted []convergence.ConnCounters
	serves, now := p.serves(), p.now()
	if serves {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		watches, err := p.list(ctx)
		if err != nil {
			return // doctor says so when it is asked
		}
		for _, w := range watches {
			if w.Told {
				counted = append(counted, convergence.ConnCounters{Client: w.Remote, SegmentsIn: w.SegmentsIn, DataIn: w.DataIn,
					DataOut: w.DataOut, AckAge: time.Duration(w.SinceAckIn) * time.Millisecond})
			}
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !serves {
		p.probes = convergence.KeepaliveDetector{}
		return
	}
	p.probes.Observe(now, counted)
}

func (p *Probes) heard() *convergence.KeepaliveStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.probes.Stats()
}

// Clients counts the connections by what watches over them now, with what was heard of them.
func (p *Probes) Clients(ctx context.Context) (convergence.ClientConnections, error) {
	watches, err := p.list(ctx)
	if err != nil {
		return convergence.ClientConnections{}, err
	}
	all := clientsOf(watches)
	all.ClientProbes = p.heard()
	return all, nil
}

func clientsOf(watches []fence.Watch) convergence.ClientConnections {
	all := make([]convergence.ConnTimer, len(watches))
	for i, w := range watches {
		all[i] = convergence.ConnTimer{KeepaliveRunning: w.Timer == fence.Keepalive,
			OtherTimerRunning: w.Timer != fence.Keepalive && w.Timer != fence.NoTimer, Expires: w.Expires}
	}
	return convergence.SummarizeTimers(all)
}

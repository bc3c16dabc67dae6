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

// KeepaliveMonitor detects which clients send TCP keepalive probes to the primary's server. The
// results are only shown to operators.
type KeepaliveMonitor struct {
	isPrimary      func() bool
	listConnTimers func(context.Context) ([]fence.ConnTimers, error)
	now            func() cluster.Instant

	mu       sync.Mutex
	detector convergence.KeepaliveDetector
}

// NewKeepaliveMonitor returns a monitor for the connections that list returns. isPrimary reports whether
// this node is the primary.
func NewKeepaliveMonitor(list func(context.Context) ([]fence.ConnTimers, error), isPrimary func() bool, c clock.Clock) *KeepaliveMonitor {
	return &KeepaliveMonitor{isPrimary: isPrimary, now: c.Now, listConnTimers: list}
}

// keepalivePollInterval is how often the connections' counters are read. With ten thousand
// connections, one poll costs 25 ms of CPU time (BenchmarkKeepaliveMonitor).
const keepalivePollInterval = 30 * time.Second

// Run polls the connections while this node is the primary, until ctx is cancelled.
func (p *KeepaliveMonitor) Run(ctx context.Context) {
	clock.RunEvery(ctx, keepalivePollInterval, func() { p.poll(ctx) })
}

func (p *KeepaliveMonitor) poll(ctx context.Context) {
	var counted []convergence.ConnCounters
	serves, now := p.isPrimary(), p.now()
	if serves {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		watches, err := p.listConnTimers(ctx)
		if err != nil {
			return // the error is not logged, because `baton doctor` reports it
		}
		for _, w := range watches {
			if w.HasInfo {
				counted = append(counted, convergence.ConnCounters{Client: w.Remote, SegmentsIn: w.SegmentsIn, DataIn: w.DataSegmentsIn,
					DataOut: w.DataSegmentsOut, AckAge: time.Duration(w.SinceLastAckMs) * time.Millisecond})
			}
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !serves {
		p.detector = convergence.KeepaliveDetector{}
		return
	}
	p.detector.Observe(now, counted)
}

func (p *KeepaliveMonitor) keepaliveStats() *convergence.KeepaliveStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.detector.Stats()
}

// SummarizeClientConnections counts the connections by their active TCP timer, and adds the
// observed keepalive statistics.
func (p *KeepaliveMonitor) SummarizeClientConnections(ctx context.Context) (convergence.ClientConnections, error) {
	watches, err := p.listConnTimers(ctx)
	if err != nil {
		return convergence.ClientConnections{}, err
	}
	all := summarizeTimers(watches)
	all.ClientProbes = p.keepaliveStats()
	return all, nil
}

func summarizeTimers(watches []fence.ConnTimers) convergence.ClientConnections {
	all := make([]convergence.ConnTimer, len(watches))
	for i, w := range watches {
		all[i] = convergence.ConnTimer{KeepaliveRunning: w.Timer == fence.KeepaliveTimer,
			OtherTimerRunning: w.Timer != fence.KeepaliveTimer && w.Timer != fence.NoTimer, Expires: w.Expires}
	}
	return convergence.SummarizeTCPTimers(all)
}

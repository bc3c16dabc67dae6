package server

import (
	"context"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
)

const (
	// An inspection lists all tables and files of the donor. It is repeated only when a caller asks,
	// and only after minRecloneCheckInterval or recloneCheckIdleFactor times its own duration.
	minRecloneCheckInterval = 5 * time.Second
	recloneCheckIdleFactor  = 20
	// recloneCheckWait is how long a status request waits for an inspection that it has started.
	recloneCheckWait = 400 * time.Millisecond
	// recloneCheckGrace is how long an expired result is still shown while it is being replaced.
	recloneCheckGrace      = time.Minute
	maxQueuedRecloneChecks = 16
)

// recloneChecker inspects the hosts of the reclones that the status advises, so that the status
// prints no command that they would refuse.
type recloneChecker struct {
	queue chan func(context.Context)

	mu     sync.Mutex
	checks map[cluster.NodeName]*cachedRecloneCheck // by recipient
}

type cachedRecloneCheck struct {
	result    api.RecloneCheck
	expires   time.Time
	isRunning bool
}

// run performs the queued inspections until ctx is canceled.
func (c *recloneChecker) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case inspect := <-c.queue:
			inspect(ctx)
		}
	}
}

// AddRecloneChecks returns the snapshot with the known results, and starts to replace the expired
// ones. It does not wait.
func (s *Server) AddRecloneChecks(snap api.Snapshot) api.Snapshot {
	snap.RecloneChecks, _ = s.startRecloneChecks(api.AdvisedReclones(snap))
	return snap
}

// waitForRecloneChecks is like AddRecloneChecks, but waits briefly for the inspections that it starts.
func (s *Server) waitForRecloneChecks(ctx context.Context, snap api.Snapshot) api.Snapshot {
	plans := api.AdvisedReclones(snap)
	_, started := s.startRecloneChecks(plans)
	ctx, cancel := context.WithTimeout(ctx, recloneCheckWait)
	defer cancel()
	for _, done := range started {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	snap.RecloneChecks, _ = s.startRecloneChecks(plans)
	return snap
}

// startRecloneChecks returns the known results, and for each inspection that it starts a channel that
// is closed at its end.
func (s *Server) startRecloneChecks(plans []decide.RejoinPlan) (results map[cluster.NodeName]api.RecloneCheck, started []chan struct{}) {
	if s.Rejoins == nil {
		return nil, nil
	}
	c, now := &s.recloneChecks, s.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	results = map[cluster.NodeName]api.RecloneCheck{}
	for _, p := range plans {
		check := c.checks[p.Node]
		if check == nil || !check.isRunning && now.Sub(check.expires) > recloneCheckGrace {
			check = &cachedRecloneCheck{result: api.RecloneCheck{IsPending: true}}
			c.checks[p.Node] = check
		}
		results[p.Node] = check.result
		if check.isRunning || now.Before(check.expires) {
			continue
		}
		done := make(chan struct{})
		select {
		case c.queue <- func(ctx context.Context) { s.checkReclone(ctx, p, check); close(done) }:
			check.isRunning, started = true, append(started, done)
		default: // the next caller tries again
		}
	}
	return results, started
}

func (s *Server) checkReclone(ctx context.Context, p decide.RejoinPlan, check *cachedRecloneCheck) {
	began := s.Now()
	inspection, err := s.Rejoins.InspectRejoin(ctx, p)
	now := s.Now()
	interval := max(minRecloneCheckInterval, recloneCheckIdleFactor*now.Sub(began))
	if err != nil { // the duration of a timeout says nothing about the cost
		inspection.Problems, interval = []string{inspectionError(err).Error()}, minRecloneCheckInterval
	}
	s.recloneChecks.mu.Lock()
	defer s.recloneChecks.mu.Unlock()
	*check = cachedRecloneCheck{result: api.RecloneCheck{Obstacles: inspection.Problems},
		expires: now.Add(interval)}
}

package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// serverObserver polls this host's server over its unix socket. It classifies a server that does
// not respond: the server is hung after the hang timeout, and stopped if it has no process.
type serverObserver struct {
	// read observes the server once. tick changes whenever the server receives replication data.
	read        func(ctx context.Context) (fact cluster.ServerFact, tick string, err error)
	process     Process
	interval    time.Duration // between readings
	hangTimeout func() time.Duration
	report      func(fact cluster.ServerFact, began cluster.Instant)
	log         *slog.Logger
	wake        chan struct{}

	// readSlot is held during a reading, so that only one runs at a time. It is a channel, so that
	// a waiting caller can give up when its context ends: a fence must not wait for a hung server.
	readSlot chan struct{}
	monitor  node.ServerMonitor
	// progress distinguishes a busy server from a hung one. If nil, only the lack of a response
	// counts.
	progress *progressMonitor

	// pid returns the server's current process ID. readPID is the process ID at the last successful
	// reading.
	pid     func() int
	readPID int

	isHung atomic.Bool
}

func (o *serverObserver) run(ctx context.Context) {
	for next := range clock.Wakeups(ctx, o.wake) {
		next.Reset(clock.UntilTick(o.interval))
		_, _ = o.observe(ctx)
	}
}

// observe reads the server once and reports its state. If the reading fails, observe returns that
// error, and the fact holds the state derived from the failure.
func (o *serverObserver) observe(ctx context.Context) (cluster.ServerFact, error) {
	select {
	case o.readSlot <- struct{}{}:
		defer func() { <-o.readSlot }()
	case <-ctx.Done():
		return cluster.ServerFact{}, ctx.Err()
	}

	if ctx.Err() != nil {
		return cluster.ServerFact{}, ctx.Err()
	}
	call, cancel := context.WithTimeout(ctx, o.monitor.NextReadTimeout(clock.Now(), o.hangTimeout()))
	defer cancel()
	began := clock.Now()
	fact, tick, err := o.readWithProgress(call)
	refused, isRefused := errors.AsType[*db.AccountRefusedError](err)
	switch {
	case err == nil:
		fact = o.monitor.RecordStatus(fact, tick, clock.Now())
		o.readPID = o.pid()
	case isRefused && o.process.Alive():
		fact = o.monitor.RecordLoginRefusal(refused.Error(), o.readPID == o.pid(), clock.Now())
	default:
		fact = o.monitor.RecordNoResponse(o.process.Alive(), clock.Now(), o.hangTimeout())
		if ending, ordered := o.process.ExitState(); fact.State == cluster.ServerStopped {
			fact.ShutDown = ordered
			if ending {
				fact.State = cluster.ServerExiting
			}
		}
		o.log.Debug("failed to read the server", "state", fact.State, "err", err)
	}

	o.isHung.Store(fact.State == cluster.ServerHung)
	o.report(fact, began)
	return fact, err
}

// readWithProgress reads the server, and has its progress sampled for as long as it does not
// respond.
func (o *serverObserver) readWithProgress(ctx context.Context) (cluster.ServerFact, string, error) {
	if o.progress == nil {
		return o.read(ctx)
	}
	o.progress.status.begin()
	fact, tick, err := o.read(ctx)
	if err == nil || ctx.Err() == nil {
		o.progress.status.end()
	}
	o.monitor.RecordProgress(o.progress.lastProgress().ServerEvidence())
	return fact, tick, err
}

// observeNow triggers an immediate observation of the server.
func (o *serverObserver) observeNow() { signal(o.wake) }

// hung reports whether the server was last found to be hung.
func (o *serverObserver) hung() bool { return o.isHung.Load() }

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

// observer reads this host's own server, over its unix socket, again and again,
// and judges its silence: a server that answers nothing for the hang limit is
// hung, one without a process has stopped.
type observer struct {
	// read looks at the server once; tick changes with everything it receives.
	read    func(ctx context.Context) (fact cluster.ServerFact, tick string, err error)
	process Process
	every   time.Duration // between readings
	hang    func() time.Duration
	report  func(fact cluster.ServerFact, began cluster.Instant)
	log     *slog.Logger
	kicks   chan struct{}

	// turn is held by the one reading that is under way. Whoever waits for it
	// gives up with its own context: a fence must not wait for a server that hangs.
	turn  chan struct{}
	judge node.ServerMonitor
	// progress distinguishes a busy server from a hung one; nil: silence alone decides.
	progress *progressMonitor

	// pid is the server's process as it is known now, and readPID that of the last
	// reading that came back.
	pid     func() int
	readPID int

	isHung atomic.Bool
}

func (o *observer) run(ctx context.Context) {
	for next := range clock.Rounds(ctx, o.kicks) {
		next.Reset(clock.UntilTick(o.every))
		_, _ = o.observe(ctx)
	}
}

// observe reads the server once and reports what it looks like now. The error
// is that of the reading; what follows from it is in the fact.
func (o *observer) observe(ctx context.Context) (cluster.ServerFact, error) {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return cluster.ServerFact{}, ctx.Err()
	}

	if ctx.Err() != nil {
		return cluster.ServerFact{}, ctx.Err()
	}
	call, cancel := context.WithTimeout(ctx, o.judge.NextReadTimeout(clock.Now(), o.hang()))
	defer cancel()
	began := clock.Now()
	fact, tick, err := o.readWatched(call)
	refused, turnedAway := errors.AsType[*db.RefusedError](err)
	switch {
	case err == nil:
		fact = o.judge.RecordReading(fact, tick, clock.Now())
		o.readPID = o.pid()
	case turnedAway && o.process.Alive():
		fact = o.judge.RecordRefusal(refused.Error(), o.readPID == o.pid(), clock.Now())
	default:
		fact = o.judge.RecordNoResponse(o.process.Alive(), clock.Now(), o.hang())
		if ending, ordered := o.process.Ending(); fact.State == cluster.ServerStopped {
			fact.ShutDown = ordered
			if ending {
				fact.State = cluster.ServerExiting
			}
		}
		o.log.Debug("read the server", "state", fact.State, "err", err)
	}

	o.isHung.Store(fact.State == cluster.ServerHung)
	o.report(fact, began)
	return fact, err
}

// readWatched reads the server, and has its progress sampled for as long as it does not answer.
func (o *observer) readWatched(ctx context.Context) (cluster.ServerFact, string, error) {
	if o.progress == nil {
		return o.read(ctx)
	}
	o.progress.status.begin()
	fact, tick, err := o.read(ctx)
	if err == nil || ctx.Err() == nil {
		o.progress.status.end()
	}
	o.judge.RecordProgress(o.progress.seen().ServerEvidence())
	return fact, tick, err
}

// kick has the server observed again at once.
func (o *observer) kick() { signal(o.kicks) }

// hung reports whether the server was last found to be hung.
func (o *observer) hung() bool { return o.isHung.Load() }

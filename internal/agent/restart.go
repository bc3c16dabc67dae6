package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// bridgeLasts is how long a primary's lease lasts, at least, when its agent is replaced.
// The next agent renews within half a second on a quiet host; a busy one gets time. For so
// long nobody takes over if the host dies just then.
const bridgeLasts = 5 * time.Second

// Successor is the program that an agent is replaced by in place.
type Successor interface {
	// Check says why it could not run with the configuration as it is now.
	Check(ctx context.Context) error
	// Exec replaces this process. It returns only if that fails.
	Exec() error
}

// PrepareRestart gets this agent ready to be replaced in place, as after an
// upgrade, and returns what does it. Nothing is taken down: the gate, the
// addresses and the role stay as after a kill, and the next agent takes them up.
// It refuses in the midst of a switch, or if the next agent could not start.
func (a *Agent) PrepareRestart(ctx context.Context) (func() error, error) {
	if a.Successor == nil {
		return nil, errors.New("this agent does not know its own program")
	}
	if err := a.Successor.Check(ctx); err != nil {
		return nil, &api.Error{Status: http.StatusConflict,
			Message: fmt.Sprintf("the program as it is now would not start: %v", err), Mend: "mend that; this agent runs on"}
	}
	if _, err := a.sharedStore(); err != nil {
		return nil, err
	}
	if err := a.mayRestart(ctx); err != nil {
		return nil, err
	}
	if m := a.store.member; m != nil {
		if err := m.StepDown(ctx); err != nil {
			return nil, fmt.Errorf("hand over the lead of the store: %w", err)
		}
	}

	err := a.bridge(ctx)
	if errors.Is(err, store.ErrLost) {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the cluster's record has just changed",
			Mend: "ask again in a moment"}
	}
	if err != nil {
		return nil, fmt.Errorf("prolong the lease for the restart: %w", err)
	}
	a.history.save(ctx)
	a.Log.Info("agent is replaced in place", "incarnation", a.id)
	return a.Successor.Exec, nil
}

// mayRestart says why this agent must not be replaced just now.
func (a *Agent) mayRestart(ctx context.Context) error {
	refusal, err := askLoop(ctx, a, (*loop).mayRestart)
	return errors.Join(err, refusal)
}

// askLoop returns what the loop answers.
func askLoop[T any](ctx context.Context, a *Agent, question func(*loop) T) (answer T, err error) {
	said := make(chan T, 1)
	select {
	case a.events <- func(l *loop) { said <- question(l) }:
	case <-ctx.Done():
		return answer, ctx.Err()
	}
	select {
	case answer = <-said:
		return answer, nil
	case <-ctx.Done():
		return answer, ctx.Err()
	}
}

func (l *loop) mayRestart() error {
	r := l.Cache.Record
	refuse := func(what, mend string) error {
		return &api.Error{Status: http.StatusConflict, Message: what, Mend: mend}
	}
	switch silent, _ := l.hearing.state(clock.Now()); {
	case silent:
		return refuse("the store does not answer this node", "bring it back first")
	case l.Cache.RecordRev != 0 && r.Phase != cluster.PhaseSteady:
		return refuse(fmt.Sprintf("a switch is going on: %s, epoch %d", r.Phase, r.Epoch), "ask again when it is over")
	case l.lanes.HasRunningSteps():
		return refuse("this host is in the middle of a step", "ask again in a moment")
	case r.Primary == l.Self && l.endpoints.Sessions():
		return refuse("this is the primary, and its BGP sessions end with this process: routers would have no way here for seconds", "hand the role over first: baton switchover")
	}
	return nil
}

// bridge prolongs the lease, if this node has it, until the next agent surely renews it.
//
// The others must wait for as long, also if a renewal that says less is still under way to
// the store and arrives last. So from now on every renewal says it, and the record is
// written anew as it is: the store accepts no renewal from before that any more. Only then
// the kernel is told. docs/dev/safety.md, 6.
func (a *Agent) bridge(ctx context.Context) error {
	k := a.loop.keeper
	held := k.held()
	now := clock.Now()
	if !held.IsValid(held.Epoch, now) {
		return nil
	}
	if !k.goesOn(now) {
		return nil // it has just handed the role over, and lets its lease run out
	}
	until := now.Add(max(a.settings.ForStoreLease().Lease, bridgeLasts))
	if k.cover(until) {
		return k.await(ctx, held.Epoch, until) // they wait for as long as they were asked for
	}

	type version struct {
		record cluster.Record
		rev    cluster.Revision
	}
	was, err := askLoop(ctx, a, func(l *loop) version { return version{l.Cache.Record, l.Cache.RecordRev} })
	if err != nil {
		return err
	}
	rev, err := a.store.SwapRecord(ctx, was.rev, nil, was.record)
	if err != nil {
		return err
	}
	a.post(func(l *loop) { l.sawRecord(was.record, rev) })
	return k.prolong(ctx, rev, until)
}

// goesOn reports that the lease is still being renewed, whoever keeps it.
func (k *keeper) goesOn(now cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keeps.IsRenewing(now)
}

// cover has whoever is asked from now on wait until then. It reports whether voters keep the lease.
func (k *keeper) cover(until cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keeps.CoverUntil(until)
	signal(k.kick)
	return k.keeps.UsesVoters()
}

// await waits until the lease lasts until then.
func (k *keeper) await(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	for {
		held := k.held()
		switch {
		case !held.IsValid(epoch, clock.Now()):
			return executor.ErrLeaseExpired
		case held.Until >= until:
			return nil
		case !clock.Waited(ctx, k.keeps.RetryInterval()/4):
			return ctx.Err()
		}
	}
}

// prolong renews the lease under that revision of the record, and has it and the kernel's
// copies of it last until then.
func (k *keeper) prolong(ctx context.Context, record cluster.Revision, until cluster.Instant) error {
	again := time.NewTicker(k.keeps.RetryInterval())
	defer again.Stop()
	for {
		r := k.next()
		if r.Epoch == 0 {
			return executor.ErrLeaseExpired
		}
		call, cancel := context.WithTimeout(ctx, k.keeps.Settings.StoreTimeout)
		r.Record, r.RewriteRecord = record, nil // it has just been written anew
		_, err := k.renew(call, r)
		cancel()
		switch {
		case err == nil:
			return k.handOver(ctx, r.Epoch, until)
		case errors.Is(err, store.ErrLost):
			return err // somebody has changed the record: a switch, perhaps
		}

		select {
		case <-ctx.Done():
			return err
		case <-again.C:
		}
	}
}

// handOver gives the kernel the prolonged lease.
func (k *keeper) handOver(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	k.mu.Lock()
	defer k.unlock()
	if !k.keeps.ExtendTo(epoch, until, clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if !k.keeps.GateOpen {
		return nil
	}
	return k.extend(ctx, k.keeps.GateDeadline())
}

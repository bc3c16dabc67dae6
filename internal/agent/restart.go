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

// restartLeaseDuration is the minimum duration of a primary's lease while its agent is replaced. On
// an idle host, the new agent renews the lease within half a second; the remaining time is a margin
// for busy hosts. If the host fails during the restart, the failover waits for this duration.
const restartLeaseDuration = 5 * time.Second

// ReplacementBinary is the executable that replaces the agent's process in a restart.
type ReplacementBinary interface {
	// Check returns an error if the program could not run with the current configuration.
	Check(ctx context.Context) error
	// Exec replaces this process. It returns only if that fails.
	Exec() error
}

// PrepareRestart prepares the replacement of this agent's process, for example after an upgrade,
// and returns the function that replaces it. The firewall rules, the VIPs and the server's role
// stay unchanged, as if the agent had been killed, and the new agent takes them over.
// PrepareRestart fails during a failover or switchover, or if the new agent could not start.
func (a *Agent) PrepareRestart(ctx context.Context) (func() error, error) {
	if a.Successor == nil {
		return nil, errors.New("this agent does not know the path of its own executable")
	}
	if err := a.Successor.Check(ctx); err != nil {
		return nil, &api.Error{Status: http.StatusConflict,
			Message: fmt.Sprintf("the installed program would not start: %v", err), Hint: "fix that first; the current agent keeps running"}
	}
	if _, err := a.joinedStore(); err != nil {
		return nil, err
	}
	if err := a.checkRestartAllowed(ctx); err != nil {
		return nil, err
	}
	if m := a.store.member; m != nil {
		if err := m.StepDown(ctx); err != nil {
			return nil, fmt.Errorf("transfer the store leadership: %w", err)
		}
	}

	err := a.extendLeaseForRestart(ctx)
	if errors.Is(err, store.ErrConflict) {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the cluster's record has just changed",
			Hint: "try again in a moment"}
	}
	if err != nil {
		return nil, fmt.Errorf("extend the lease for the restart: %w", err)
	}
	a.history.save(ctx)
	a.Log.Info("restarting the agent in place", "incarnation", a.incarnation)
	return a.Successor.Exec, nil
}

// checkRestartAllowed returns an error if this agent must not be replaced now.
func (a *Agent) checkRestartAllowed(ctx context.Context) error {
	refusal, err := callInMainLoop(ctx, a, (*mainLoop).checkRestartAllowed)
	return errors.Join(err, refusal)
}

// callInMainLoop runs a function in the main loop and returns its result.
func callInMainLoop[T any](ctx context.Context, a *Agent, query func(*mainLoop) T) (result T, err error) {
	reply := make(chan T, 1)
	select {
	case a.events <- func(l *mainLoop) { reply <- query(l) }:
	case <-ctx.Done():
		return result, ctx.Err()
	}
	select {
	case result = <-reply:
		return result, nil
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

func (l *mainLoop) checkRestartAllowed() error {
	r := l.Cache.Record
	refuse := func(message, hint string) error {
		return &api.Error{Status: http.StatusConflict, Message: l.Settings.Terminology().Reword(message), Hint: l.Settings.Terminology().Reword(hint)}
	}
	switch unreachable, _ := l.storeLiveness.state(clock.Now()); {
	case unreachable:
		return refuse("this node cannot reach the store", "restore the store first")
	case l.Cache.RecordRev != 0 && r.Phase != cluster.PhaseSteady && !l.isServiceDownEverywhere():
		return refuse(fmt.Sprintf("a failover or switchover is in progress: %s, epoch %d", r.Phase, r.Epoch), "try again when it has finished")
	case l.stepQueues.HasRunningSteps():
		return refuse("this host is executing a step", "try again in a moment")
	case l.restartEndsBGPSessions():
		return refuse("this is the primary, and its BGP sessions end with this process: routers would have no route to it for several seconds", "move the primary role first: baton switchover")
	}
	return nil
}

// isServiceDownEverywhere reports whether a service cluster cannot elect an active node because no
// node is eligible. The remedy can be a change of service.ports, which needs a restart of the
// agents.
func (l *mainLoop) isServiceDownEverywhere() bool {
	return l.Settings.Service && l.Cache.Record.Phase == cluster.PhaseElecting && l.Outcome.Why == cluster.NoEligibleCandidate
}

// restartEndsBGPSessions reports whether restarting this agent now would end the BGP sessions that
// route clients to the primary.
func (l *mainLoop) restartEndsBGPSessions() bool {
	return l.Cache.Record.Primary == l.Self && l.endpoints.HasLongLivedSessions()
}

// extendLeaseForRestart extends the lease, if this node holds it, for long enough that the
// restarted agent can renew it.
//
// The other nodes must wait equally long before a failover. A renewal with the shorter duration
// could still be on its way and reach the store last. To prevent that, every further renewal
// requests the longer duration, and the cluster record is rewritten unchanged, so that the store
// rejects earlier renewals. Only then is the lease extended in the kernel. See docs/dev/safety.md,
// rule 6.
func (a *Agent) extendLeaseForRestart(ctx context.Context) error {
	k := a.loop.renewer
	held := k.heldLease()
	now := clock.Now()
	if !held.IsValid(held.Epoch, now) {
		return nil
	}
	if !k.isRenewing(now) {
		return nil // this node has just given up the primary role, so its lease may expire
	}
	until := now.Add(max(a.settings.AdjustedForStoreBasedLease().Lease, restartLeaseDuration))
	if k.requestLeaseUntil(until) {
		return k.awaitLeaseUntil(ctx, held.Epoch, until) // the voting nodes grant the longer duration in a normal renewal
	}

	type version struct {
		record cluster.Record
		rev    cluster.Revision
	}
	current, err := callInMainLoop(ctx, a, func(l *mainLoop) version { return version{l.Cache.Record, l.Cache.RecordRev} })
	if err != nil {
		return err
	}
	rev, err := a.store.SwapRecord(ctx, current.rev, nil, current.record)
	if err != nil {
		return err
	}
	a.postEvent(func(l *mainLoop) { l.onClusterRecord(current.record, rev) })
	return k.extendLeaseInStore(ctx, rev, until)
}

// isRenewing reports whether the lease is still being renewed, through the store or the voters.
func (k *leaseRenewer) isRenewing(now cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.IsRenewing(now)
}

// requestLeaseUntil makes all further renewals request a lease that lasts at least until minExpiry.
// It returns true if the voting nodes grant the lease, and false if the store does.
func (k *leaseRenewer) requestLeaseUntil(minExpiry cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.holder.RequireLeaseToLastUntil(minExpiry)
	notifyNonBlocking(k.renewNow)
	return k.holder.UsesVoters()
}

// awaitLeaseUntil waits until the held lease lasts until the given instant.
func (k *leaseRenewer) awaitLeaseUntil(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	for {
		held := k.heldLease()
		switch {
		case !held.IsValid(epoch, clock.Now()):
			return executor.ErrLeaseExpired
		case held.ExpiresAt >= until:
			return nil
		case !clock.Sleep(ctx, k.holder.RetryInterval()/4):
			return ctx.Err()
		}
	}
}

// extendLeaseInStore renews the lease in the store, provided that the cluster record still has the
// given revision. It then extends the lease and the corresponding kernel timeouts until the given
// instant.
func (k *leaseRenewer) extendLeaseInStore(ctx context.Context, record cluster.Revision, until cluster.Instant) error {
	retry := time.NewTicker(k.holder.RetryInterval())
	defer retry.Stop()
	for {
		r := k.nextRenewal()
		if r.Epoch == 0 {
			return executor.ErrLeaseExpired
		}
		call, cancel := context.WithTimeout(ctx, k.holder.Settings.StoreTimeout)
		r.Record, r.RewriteRecord = record, nil // the cluster record has just been rewritten
		_, err := k.renew(call, r)
		cancel()
		switch {
		case err == nil:
			return k.applyExtendedLease(ctx, r.Epoch, until)
		case errors.Is(err, store.ErrConflict):
			return err // the cluster record has changed, possibly for a failover or switchover
		}

		select {
		case <-ctx.Done():
			return err
		case <-retry.C:
		}
	}
}

// applyExtendedLease records the lease's new expiry time, and extends the timeouts in the kernel
// that depend on the lease.
func (k *leaseRenewer) applyExtendedLease(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	if !k.holder.ExtendLeaseTo(epoch, until, clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if !k.holder.GateOpen {
		return nil
	}
	return k.extendInKernel(ctx, k.holder.FirewallGateCloseTime())
}

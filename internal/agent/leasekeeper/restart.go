package leasekeeper

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// restartLeaseDuration is the minimum duration of a primary's lease while its agent is replaced. On
// an idle host, the new agent renews the lease within half a second; the remaining time is a margin
// for busy hosts. If the host fails during the restart, the failover waits for this duration.
const restartLeaseDuration = 5 * time.Second

// ExtendForRestart extends the lease, if this node holds it, for long enough that the
// restarted agent can renew it.
//
// The other nodes must wait equally long before a failover. A renewal with the shorter duration
// could still be on its way and reach the store last. To prevent that, every further renewal
// requests the longer duration, and the cluster record is rewritten unchanged, so that the store
// rejects earlier renewals. Only then is the lease extended in the kernel. See docs/dev/safety.md,
// rule 6.
func (k *Renewer) ExtendForRestart(ctx context.Context, rewriteRecord func(context.Context) (cluster.Revision, error)) error {
	held := k.HeldLease()
	now := k.opts.Clock.Now()
	if !held.IsValid(held.Epoch, now) {
		return nil
	}
	if !k.isRenewing(now) {
		return nil // this node has just given up the primary role, so its lease may expire
	}
	until := now.Add(max(k.holder.Settings.AdjustedForStoreBasedLease().Lease, restartLeaseDuration))
	if k.requestLeaseUntil(until) {
		return k.awaitLeaseUntil(ctx, held.Epoch, until) // the voting nodes grant the longer duration in a normal renewal
	}

	rev, err := rewriteRecord(ctx)
	if err != nil {
		return err
	}
	return k.extendLeaseInStore(ctx, rev, until)
}

// isRenewing reports whether the lease is still being renewed, through the store or the voters.
func (k *Renewer) isRenewing(now cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.IsRenewing(now)
}

// requestLeaseUntil makes all further renewals request a lease that lasts at least until minExpiry.
// It returns true if the voting nodes grant the lease, and false if the store does.
func (k *Renewer) requestLeaseUntil(minExpiry cluster.Instant) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.holder.RequireLeaseToLastUntil(minExpiry)
	clock.Wake(k.renewNow)
	return k.holder.UsesVoters()
}

// awaitLeaseUntil waits until the held lease lasts until the given instant.
func (k *Renewer) awaitLeaseUntil(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	for {
		held := k.HeldLease()
		switch {
		case !held.IsValid(epoch, k.opts.Clock.Now()):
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
func (k *Renewer) extendLeaseInStore(ctx context.Context, record cluster.Revision, until cluster.Instant) error {
	retry := time.NewTicker(k.holder.RetryInterval())
	defer retry.Stop()
	for {
		r := k.nextRenewal()
		if r.Epoch == 0 {
			return executor.ErrLeaseExpired
		}
		call, cancel := context.WithTimeout(ctx, k.holder.Settings.StoreTimeout)
		r.Record, r.RewriteRecord = record, nil // the cluster record has just been rewritten
		_, err := k.opts.Renew(call, r)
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
func (k *Renewer) applyExtendedLease(ctx context.Context, epoch cluster.Epoch, until cluster.Instant) error {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	if !k.holder.ExtendLeaseTo(epoch, until, k.opts.Clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if !k.holder.GateOpen {
		return nil
	}
	return k.opts.ExtendInKernel(ctx, k.holder.FirewallGateCloseTime())
}

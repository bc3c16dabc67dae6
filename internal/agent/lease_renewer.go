package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
)

// leaseRenewer acquires and renews the primary's lease, and sets the timeouts of the firewall gate
// and the VIPs to the lease's remaining time.
//
// It runs independently of the main loop, so that the loop cannot delay a renewal. Its lock is held
// while the firewall gate's timeout is extended. Revoking the lease waits for that lock, so a late
// renewal cannot let clients reach a server that has just been fenced.
type leaseRenewer struct {
	renew          func(ctx context.Context, r node.LeaseRenewal) (cluster.Revision, error)
	extendInKernel func(ctx context.Context, until cluster.Instant) error // extends the timeouts of the firewall gate and the VIPs
	requestVote    func(n cluster.NodeName, q lease.VoteRequest, onResponse func(lease.VoteResponse))
	storeDowntime  func(now cluster.Instant) time.Duration // how long the store has not responded
	log            *slog.Logger

	leaseChanged    chan struct{} // wakes the main loop: the lease was acquired, lost or refused
	renewNow        chan struct{}
	requestVotesNow chan struct{} // triggers an immediate request to the voters
	releasedLease   atomic.Pointer[cluster.ReleasedLease]

	mu             sync.Mutex
	holder         node.LeaseHolder
	votesWantedAt  cluster.Instant           // when prepareVoterChange last triggered a vote request
	onRenewed      func(now cluster.Instant) // called when the store accepts a lease renewal
	onLateRenewal  func(detail string)       // called when a lease renewal was late
	publishedState atomic.Pointer[public.LeaseState]
}

// publishStateAndUnlock stores a copy of the lease and firewall gate state for goroutines that must
// not wait for the lock, and then releases the lock. Use it instead of Unlock after any change to
// that state.
func (k *leaseRenewer) publishStateAndUnlock() {
	k.publishedState.Store(&public.LeaseState{Epoch: k.holder.Current.Epoch, Until: k.holder.Current.ExpiresAt, GateOpen: k.holder.GateOpen,
		LowestRemaining: k.holder.MinTimeLeftAtRenewal(clock.Now())})
	k.mu.Unlock()
}

// setDesiredEpoch sets the epoch whose lease this node should hold. It also passes on the latest
// cluster record and lease key that were read from the store.
func (k *leaseRenewer) setDesiredEpoch(epoch cluster.Epoch, cache *node.ClusterCache) {
	k.releasedLease.Store(cache.Record.Released)
	k.mu.Lock()
	k.holder.InitialRecord = cache.InitialRecord
	k.holder.ObserveLeaseKey(cache.Lease)
	changed := k.holder.SetDesiredLease(epoch, cache.RecordRev, cache.Record.Voters)
	k.mu.Unlock()
	if changed {
		notifyNonBlocking(k.renewNow)
	}
}

// RevokeLease permanently gives up the lease for this epoch and all earlier ones. If the firewall
// gate's timeout is being extended, it waits until that has finished.
func (k *leaseRenewer) RevokeLease(epoch cluster.Epoch) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.holder.Revoke(epoch)
}

// OpenGate lets clients through the firewall for the remaining time of the epoch's lease. From then
// on, every lease renewal extends that time.
func (k *leaseRenewer) OpenGate(ctx context.Context, epoch cluster.Epoch) error {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	if !k.holder.Current.IsValid(epoch, clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if err := k.extendInKernel(ctx, k.holder.FirewallGateCloseTime()); err != nil {
		return err
	}
	k.holder.GateOpen = true
	return nil
}

// OnGateClosed records that the firewall no longer admits clients under the lease, so that lease
// renewals stop extending the firewall's timeout.
func (k *leaseRenewer) OnGateClosed() {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.holder.GateOpen = false
}

// isKeepingGateOpen reports whether lease renewals currently extend the time for which the firewall
// admits clients.
func (k *leaseRenewer) isKeepingGateOpen() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.GateOpen
}

// heldLease returns the current or most recently held lease.
func (k *leaseRenewer) heldLease() lease.Lease {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.Current
}

// LeaseExpiry returns when the lease of an epoch expires, and whether it is held now.
func (k *leaseRenewer) LeaseExpiry(epoch cluster.Epoch) (cluster.Instant, bool) {
	held := k.heldLease()
	return held.ExpiresAt, held.IsValid(epoch, clock.Now())
}

// run renews the lease in the store until ctx is cancelled. A renewal that hangs does not delay the
// next one, and a renewal without a response is retried soon.
func (k *leaseRenewer) run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
			if wait := k.timeUntilRenewal(); wait > 0 {
				next.Reset(wait)
				continue
			}
		case <-k.renewNow:
		}

		r := k.nextRenewal()
		if r.Epoch == 0 {
			next.Reset(max(k.timeUntilRenewal(), k.holder.RetryInterval()))
			continue
		}
		next.Reset(k.holder.RetryInterval())
		calls.Add(1)
		go func() {
			defer calls.Done()
			k.renewOnce(ctx, r)
		}()
	}
}

// timeUntilRenewal returns the time until the next lease renewal is due.
func (k *leaseRenewer) timeUntilRenewal() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.TimeToNextLeaseWrite(clock.Now())
}

func (k *leaseRenewer) nextRenewal() node.LeaseRenewal {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.NextRenewal(clock.Now())
}

// renewOnce sends one lease renewal to the store. The new lease period starts just before the
// request is sent, not when the response arrives.
func (k *leaseRenewer) renewOnce(ctx context.Context, r node.LeaseRenewal) {
	sent := clock.Now()
	call, cancel := context.WithTimeout(ctx, k.holder.Settings.StoreTimeout)
	rev, err := k.renew(call, r)
	cancel()
	if err != nil {
		k.log.Debug("failed to renew the lease", "epoch", r.Epoch, "seq", r.Lease.Seq, "err", err)
		notifyNonBlocking(k.leaseChanged)
		return
	}

	k.mu.Lock()
	defer k.publishStateAndUnlock()
	now := clock.Now()
	k.onRenewed(now)
	k.applyRenewResult(ctx, r.Epoch, k.holder.RecordRenewal(r.Epoch, sent, now, rev))
	notifyNonBlocking(k.requestVotesNow)
}

// applyRenewResult acts on the response to a lease renewal. The caller must hold the lock.
func (k *leaseRenewer) applyRenewResult(ctx context.Context, epoch cluster.Epoch, result node.LeaseRenewalResult) {
	if result.LateInterval > 0 {
		k.log.Warn("lease renewal was late", "epoch", epoch, "after", result.LateInterval, "lease", result.LeaseLength)
		go k.onLateRenewal(fmt.Sprintf("%s after the previous renewal, with a lease of %s",
			result.LateInterval.Round(time.Millisecond), result.LeaseLength))
	}

	if result.ExtendGate {
		if err := k.extendInKernel(ctx, k.holder.FirewallGateCloseTime()); err != nil {
			k.log.Error("failed to extend the timeouts of the firewall gate and the VIPs after a lease renewal", "epoch", epoch, "err", err)
		}
	}

	if result.Changed {
		notifyNonBlocking(k.leaseChanged)
	}
	if result.RenewNow {
		notifyNonBlocking(k.renewNow)
	}
}

// prepareVoterChange prepares a change of the nodes that vote on the lease. If the new voters have
// not granted the lease yet, it returns false and triggers an immediate vote request to them.
//
// It triggers at most one request per interval. Every vote wakes the main loop, which calls this
// function again. Without the limit, this node's own vote would cause a busy loop until the other
// votes arrive.
func (k *leaseRenewer) prepareVoterChange(newVoters []cluster.NodeName, record cluster.Revision) (value cluster.Lease, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := clock.Now()
	value, ok = k.holder.PrepareLeaseVoterChange(newVoters, record, now)
	if !ok && (k.votesWantedAt == 0 || now.Sub(k.votesWantedAt) >= k.holder.VoteRequestInterval(now)) {
		k.votesWantedAt = now
		notifyNonBlocking(k.requestVotesNow)
	}
	return value, ok
}

// finishVoterChange records the result of the store write that changes which nodes vote on the
// lease.
func (k *leaseRenewer) finishVoterChange(ctx context.Context, epoch cluster.Epoch, rev cluster.Revision, sent cluster.Instant, err error) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	switch {
	case err == nil:
		k.applyRenewResult(ctx, epoch, k.holder.RecordLeaseVoterChangeApplied(rev, sent, clock.Now()))
	case errors.Is(err, store.ErrConflict), errors.Is(err, store.ErrNoSpace):
		k.holder.RecordLeaseVoterChangeRefused()
	}
}

// notifyNonBlocking wakes a receiver without blocking. Several pending signals are merged into one.
func notifyNonBlocking(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

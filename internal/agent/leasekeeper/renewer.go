// Package leasekeeper renews the primary's lease, votes on the lease of other nodes, and sends the
// heartbeats. It has no access to the agent's main loop, so that the loop cannot delay a renewal or
// a vote. Packages lease and node make the decisions.
package leasekeeper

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

// ErrGateNotExtended marks the errors of RenewerOptions.ExtendInKernel that concern the firewall gate.
var ErrGateNotExtended = errors.New("set the timeout of the firewall gate")

// RenewerOptions connects a Renewer to the store, the voters and the kernel. Only OnLateRenewal, which
// runs in its own goroutine, may wait for the main loop.
type RenewerOptions struct {
	Renew          func(ctx context.Context, r node.LeaseRenewal) (cluster.Revision, error)
	ExtendInKernel func(ctx context.Context, until cluster.Instant) error // extends the timeouts of the firewall gate and the VIPs
	RequestVote    func(n cluster.NodeName, q lease.VoteRequest, onResponse func(lease.VoteResponse))
	StoreDowntime  func(now cluster.Instant) time.Duration // how long the store has not responded
	OnRenewed      func(now cluster.Instant)               // called when the store accepts a lease renewal
	OnLateRenewal  func(detail string)                     // called when a lease renewal was late
	Clock          clock.Clock
	Log            *slog.Logger
}

// Renewer acquires and renews the primary's lease, and sets the timeouts of the firewall gate
// and the VIPs to the lease's remaining time.
//
// It runs independently of the main loop, so that the loop cannot delay a renewal. Its lock is held
// while the firewall gate's timeout is extended. Revoking the lease waits for that lock, so a late
// renewal cannot let clients reach a server that has just been fenced.
type Renewer struct {
	opts RenewerOptions

	leaseChanged    chan struct{} // wakes the main loop: the lease was acquired, lost or refused
	renewNow        chan struct{}
	requestVotesNow chan struct{} // triggers an immediate request to the voters
	releasedLease   atomic.Pointer[cluster.ReleasedLease]

	mu             clock.Mutex
	holder         node.LeaseHolder
	votesWantedAt  cluster.Instant // when PrepareVoterChange last triggered a vote request
	publishedState atomic.Pointer[public.LeaseState]
}

// NewRenewer returns a Renewer whose initial state is holder.
func NewRenewer(holder node.LeaseHolder, o RenewerOptions) *Renewer {
	return &Renewer{opts: o, holder: holder,
		leaseChanged: make(chan struct{}, 1), renewNow: make(chan struct{}, 1), requestVotesNow: make(chan struct{}, 1)}
}

// LeaseChanged signals that the lease was acquired, lost or refused.
func (k *Renewer) LeaseChanged() <-chan struct{} { return k.leaseChanged }

// RequestVotesNow triggers an immediate request to the voters.
func (k *Renewer) RequestVotesNow() { clock.Wake(k.requestVotesNow) }

// PublishedState returns the lease state without waiting for the lock, or nil before its first change.
func (k *Renewer) PublishedState() *public.LeaseState { return k.publishedState.Load() }

// publishStateAndUnlock stores a copy of the lease and firewall gate state for goroutines that must
// not wait for the lock, and then releases the lock. Use it instead of Unlock after any change to
// that state.
func (k *Renewer) publishStateAndUnlock() {
	k.publishedState.Store(&public.LeaseState{Epoch: k.holder.Current.Epoch, Until: k.holder.Current.ExpiresAt, GateOpen: k.holder.GateOpen,
		LowestRemaining: k.holder.MinTimeLeftAtRenewal(k.opts.Clock.Now())})
	k.mu.Unlock()
}

// SetDesiredEpoch sets the epoch whose lease this node should hold. It also passes on the latest
// cluster record and lease key that were read from the store.
func (k *Renewer) SetDesiredEpoch(epoch cluster.Epoch, cache *node.ClusterCache) {
	k.releasedLease.Store(cache.Record.Released)
	k.mu.Lock()
	k.holder.InitialRecord = cache.InitialRecord
	k.holder.ObserveLeaseKey(cache.Lease)
	changed := k.holder.SetDesiredLease(epoch, cache.RecordRev, cache.Record.Voters)
	k.mu.Unlock()
	if changed {
		clock.Wake(k.renewNow)
	}
}

// RevokeLease permanently gives up the lease for this epoch and all earlier ones. If the firewall
// gate's timeout is being extended, it waits until that has finished.
func (k *Renewer) RevokeLease(epoch cluster.Epoch) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.holder.Revoke(epoch)
}

// OpenGate lets clients through the firewall for the remaining time of the epoch's lease. From then
// on, every lease renewal extends that time.
func (k *Renewer) OpenGate(ctx context.Context, epoch cluster.Epoch) error {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	if !k.holder.Current.IsValid(epoch, k.opts.Clock.Now()) {
		return executor.ErrLeaseExpired
	}
	if err := k.opts.ExtendInKernel(ctx, k.holder.FirewallGateCloseTime()); err != nil {
		return err
	}
	k.holder.GateOpen = true
	return nil
}

// OnGateClosed records that the firewall no longer admits clients under the lease, so that lease
// renewals stop extending the firewall's timeout.
func (k *Renewer) OnGateClosed() {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.holder.GateOpen = false
}

// IsKeepingGateOpen reports whether lease renewals currently extend the time for which the firewall
// admits clients.
func (k *Renewer) IsKeepingGateOpen() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.GateOpen
}

// HeldLease returns the current or most recently held lease.
func (k *Renewer) HeldLease() lease.Lease {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.Current
}

// LeaseExpiry returns when the lease of an epoch expires, and whether it is held now.
func (k *Renewer) LeaseExpiry(epoch cluster.Epoch) (cluster.Instant, bool) {
	held := k.HeldLease()
	return held.ExpiresAt, held.IsValid(epoch, k.opts.Clock.Now())
}

// Run renews the lease in the store until ctx is cancelled. A renewal that hangs does not delay the
// next one, and a renewal without a response is retried soon.
func (k *Renewer) Run(ctx context.Context) {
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
func (k *Renewer) timeUntilRenewal() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.holder.WantsLease() { // nothing is due, and SetDesiredEpoch wakes Run when that changes
		return clock.TimeUntilNextTick(k.holder.Settings.RenewInterval)
	}
	return k.holder.TimeToNextLeaseWrite(k.opts.Clock.Now())
}

func (k *Renewer) nextRenewal() node.LeaseRenewal {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.holder.NextRenewal(k.opts.Clock.Now())
}

// renewOnce sends one lease renewal to the store. The new lease period starts just before the
// request is sent, not when the response arrives.
func (k *Renewer) renewOnce(ctx context.Context, r node.LeaseRenewal) {
	sent := k.opts.Clock.Now()
	call, cancel := context.WithTimeout(ctx, k.holder.Settings.StoreTimeout)
	rev, err := k.opts.Renew(call, r)
	cancel()
	if err != nil {
		k.opts.Log.Debug("failed to renew the lease", "epoch", r.Epoch, "seq", r.Lease.Seq, "err", err)
		clock.Wake(k.leaseChanged)
		return
	}

	k.mu.Lock()
	defer k.publishStateAndUnlock()
	now := k.opts.Clock.Now()
	k.opts.OnRenewed(now)
	k.applyRenewResult(ctx, r.Epoch, k.holder.RecordRenewal(r.Epoch, sent, now, rev))
	clock.Wake(k.requestVotesNow)
}

// applyRenewResult acts on the response to a lease renewal. The caller must hold the lock.
func (k *Renewer) applyRenewResult(ctx context.Context, epoch cluster.Epoch, result node.LeaseRenewalResult) {
	if result.LateInterval > 0 {
		k.opts.Log.Warn("lease renewal was late", "epoch", epoch, "after", result.LateInterval, "lease", result.LeaseLength)
		go k.opts.OnLateRenewal(fmt.Sprintf("%s after the previous renewal, with a lease of %s",
			result.LateInterval.Round(time.Millisecond), result.LeaseLength))
	}

	if result.ExtendGate {
		err := k.opts.ExtendInKernel(ctx, k.holder.FirewallGateCloseTime())
		if err != nil {
			k.opts.Log.Error("failed to extend the timeouts of the firewall gate and the VIPs after a lease renewal", "epoch", epoch, "err", err)
		}
		if k.holder.RecordGateExtension(errors.Is(err, ErrGateNotExtended), k.opts.Clock.Now()) {
			k.opts.Log.Error("giving up the lease, because the firewall gate cannot be kept open", "epoch", epoch)
			result.Changed = true
		}
	}

	if result.Changed {
		clock.Wake(k.leaseChanged)
	}
	if result.RenewNow {
		clock.Wake(k.renewNow)
	}
}

// PrepareVoterChange prepares a change of the nodes that vote on the lease. If the new voters have
// not granted the lease yet, it returns false and triggers an immediate vote request to them.
//
// It triggers at most one request per interval. Every vote wakes the main loop, which calls this
// function again. Without the limit, this node's own vote would cause a busy loop until the other
// votes arrive.
func (k *Renewer) PrepareVoterChange(newVoters []cluster.NodeName, record cluster.Revision) (value cluster.Lease, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.opts.Clock.Now()
	value, ok = k.holder.PrepareLeaseVoterChange(newVoters, record, now)
	if !ok && (k.votesWantedAt == 0 || now.Sub(k.votesWantedAt) >= k.holder.VoteRequestInterval(now)) {
		k.votesWantedAt = now
		clock.Wake(k.requestVotesNow)
	}
	return value, ok
}

// FinishVoterChange records the result of the store write that changes which nodes vote on the
// lease.
func (k *Renewer) FinishVoterChange(ctx context.Context, epoch cluster.Epoch, rev cluster.Revision, sent cluster.Instant, err error) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	switch {
	case err == nil:
		k.applyRenewResult(ctx, epoch, k.holder.RecordLeaseVoterChangeApplied(rev, sent, k.opts.Clock.Now()))
	case errors.Is(err, store.ErrConflict), errors.Is(err, store.ErrNoSpace):
		k.holder.RecordLeaseVoterChangeRefused()
	}
}

// RunRenewalsByVoters repeatedly requests lease renewals from the voting nodes. It sends requests
// only while the lease is granted by those nodes and not by the store. It runs until ctx is
// cancelled.
func (k *Renewer) RunRenewalsByVoters(ctx context.Context) {
	for next := range clock.Wakeups(ctx, k.requestVotesNow) {
		k.mu.Lock()
		now := k.opts.Clock.Now()
		q, voters := k.holder.NextVoteRequest(now, k.opts.StoreDowntime(now))
		wait := k.holder.VoteRequestInterval(now)
		if len(voters) == 0 {
			wait = clock.TimeUntilNextTick(k.holder.Settings.HeartbeatInterval) // requestVotesNow wakes this loop earlier if needed
		}
		k.mu.Unlock()
		next.Reset(max(wait, time.Millisecond))
		q.Released = k.releasedLease.Load()
		for _, n := range voters {
			k.opts.RequestVote(n, q, func(a lease.VoteResponse) { k.onVote(ctx, n, q, now, a) })
		}
	}
}

// onVote handles a voter's response to a lease request. sentAt is the time at which the request was
// sent.
func (k *Renewer) onVote(ctx context.Context, voter cluster.NodeName, request lease.VoteRequest, sentAt cluster.Instant, response lease.VoteResponse) {
	k.mu.Lock()
	defer k.publishStateAndUnlock()
	k.applyRenewResult(ctx, request.Epoch, k.holder.RecordVote(voter, request, sentAt, k.opts.Clock.Now(), response))
}

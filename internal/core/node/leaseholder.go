package node

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// LeaseHolder is the primary's state machine for its lease. It tracks the desired epoch, the
// current lease, and whether renewals keep the firewall gate open. It sends nothing itself.
//
// The cluster record determines who grants the lease. If the store grants it, the holder renews the
// lease in the store (see NextRenewal). If the nodes grant it as voters, the holder writes the
// lease to the store once, and then sends repeated requests to the voters (see NextVoteRequest).
type LeaseHolder struct {
	Settings      cluster.Settings
	Self          cluster.NodeName
	Agent         string // identifies this agent process
	InitialRecord FirstSeenRecord
	ExternalStore bool // true if the store is not embedded in the agents

	Current      lease.Lease
	GateOpen     bool // the firewall gate is open for this lease, so renewals extend its timeout
	LateRenewals int  // number of renewals that came more than half a lease after the previous one

	requiredUntil     cluster.Instant  // every requested lease must last at least until this time
	epoch             cluster.Epoch    // the desired epoch; 0 if no lease is wanted
	recordRev         cluster.Revision // a lease write succeeds only if the cluster record has this revision
	keyRev            cluster.Revision // the newest revision of the lease key seen, from any writer
	longestKnownLease time.Duration    // the longest lease duration in the lease key
	token             cluster.Revision // the newest lease key revision that this agent wrote in this epoch; 0 if none
	seq               uint64
	lastAttemptAt     cluster.Instant // when NextRenewal last prepared a lease renewal
	firstWriteAt      cluster.Instant // when this agent sent its first write of the lease key
	lastWriteAt       cluster.Instant // send time of the newest lease write that the store accepted
	storeGrantUntil   cluster.Instant // when the lease that the store granted for this epoch ends
	lastExtendedAt    cluster.Instant // when the lease was last extended
	lastLength        time.Duration   // the normal lease duration when the lease was last extended
	minRemaining      minRemainingLeaseTracker

	voters             []cluster.NodeName // the nodes that grant the lease; empty if the store grants it
	votes              voteTally
	pendingVoterChange *voterChange
	changeBackoffUntil cluster.Instant // a failed change of the lease voters is not retried before this time

	gateFailure gateFailure
}

// SetDesiredLease sets the epoch for which to hold the lease, and the voters that grant it. Without
// voters, the lease is renewed in the store. A lease write succeeds only while the cluster record
// has revision recordRev. The result is true if the epoch or the revision is new.
func (k *LeaseHolder) SetDesiredLease(epoch cluster.Epoch, recordRev cluster.Revision, voters []cluster.NodeName) bool {
	changed := epoch != 0 && (k.epoch != epoch || k.recordRev != recordRev)
	if k.epoch != epoch {
		k.token, k.storeGrantUntil, k.votes = 0, 0, voteTally{}
	}
	k.epoch = epoch
	if recordRev < k.recordRev {
		return changed // the main loop has not yet seen the cluster record that this agent wrote
	}
	if k.pendingVoterChange != nil && recordRev > k.pendingVoterChange.recordRev {
		k.pendingVoterChange = nil // this cluster record shows whether the voter change was applied
	}
	k.recordRev, k.voters = recordRev, voters
	return changed
}

// WantsLease reports whether this node should hold the lease of some epoch.
func (k *LeaseHolder) WantsLease() bool { return k.epoch != 0 }

// IsRenewing reports whether a lease is wanted and has been neither revoked nor lost.
func (k *LeaseHolder) IsRenewing(now cluster.Instant) bool {
	return k.epoch > k.Current.RevokedEpoch && !k.Current.IsExpiredOrRevoked(k.epoch, now)
}

// Revoke permanently gives up the lease for all epochs up to epoch.
func (k *LeaseHolder) Revoke(epoch cluster.Epoch) {
	k.Current = k.Current.Revoke(epoch)
	k.GateOpen = false
	if k.epoch <= epoch {
		k.epoch = 0
	}
}

// RequireLeaseToLastUntil makes every further lease request ask for a lease that lasts at least
// until the given time. If voters grant the lease, the lease key is also rewritten. A restarted
// voter reads from that key how long its earlier grants may last.
func (k *LeaseHolder) RequireLeaseToLastUntil(until cluster.Instant) {
	if until > k.requiredUntil {
		k.requiredUntil, k.token = until, 0
	}
}

// ObserveLeaseKey processes a version of the lease key that was read from the store.
//
// The previous agent on this host may have left the firewall gate open for longer than this agent's
// lease. That happens if it had other settings, or extended the lease for a restart. This agent
// then requests leases that last until that gate closes. Otherwise the other nodes would conclude
// from the shorter leases that the gate is already closed.
func (k *LeaseHolder) ObserveLeaseKey(observation lease.Observation) {
	k.keyRev, k.longestKnownLease = max(k.keyRev, observation.Rev), observation.LongestLeaseDuration()
	switch {
	case observation.Holder != k.Self:
	case observation.Agent != k.Agent:
		k.RequireLeaseToLastUntil(observation.SeenAt.Add(observation.Length))
	case observation.Epoch == k.epoch && k.token != 0:
		k.token = max(k.token, observation.Rev) // the store accepted this agent's lease write, but the response was lost
	}
}

// leaseDurationToRequest returns the lease duration to request at now. The requested lease never
// ends before the time until which the firewall gate is already open.
func (k *LeaseHolder) leaseDurationToRequest(normalDuration time.Duration, now cluster.Instant) time.Duration {
	return max(normalDuration, k.requiredUntil.Sub(now))
}

// LeaseRenewal is a write of the lease key to send to the store. Epoch is 0 if no write is needed.
type LeaseRenewal struct {
	Epoch  cluster.Epoch
	Record cluster.Revision // the write succeeds only if the cluster record still has this revision
	// Key is the revision that the lease key must still have for the write to succeed, or nil if
	// any revision is accepted. The check prevents a killed agent's delayed write from overwriting
	// the lease of the next agent.
	Key   *cluster.Revision
	Lease cluster.Lease
	// RewriteRecord, if not nil, is the cluster record to write again, unchanged, in the same
	// transaction. The record then has a new revision, so the store refuses renewals from earlier
	// agent processes. Those renewals could specify a shorter lease.
	RewriteRecord *cluster.Record
}

// NextRenewal returns the write of the lease key to send at now.
func (k *LeaseHolder) NextRenewal(now cluster.Instant) LeaseRenewal {
	k.lastAttemptAt = now
	byVotes := len(k.voters) > 0
	if !k.IsRenewing(now) || k.canSkipLeaseWrite(now) {
		return LeaseRenewal{}
	}
	k.firstWriteAt = cmp.Or(k.firstWriteAt, now)

	r := LeaseRenewal{Epoch: k.epoch, Record: k.recordRev, Lease: k.nextLeaseKeyValue(k.voters, now)}
	key := k.keyRev
	switch {
	case byVotes:
		r.Key = &key
		r.Lease.PreviousLength = k.longestKnownLease // a restarted voter learns the length of earlier leases only from this value
	case k.recordRev == k.InitialRecord.Rev:
		r.Key, r.RewriteRecord = &key, k.InitialRecord.Record
	}
	return r
}

// nextLeaseKeyValue returns the value to write to the lease key when the given voters grant the
// lease.
func (k *LeaseHolder) nextLeaseKeyValue(voters []cluster.NodeName, now cluster.Instant) cluster.Lease {
	k.seq++
	return cluster.Lease{SchemaVersion: cluster.SchemaVersion, Epoch: k.epoch, Holder: k.Self, Agent: k.Agent, Seq: k.seq,
		Length: k.leaseDurationToRequest(k.normalLeaseDuration(voters), now), IsolationLimit: k.maxUnconfirmedLeaseTime(voters)}
}

// normalLeaseDuration returns the normal duration of a lease that the given voters grant.
func (k *LeaseHolder) normalLeaseDuration(voters []cluster.NodeName) time.Duration {
	if len(voters) == 0 {
		return k.Settings.AdjustedForStoreBasedLease().Lease
	}
	return k.Settings.Lease
}

// TimeToNextLeaseWrite returns the time from now until the next write of the lease key is due.
//
// Other nodes expect one write per RenewInterval. The holder writes twice as often, because a
// fresher lease survives a longer network outage.
//
// Until the store accepts a write, the holder sends another one every RetryInterval, because the
// network may recover at any moment before the lease expires. A newly started agent does the same,
// because it must renew before the previous agent's lease expires. After two lease durations
// without success, the retries slow down.
//
// If voters grant the lease, only the first write is needed, apart from confirmations (see
// confirmationDeadlines).
func (k *LeaseHolder) TimeToNextLeaseWrite(now cluster.Instant) time.Duration {
	if k.canSkipLeaseWrite(now) {
		confirm, _ := k.confirmationDeadlines()
		return min(k.Settings.HeartbeatInterval, confirm.Sub(now))
	}
	s := k.Settings.AdjustedForStoreBasedLease()
	due := k.lastWriteAt.Add(s.RenewInterval / 2)
	if k.epoch == 0 || now.Sub(max(k.lastWriteAt, k.firstWriteAt)) > 2*s.Lease {
		due = k.lastAttemptAt.Add(s.RenewInterval)
	}
	return due.Sub(now)
}

// RetryInterval returns how long to wait for the store's response to a lease write before sending
// the next write.
func (k *LeaseHolder) RetryInterval() time.Duration { return k.Settings.StoreTimeout / 2 }

// LeaseRenewalResult tells the caller what to do after the store or a voter has responded to a lease
// renewal.
type LeaseRenewalResult struct {
	// ExtendGate is true if the timeouts in the kernel that enforce the lease, such as the firewall
	// gate's, must be extended to LeaseHolder.FirewallGateCloseTime.
	ExtendGate bool
	// LateInterval is the time since the previous renewal if this renewal was late, and otherwise
	// 0.
	LateInterval time.Duration
	LeaseLength  time.Duration // the lease duration, reported together with LateInterval
	// Changed is true if the node should re-evaluate its state, because the lease was taken or the
	// response did not extend it.
	Changed bool
	// RenewNow is true if the next lease renewal must be sent immediately. That happens when the
	// lease has just moved from the voters to the store, which has seen few renewals so far.
	RenewNow bool
}

// RecordRenewal records that the store has accepted a lease write for epoch at revision rev. sentAt
// is when the write was sent, and now is the time of processing.
func (k *LeaseHolder) RecordRenewal(epoch cluster.Epoch, sentAt, now cluster.Instant, rev cluster.Revision) LeaseRenewalResult {
	k.lastWriteAt, k.keyRev = max(k.lastWriteAt, sentAt), max(k.keyRev, rev)
	if epoch != k.epoch {
		return LeaseRenewalResult{Changed: true}
	}
	k.token = max(k.token, rev)
	k.storeGrantUntil = max(k.storeGrantUntil, sentAt.Add(k.Settings.AdjustedForStoreBasedLease().Lease))
	if len(k.voters) > 0 {
		return LeaseRenewalResult{Changed: true} // the holder can now request the lease from the voters
	}
	return k.extendLeaseToGrantedTime(now)
}

// extendLeaseToGrantedTime extends the lease to the time until which it has been granted.
func (k *LeaseHolder) extendLeaseToGrantedTime(now cluster.Instant) LeaseRenewalResult {
	k.abandonStalledVoterChange(now)
	_, isolated := k.confirmationDeadlines()
	until := min(k.grantedUntil(k.voters), isolated)
	if k.pendingVoterChange != nil {
		until = min(until, k.grantedUntil(k.pendingVoterChange.newVoters))
	}
	before := k.Current
	k.Current = k.Current.Renewed(k.epoch, until, now)
	if k.Current.ExpiresAt <= before.ExpiresAt || k.Current.Epoch != k.epoch {
		return LeaseRenewalResult{Changed: k.Current.RevokedEpoch != before.RevokedEpoch || len(k.voters) == 0}
	}
	result := LeaseRenewalResult{ExtendGate: k.GateOpen, Changed: before.Epoch != k.epoch || !before.IsValid(k.epoch, now)}
	if before.Epoch == k.epoch {
		k.minRemaining = k.minRemaining.observe(before.ExpiresAt.Sub(now), now)
		// Count the renewal as late only if less than half of the lease was left. A lease that was
		// extended for an agent restart needs no renewal for a while.
		if late := now.Sub(k.lastExtendedAt); k.lastExtendedAt != 0 && late > k.lastLength/2 && before.ExpiresAt.Sub(now) < k.lastLength/2 {
			k.LateRenewals++
			result.LateInterval, result.LeaseLength = late, k.lastLength
		}
	}
	k.lastExtendedAt, k.lastLength = now, k.normalLeaseDuration(k.voters)
	return result
}

// MinTimeLeftAtRenewal returns the least time that was left on the lease at any renewal in the last
// one to two minutes. It returns 0 if there was no renewal in that period.
func (k *LeaseHolder) MinTimeLeftAtRenewal(now cluster.Instant) time.Duration {
	if now.Sub(k.minRemaining.startedAt) > 2*remainingWindowLength {
		return 0
	}
	return k.minRemaining.minimum()
}

// minRemainingLeaseTracker tracks the shortest remaining lease time in the current minute and in the
// previous one.
type minRemainingLeaseTracker struct {
	startedAt cluster.Instant
	current   time.Duration
	previous  time.Duration // the minimum of the previous minute; 0 if unknown
}

const remainingWindowLength = time.Minute

func (l minRemainingLeaseTracker) observe(left time.Duration, now cluster.Instant) minRemainingLeaseTracker {
	switch since := now.Sub(l.startedAt); {
	case l.startedAt == 0 || since > 2*remainingWindowLength:
		return minRemainingLeaseTracker{startedAt: now, current: left}
	case since > remainingWindowLength:
		return minRemainingLeaseTracker{startedAt: now, current: left, previous: l.current}
	}
	l.current = min(l.current, left)
	return l
}

func (l minRemainingLeaseTracker) minimum() time.Duration {
	if l.previous == 0 {
		return l.current
	}
	return min(l.current, l.previous)
}

// grantedUntil returns the time until which the lease is granted by the given voters or, if there
// are no voters, by the store.
func (k *LeaseHolder) grantedUntil(voters []cluster.NodeName) cluster.Instant {
	if len(voters) == 0 {
		return k.storeGrantUntil
	}
	return lease.EndOfMajorityGrant(voters, k.votes.grantedUntil)
}

// ExtendLeaseTo extends the lease to the time until, and reports whether the lease was still held at
// now. Before the call, the store must have accepted a renewal for epoch that lasts until that
// time, and must no longer accept a shorter renewal. If voters grant the lease, call only
// RequireLeaseToLastUntil instead.
func (k *LeaseHolder) ExtendLeaseTo(epoch cluster.Epoch, until, now cluster.Instant) bool {
	if !k.Current.IsValid(epoch, now) || k.requiredUntil < until {
		return false
	}
	k.Current.ExpiresAt = max(k.Current.ExpiresAt, until)
	return true
}

// FirewallGateCloseTime returns the time at which the kernel must close the firewall gate.
func (k *LeaseHolder) FirewallGateCloseTime() cluster.Instant {
	return k.Current.ExpiresAt.Add(-k.Settings.Margin)
}

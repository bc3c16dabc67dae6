// Package lease computes how long the primary may serve, for both the lease holder and the other
// nodes. The holder must never overestimate the remaining time, and another node must never
// underestimate it.
//
// The package compares only instants from the same node's monotonic clock. The holder must count
// the lease from a time before it sent a renewal. Another node must count from a time after it saw
// the renewal. See docs/dev/design.md, "Lease and gate".
package lease

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Lease is the primary's lease as its holder knows it. The zero value means that no lease is held.
type Lease struct {
	Epoch     cluster.Epoch   // the epoch for which the lease is held
	ExpiresAt cluster.Instant // the holder must have stopped serving by this time
	// RevokedEpoch is the highest epoch in which this agent has fenced itself or given up the
	// primary role. The agent never serves in that epoch again, whatever the store responds.
	RevokedEpoch cluster.Epoch
}

// IsValid reports whether the holder may serve in epoch at now.
func (h Lease) IsValid(epoch cluster.Epoch, now cluster.Instant) bool {
	return h.Epoch == epoch && epoch > h.RevokedEpoch && now < h.ExpiresAt
}

// Remaining returns the time left of the lease for epoch at now, or zero if it is not valid.
func (h Lease) Remaining(epoch cluster.Epoch, now cluster.Instant) time.Duration {
	if !h.IsValid(epoch, now) {
		return 0
	}
	return h.ExpiresAt.Sub(now)
}

// Renewed returns the lease after a renewal that is valid until the given time and is processed at
// now. The renewal is ignored if the epoch was revoked, if it would shorten the lease, or if it has
// already expired. If the lease expired before the renewal arrived, the epoch is revoked: the
// holder has stopped serving and needs a new epoch.
func (h Lease) Renewed(epoch cluster.Epoch, until, now cluster.Instant) Lease {
	switch {
	case epoch <= h.RevokedEpoch, epoch < h.Epoch, until <= h.ExpiresAt, now >= until:
		return h
	case h.Epoch == epoch && now >= h.ExpiresAt:
		return h.Revoke(epoch)
	}
	h.Epoch, h.ExpiresAt = epoch, until
	return h
}

// Revoke permanently gives up the lease for every epoch up to and including epoch.
func (h Lease) Revoke(epoch cluster.Epoch) Lease {
	h.RevokedEpoch = max(h.RevokedEpoch, epoch)
	if h.Epoch <= h.RevokedEpoch {
		h.ExpiresAt = 0
	}
	return h
}

// IsExpiredOrRevoked reports whether the holder had the lease for epoch, and it has expired or was
// revoked.
func (h Lease) IsExpiredOrRevoked(epoch cluster.Epoch, now cluster.Instant) bool {
	return h.Epoch == epoch && (epoch <= h.RevokedEpoch || now >= h.ExpiresAt)
}

// maxLeaseLength caps the lease duration that is read from the lease key. Without the cap, a
// corrupt duration could overflow and make the lease appear to have expired long ago. The holder's
// next renewal repairs the key.
const maxLeaseLength = 24 * time.Hour

// Observation is what a node has observed of the lease key in the store.
type Observation struct {
	Rev    cluster.Revision // newest revision of the lease key seen; 0 if there is no key
	Holder cluster.NodeName
	Epoch  cluster.Epoch
	Agent  string
	// Length is the lease duration that the holder wrote, or zero if it wrote none.
	Length time.Duration
	// PreviousLength is the duration of earlier leases. It is set only while one of those leases
	// may still be valid.
	PreviousLength time.Duration
	// IsolationLimit is how long the lease holder may keep serving without a confirmation of its
	// lease from the store or from all voters. 0 means no limit.
	IsolationLimit time.Duration
	// SeenAt is when this node saw the newest version of the lease key, or when it first read the
	// key.
	SeenAt cluster.Instant
	// StoreRecoveredAt is when the store last responded to this node after an outage, or zero if
	// there was no outage.
	StoreRecoveredAt cluster.Instant
	// Votes counts the voters (the nodes that grant the lease) that consider the lease expired. It
	// is the zero value if the lease is renewed in the store instead.
	Votes ExpiryVotes
}

// WithoutEndedEarlierLeases returns the observation with PreviousLength cleared if the cluster
// record r shows that the holder's epoch is in the steady phase. By then a majority has granted the
// new lease, so all earlier leases have ended.
func (w Observation) WithoutEndedEarlierLeases(r cluster.Record) Observation {
	if r.Phase == cluster.PhaseSteady && r.Epoch == w.Epoch {
		w.PreviousLength = 0
	}
	return w
}

// LongestLeaseDuration returns the length of the longest lease that may still be valid.
func (w Observation) LongestLeaseDuration() time.Duration { return max(w.Length, w.PreviousLength) }

// ExpiresAt returns when this node may conclude that the holder has stopped serving, if the lease
// key does not change before then.
//
// Safety depends only on SeenAt: the holder sent its last renewal before this node saw that
// renewal. StoreRecoveredAt only prevents an unnecessary failover. After the store recovers, a live
// holder needs up to a quarter of the lease plus one store call to renew, so it gets that much
// time.
//
// The holder may use a different lease duration than this node, and its published state may be too
// old to show that. So the longer of the two durations applies.
//
// If voters grant the lease, the result is instead the time to check the votes again.
func (w Observation) ExpiresAt(s cluster.Settings) cluster.Instant {
	if w.Votes.Needed > 0 {
		return w.Votes.NextCheck
	}
	s = s.AdjustedForStoreBasedLease()
	expires := w.SeenAt.Add(SafeExpiryWait(max(s.Lease, w.Length), s))
	if w.StoreRecoveredAt != 0 {
		expires = max(expires, w.StoreRecoveredAt.Add(s.RenewInterval+2*s.StoreTimeout+s.Margin))
	}
	return expires
}

// Expired reports whether the lease has certainly expired at now. A compare-and-swap that relies on
// this result must also compare Rev, so that the write fails if a renewal was in flight.
func (w Observation) Expired(now cluster.Instant, s cluster.Settings) bool {
	if w.Votes.Needed > 0 {
		return w.Votes.Expired >= w.Votes.Needed
	}
	return now >= w.ExpiresAt(s)
}

// SafeExpiryWait returns how long a node must wait, after it learns of a lease of the given length,
// until the holder has certainly stopped serving. The wait is safe because the holder counts its
// lease from a time before it sent its request.
func SafeExpiryWait(length time.Duration, s cluster.Settings) time.Duration {
	return time.Duration(float64(min(length, maxLeaseLength))*(1+s.Drift)) + s.Margin
}

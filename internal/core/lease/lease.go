// Package lease computes how long the primary may serve, for both the lease holder and the other
// nodes. The holder must never overestimate the lease, and an observer must never underestimate it.
//
// The package compares only instants from the same node's monotonic clock. The holder must count
// from before it sent a renewal, and an observer from after it saw the renewal. See
// docs/dev/design.md, "Lease and gate".
package lease

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Lease is the primary's lease as its holder knows it. The zero value means that no lease is held.
type Lease struct {
	Epoch     cluster.Epoch   // the epoch for which the lease is held
	ExpiresAt cluster.Instant // the holder must have stopped serving by this time
	// RevokedEpoch is the highest epoch in which this agent has fenced itself or resigned. No
	// response from the store lets it serve in that epoch again.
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

// Renewed returns the lease extended to the time until, for a grant that is processed at now. It
// ignores the grant if the epoch was revoked, if the grant would shorten the lease, or if the grant
// has already expired. If the lease has expired in the meantime, the epoch is revoked: the holder
// has stopped serving and needs a new epoch.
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

// IsLost reports whether the holder had the lease for epoch, and it has expired or was revoked.
func (h Lease) IsLost(epoch cluster.Epoch, now cluster.Instant) bool {
	return h.Epoch == epoch && (epoch <= h.RevokedEpoch || now >= h.ExpiresAt)
}

// maxLeaseLength caps the length read from a lease key. A corrupt length must not overflow and make
// the lease look long expired. The holder's next renewal repairs the key.
const maxLeaseLength = 24 * time.Hour

// Observation is what a node has observed of the lease key in the store.
type Observation struct {
	Rev    cluster.Revision // newest revision of the lease key seen; 0 if there is no key
	Holder cluster.NodeName
	Epoch  cluster.Epoch
	Agent  string
	// Length is the lease duration that the holder wrote, or zero if it wrote none.
	Length time.Duration
	// PreviousLength is the length of earlier leases, as long as one of them may still be valid.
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
	// Votes counts the voters for which the lease has expired. It is the zero value if the lease is
	// renewed in the store.
	Votes ExpiryVotes
}

// AdjustedForClusterRecord returns the lease observation adjusted for the cluster record r. It
// clears PreviousLength once the holder's epoch is in the steady phase: a majority has granted the
// new lease by then, so all earlier leases have ended.
func (w Observation) AdjustedForClusterRecord(r cluster.Record) Observation {
	if r.Phase == cluster.PhaseSteady && r.Epoch == w.Epoch {
		w.PreviousLength = 0
	}
	return w
}

// LongestLeaseDuration returns the length of the longest lease that may still be valid.
func (w Observation) LongestLeaseDuration() time.Duration { return max(w.Length, w.PreviousLength) }

// ExpiresAt returns when this node may conclude that the holder has stopped, if the lease key does
// not change before then.
//
// Safety depends only on SeenAt: the holder sent its last renewal before this node saw it.
// StoreRecoveredAt only prevents an unnecessary failover. After the store recovers, a live holder
// renews within a quarter of the lease plus one call, so it gets that much time.
//
// The holder may use different settings than this node, and its published state may be too old to
// show that. So the longer of the two lease lengths applies.
//
// If voters grant the lease, the result is the time to check the votes again.
func (w Observation) ExpiresAt(s cluster.Settings) cluster.Instant {
	if w.Votes.Needed > 0 {
		return w.Votes.NextCheck
	}
	s = s.AdjustedForLeaseInStore()
	expires := w.SeenAt.Add(SafeExpiryWait(max(s.Lease, w.Length), s))
	if w.StoreRecoveredAt != 0 {
		expires = max(expires, w.StoreRecoveredAt.Add(s.RenewInterval+2*s.StoreTimeout+s.Margin))
	}
	return expires
}

// Expired reports whether the lease has certainly expired at now. A compare-and-swap that relies on
// this must also compare Rev, so that a renewal in flight makes it fail.
func (w Observation) Expired(now cluster.Instant, s cluster.Settings) bool {
	if w.Votes.Needed > 0 {
		return w.Votes.Expired >= w.Votes.Needed
	}
	return now >= w.ExpiresAt(s)
}

// SafeExpiryWait returns how long other nodes must wait for a lease of the given length, from the time
// when they learned of it. The holder counts from before its request, so it has certainly stopped
// by then.
func SafeExpiryWait(length time.Duration, s cluster.Settings) time.Duration {
	return time.Duration(float64(min(length, maxLeaseLength))*(1+s.Drift)) + s.Margin
}

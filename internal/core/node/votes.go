package node

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// voteTally holds the voters' responses in this epoch.
type voteTally struct {
	until   map[cluster.NodeName]cluster.Instant // the end of each voter's grant
	refused map[cluster.NodeName]string
}

// voterChange is a pending change of who keeps the lease. Until its outcome is known, the lease is
// extended only as far as both the old and the new keepers have granted it.
type voterChange struct {
	to     []cluster.NodeName
	record cluster.Revision // the revision of the record to replace
	begun  cluster.Instant
	sent   int // number of swaps that may have been applied
}

// UsesVoters reports whether voters keep the lease.
func (k *LeaseHolder) UsesVoters() bool { return len(k.voters) > 0 }

// NextVoteRequest returns the request to send at now and its recipients. It returns no recipients
// if no request is needed. storeOutage is how long the store has not responded to this node.
func (k *LeaseHolder) NextVoteRequest(now cluster.Instant, storeOutage time.Duration) (lease.VoteRequest, []cluster.NodeName) {
	recipients := k.voters
	if k.pendingChange != nil {
		recipients = unionOfNodes(recipients, k.pendingChange.to)
	}
	if !k.IsRenewing(now) || k.token == 0 || len(recipients) == 0 {
		return lease.VoteRequest{}, nil
	}
	length := k.requestedLength(k.Settings.Lease, now)
	if k.pendingChange != nil {
		length = max(length, k.Current.ExpiresAt.Sub(now)) // the kernel may have been given a longer lease from the store
	}
	return lease.VoteRequest{Epoch: k.epoch, Holder: k.Self, Token: k.token, Length: length, StoreOutage: storeOutage}, recipients
}

func unionOfNodes(a, b []cluster.NodeName) []cluster.NodeName {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// VoteRequestInterval returns the time from now until the next vote request. It is shorter while no
// majority has responded to the last requests.
func (k *LeaseHolder) VoteRequestInterval(now cluster.Instant) time.Duration {
	if now.Sub(k.lastExtendedAt) > k.Settings.RenewInterval {
		return k.Settings.RenewInterval / 6
	}
	return k.Settings.RenewInterval / 3
}

// RecordVote processes a voter's response to a request that was sent at sent. For a failed request,
// a holds the error as a refusal.
func (k *LeaseHolder) RecordVote(voter cluster.NodeName, q lease.VoteRequest, sent, now cluster.Instant, a lease.VoteResponse) RenewResult {
	if q.Epoch != k.epoch {
		return RenewResult{}
	}
	if k.votes.until == nil {
		k.votes = voteTally{map[cluster.NodeName]cluster.Instant{}, map[cluster.NodeName]string{}}
	}
	if !a.Granted {
		k.votes.refused[voter] = a.Why
		return RenewResult{}
	}
	delete(k.votes.refused, voter)
	k.votes.until[voter] = max(k.votes.until[voter], sent.Add(q.Length))
	if len(k.voters) == 0 && k.pendingChange == nil {
		return RenewResult{}
	}
	result := k.extendToGrants(now)
	result.Changed = result.Changed || k.pendingChange != nil
	return result
}

// Refusals returns the reason for each voter that refuses the lease or does not respond.
func (k *LeaseHolder) Refusals() map[cluster.NodeName]string { return maps.Clone(k.votes.refused) }

// PrepareChange prepares a swap of the given record revision that moves the lease to other voters,
// or to the store. If ok is true, the swap may be sent now. It must write value to the lease key,
// guarded by that key's revision. ok is false until the new voters have granted as much time as the
// kernel was already given.
func (k *LeaseHolder) PrepareChange(to []cluster.NodeName, record cluster.Revision, now cluster.Instant) (value cluster.Lease, ok bool) {
	if k.epoch == 0 || k.recordRev != record || !k.Current.IsValid(k.epoch, now) || now < k.changeBackoffUntil {
		return cluster.Lease{}, false
	}
	if k.pendingChange == nil || k.pendingChange.record != record || !slices.Equal(k.pendingChange.to, to) {
		if k.pendingChange != nil && k.pendingChange.sent > 0 {
			return cluster.Lease{}, false // the previous swap may still be applied
		}
		k.pendingChange = &voterChange{to: to, record: record, begun: now}
	}
	if len(to) > 0 && k.grantedUntil(to) < k.Current.ExpiresAt {
		return cluster.Lease{}, false
	}
	k.pendingChange.sent++
	value = k.leaseValue(to, now)
	value.Length = max(value.Length, k.Current.ExpiresAt.Sub(now)) // match the length requested from the voters
	return value, true
}

// CommitChange records that the store has applied the change that was sent at sent.
func (k *LeaseHolder) CommitChange(rev cluster.Revision, sent, now cluster.Instant) RenewResult {
	if k.pendingChange == nil || rev <= k.recordRev {
		return RenewResult{Changed: true}
	}
	k.voters, k.pendingChange = k.pendingChange.to, nil
	k.recordRev, k.keyRev, k.token, k.lastWriteAt = rev, rev, rev, max(k.lastWriteAt, sent)
	k.storeGrantUntil = max(k.storeGrantUntil, sent.Add(k.normalLength(nil)))
	result := k.extendToGrants(now)
	result.RenewNow = !k.UsesVoters()
	return result
}

// RecordChangeRefused records that the store has refused one swap. The cause may be that it applied
// an earlier swap whose response was lost.
func (k *LeaseHolder) RecordChangeRefused() {
	if c := k.pendingChange; c != nil {
		if c.sent--; c.sent <= 0 {
			k.pendingChange = nil
		}
	}
}

// abandonStalledChange drops a change whose new voters do not respond, before it endangers the
// lease. A change that was already sent cannot be dropped, because it may have been applied.
func (k *LeaseHolder) abandonStalledChange(now cluster.Instant) {
	if c := k.pendingChange; c != nil && c.sent == 0 && now.Sub(c.begun) > k.Settings.Lease/4 {
		k.pendingChange, k.changeBackoffUntil = nil, now.Add(10*k.Settings.GracePeriod())
	}
}

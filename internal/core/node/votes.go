package node

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// votes are what the voters have answered in this epoch.
type votes struct {
	until   map[cluster.NodeName]cluster.Instant // they have granted the lease until then
	refused map[cluster.NodeName]string
}

// change is that others are to keep the lease. From when that is written until the outcome is
// known, the lease is prolonged only for as long as both have granted it.
type change struct {
	to     []cluster.NodeName
	record cluster.Revision // that is to be replaced
	begun  cluster.Instant
	sent   int // swaps that may have been carried out
}

// ByVotes reports that voters keep the lease.
func (k *Keeper) ByVotes() bool { return len(k.voters) > 0 }

// Asks returns what is to be asked of whom at now; nobody if there is no need. blind is for how long
// the store has not answered this node.
func (k *Keeper) Asks(now cluster.Instant, blind time.Duration) (lease.VoteRequest, []cluster.NodeName) {
	whom := k.voters
	if k.change != nil {
		whom = union(whom, k.change.to)
	}
	if !k.Keeps(now) || k.token == 0 || len(whom) == 0 {
		return lease.VoteRequest{}, nil
	}
	length := k.length(k.Settings.Lease, now)
	if k.change != nil {
		length = max(length, k.Held.Until.Sub(now)) // the kernel may have been told more by the store's word
	}
	return lease.VoteRequest{Epoch: k.epoch, Holder: k.Self, Token: k.token, Length: length, StoreOutage: blind}, whom
}

func union(a, b []cluster.NodeName) []cluster.NodeName {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// AskAgain is how long after now the next ask is to be sent, if there was one to be sent now: sooner while a majority
// has not answered the last ones.
func (k *Keeper) AskAgain(now cluster.Instant) time.Duration {
	if now.Sub(k.last) > k.Settings.RenewInterval {
		return k.Settings.RenewInterval / 6
	}
	return k.Settings.RenewInterval / 3
}

// Answered takes in what a voter has answered to an ask that was sent at sent, or why there was no
// answer.
func (k *Keeper) Answered(voter cluster.NodeName, q lease.VoteRequest, sent, now cluster.Instant, a lease.VoteResponse) Kept {
	if q.Epoch != k.epoch {
		return Kept{}
	}
	if k.votes.until == nil {
		k.votes = votes{map[cluster.NodeName]cluster.Instant{}, map[cluster.NodeName]string{}}
	}
	if !a.Granted {
		k.votes.refused[voter] = a.Why
		return Kept{}
	}
	delete(k.votes.refused, voter)
	k.votes.until[voter] = max(k.votes.until[voter], sent.Add(q.Length))
	if len(k.voters) == 0 && k.change == nil {
		return Kept{}
	}
	kept := k.prolong(now)
	kept.Changed = kept.Changed || k.change != nil
	return kept
}

// Refused says of each voter that does not grant the lease, or does not answer, why.
func (k *Keeper) Refused() map[cluster.NodeName]string { return maps.Clone(k.votes.refused) }

// Change prepares for others to keep the lease, by a swap of that record. ok says that it may be sent now:
// with value, which it has to write into the lease key, under that key's own guard. Until the new voters have granted
// what the kernel was told already, it may not.
func (k *Keeper) Change(to []cluster.NodeName, record cluster.Revision, now cluster.Instant) (value cluster.Lease, ok bool) {
	if k.epoch == 0 || k.record != record || !k.Held.IsValid(k.epoch, now) || now < k.patient {
		return cluster.Lease{}, false
	}
	if k.change == nil || k.change.record != record || !slices.Equal(k.change.to, to) {
		if k.change != nil && k.change.sent > 0 {
			return cluster.Lease{}, false // the one before may yet be carried out
		}
		k.change = &change{to: to, record: record, begun: now}
	}
	if len(to) > 0 && k.grantedBy(to) < k.Held.Until {
		return cluster.Lease{}, false
	}
	k.change.sent++
	value = k.value(to, now)
	value.Length = max(value.Length, k.Held.Until.Sub(now)) // as the voters were asked
	return value, true
}

// Changed takes in that the store has carried out a change that was sent at sent.
func (k *Keeper) Changed(rev cluster.Revision, sent, now cluster.Instant) Kept {
	if k.change == nil || rev <= k.record {
		return Kept{Changed: true}
	}
	k.voters, k.change = k.change.to, nil
	k.record, k.key, k.token, k.wrote = rev, rev, rev, max(k.wrote, sent)
	k.stored = max(k.stored, sent.Add(k.usual(nil)))
	kept := k.prolong(now)
	kept.Renew = !k.ByVotes()
	return kept
}

// Unchanged takes in that the store has refused one swap. It may be because it has carried out
// an earlier one whose answer was lost.
func (k *Keeper) Unchanged() {
	if c := k.change; c != nil {
		if c.sent--; c.sent <= 0 {
			k.change = nil
		}
	}
}

// abandon gives up a change whose voters do not answer, before the lease suffers from it. One that
// was sent cannot be given up: it may have been carried out.
func (k *Keeper) abandon(now cluster.Instant) {
	if c := k.change; c != nil && c.sent == 0 && now.Sub(c.begun) > k.Settings.Lease/4 {
		k.change, k.patient = nil, now.Add(10*k.Settings.GracePeriod())
	}
}

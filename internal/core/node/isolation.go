package node

import (
	"math"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const noDeadline = cluster.Instant(math.MaxInt64)

// maxUnconfirmedLeaseTime returns how long a lease granted by voters may continue while neither
// the store nor all voters confirm it. 0 means no limit. The limit applies only with an external
// store, which can survive the loss of most nodes. After such a loss, the limit lets a surviving
// node conclude that the primary has stopped serving.
func (k *LeaseHolder) maxUnconfirmedLeaseTime(voters []cluster.NodeName) time.Duration {
	if !k.ExternalStore || len(voters) == 0 {
		return 0
	}
	return lease.MaxTimeWithoutStore(k.Settings)
}

// confirmationDeadlines returns two times. At rewriteAt, the holder must rewrite the lease key so
// that the store confirms its lease. At expiresAt, the lease ends if it has not been confirmed.
func (k *LeaseHolder) confirmationDeadlines() (rewriteAt, expiresAt cluster.Instant) {
	limit := k.maxUnconfirmedLeaseTime(k.voters)
	if limit == 0 {
		return noDeadline, noDeadline
	}
	byAll := noDeadline
	for _, v := range k.voters {
		byAll = min(byAll, k.votes.grantedUntil[v])
	}
	confirmed := max(k.lastWriteAt, byAll)
	return confirmed.Add(limit / 2), confirmed.Add(limit)
}

// canSkipLeaseWrite reports whether the lease key needs no write now. That is the case if voters
// grant the lease and no confirmation by the store is due yet.
func (k *LeaseHolder) canSkipLeaseWrite(now cluster.Instant) bool {
	confirm, _ := k.confirmationDeadlines()
	return k.UsesVoters() && k.token != 0 && now < confirm
}

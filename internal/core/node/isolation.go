package node

import (
	"math"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const noDeadline = cluster.Instant(math.MaxInt64)

// maxTimeWithoutConfirmation returns how long a lease that voters grant may last without a
// confirmation by the store or by all voters. 0 means no limit. The limit applies only with an
// external store, which can survive the loss of most nodes. It lets a surviving node conclude that
// the primary has stopped.
func (k *LeaseHolder) maxTimeWithoutConfirmation(voters []cluster.NodeName) time.Duration {
	if !k.ExternalStore || len(voters) == 0 {
		return 0
	}
	return lease.MaxTimeWithoutStore(k.Settings)
}

// confirmationDeadlines returns when the holder must rewrite the lease key to have the store
// confirm its lease, and when the lease ends without that confirmation.
func (k *LeaseHolder) confirmationDeadlines() (confirm, end cluster.Instant) {
	limit := k.maxTimeWithoutConfirmation(k.voters)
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

// canSkipLeaseWrite reports whether the lease key needs no write now, because voters grant the
// lease and it was confirmed recently.
func (k *LeaseHolder) canSkipLeaseWrite(now cluster.Instant) bool {
	confirm, _ := k.confirmationDeadlines()
	return k.UsesVoters() && k.token != 0 && now < confirm
}

package node

import (
	"math"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const noDeadline = cluster.Instant(math.MaxInt64)

// isolationLimit returns how long a lease kept by voters may last without a confirmation by the
// store or by all voters. 0 means no limit. An external store can survive the loss of most nodes,
// and the limit lets a surviving node conclude that the primary has stopped.
func (k *LeaseHolder) isolationLimit(voters []cluster.NodeName) time.Duration {
	if !k.ExternalStore || len(voters) == 0 {
		return 0
	}
	return lease.MaxTimeWithoutStore(k.Settings)
}

// isolationDeadlines returns when the lease key must be rewritten as a confirmation, and when the
// lease ends without one.
func (k *LeaseHolder) isolationDeadlines() (confirm, end cluster.Instant) {
	limit := k.isolationLimit(k.voters)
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
	confirm, _ := k.isolationDeadlines()
	return k.UsesVoters() && k.token != 0 && now < confirm
}

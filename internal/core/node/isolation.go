package node

import (
	"math"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const never = cluster.Instant(math.MaxInt64)

// isolation is how long a lease that those voters keep may go on without a confirmation by the
// store or by all of them; 0: without limit. An external store can outlive a majority of the nodes,
// and the limit lets the survivor conclude that the primary has stopped.
func (k *Keeper) isolation(voters []cluster.NodeName) time.Duration {
	if !k.External || len(voters) == 0 {
		return 0
	}
	return lease.IsolationLimit(k.Settings)
}

// isolatedAt returns when the lease key is to be rewritten as a confirmation, and when the lease
// ends at the latest without one.
func (k *Keeper) isolatedAt() (confirm, end cluster.Instant) {
	limit := k.isolation(k.voters)
	if limit == 0 {
		return never, never
	}
	byAll := never
	for _, v := range k.voters {
		byAll = min(byAll, k.votes.until[v])
	}
	confirmed := max(k.wrote, byAll)
	return confirmed.Add(limit / 2), confirmed.Add(limit)
}

// needsNoWrite reports whether the voters keep a lease that has been taken and is confirmed.
func (k *Keeper) needsNoWrite(now cluster.Instant) bool {
	confirm, _ := k.isolatedAt()
	return k.ByVotes() && k.token != 0 && now < confirm
}

package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// forceWithoutVoters continues a forced failover on a node that reaches an external store but no
// majority of the lease voters. Votes can then neither end the old lease nor grant a new one.
//
// The old primary stops within Lease.IsolationLimit unless the store or every voter confirms its
// lease. Neither has done so since this node, a voter, saw the epoch end. After that time, the
// lease is kept in the store. applies is false in any other situation. See docs/dev/safety.md, rule
// 5.
func forceWithoutVoters(w World, now cluster.Instant) (o Outcome, applies bool) {
	r := w.Record
	unreachable := slices.DeleteFunc(w.UnreachablePeers(w.Self), func(n cluster.NodeName) bool { return !slices.Contains(r.Voters, n) })
	if !r.Force || !w.ExternalStore || w.Lease.Rev == 0 || !slices.Contains(r.Voters, w.Self) || len(unreachable) < lease.ExpiryQuorum(r.Voters) {
		return Outcome{}, false
	}
	if w.Lease.IsolationLimit == 0 {
		return noChange(cluster.AwaitingFence, fmt.Sprintf(
			"%s may still grant the lease to %s, whose agent is of an older version and serves without the store indefinitely: bring one of them back",
			formatNames(unreachable), w.Lease.Holder)), true
	}
	wait := lease.SafeWait(max(w.Settings.Lease, w.Lease.LongestLength())+w.Lease.IsolationLimit, w.Settings)
	if until := w.PhaseStartedAt.Add(wait); now < until {
		return noChange(cluster.AwaitingFence, fmt.Sprintf(
			"%s do not answer and may still grant the lease to %s; without the store it stops serving within %s",
			formatNames(unreachable), w.Lease.Holder, wait.Round(time.Second))).withWakeAt(until), true
	}
	next := r.WithLeaseVoters(nil)
	next.Phase = cluster.PhaseElecting
	return replaceRecord(next, r.Reason, r.Detail).withReason(cluster.LeaseExpired, fmt.Sprintf(
		"neither the store nor %s has confirmed the lease of %s for %s; the store keeps the lease from now on",
		w.Self, w.Lease.Holder, wait.Round(time.Second))).withLeaseGuard(w), true
}

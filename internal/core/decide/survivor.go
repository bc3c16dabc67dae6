package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// forceWithoutVoters continues a forced failover on a node that reaches an external store but no
// majority of the voters. Votes can then neither end the old lease nor grant a new one.
//
// The old primary stops within Lease.Isolation unless the store or every voter confirms it. Neither
// has done so since this node, a voter, saw the epoch end. After that time the store keeps the
// lease. applies is false in any other situation. See docs/dev/safety.md, 5.
func forceWithoutVoters(w World, now cluster.Instant) (o Outcome, applies bool) {
	r := w.Record
	unreachable := slices.DeleteFunc(w.Unlinked(w.Self), func(n cluster.NodeName) bool { return !slices.Contains(r.Voters, n) })
	if !r.Force || !w.External || w.Lease.Rev == 0 || !slices.Contains(r.Voters, w.Self) || len(unreachable) < lease.Lost(r.Voters) {
		return Outcome{}, false
	}
	if w.Lease.Isolation == 0 {
		return stay(cluster.AwaitingFence, fmt.Sprintf(
			"%s may still grant the lease to %s, whose agent is of an older version and serves without the store indefinitely: bring one of them back",
			list(unreachable), w.Lease.Holder)), true
	}
	wait := lease.Lasts(max(w.Settings.Lease, w.Lease.Longest())+w.Lease.Isolation, w.Settings)
	if until := w.PhaseAt.Add(wait); now < until {
		return stay(cluster.AwaitingFence, fmt.Sprintf(
			"%s do not answer and may still grant the lease to %s; without the store it stops serving within %s",
			list(unreachable), w.Lease.Holder, wait.Round(time.Second))).wake(until), true
	}
	next := r.WithVoters(nil)
	next.Phase = cluster.PhaseElecting
	return swap(next, r.Reason, r.Detail).because(cluster.LeaseExpired, fmt.Sprintf(
		"neither the store nor %s has confirmed the lease of %s for %s; the store keeps the lease from now on",
		w.Self, w.Lease.Holder, wait.Round(time.Second))).guarded(w), true
}

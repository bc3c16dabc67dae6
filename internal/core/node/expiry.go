package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// leaseExpiryReport is another voter's report that a lease has expired, with the time when it arrived.
type leaseExpiryReport struct {
	token cluster.Revision
	at    cluster.Instant
}

// LeaseExpiryQuery asks the other voters whether they consider a lease expired. A node sends the
// query once the lease has expired by its own clock.
type LeaseExpiryQuery struct {
	Token cluster.Revision `json:"token"`
}

// RecordLeaseExpiryReport records another voter's report that it considers a lease expired.
// leaseRev is the revision of the lease key that identifies the lease.
func (n *Node) RecordLeaseExpiryReport(voter cluster.NodeName, leaseRev cluster.Revision, now cluster.Instant) {
	if n.links.expiryReports == nil {
		n.links.expiryReports = map[cluster.NodeName]leaseExpiryReport{}
	}
	n.links.expiryReports[voter] = leaseExpiryReport{leaseRev, now}
}

// countLeaseExpiryVotes counts the voters that consider the current lease expired. Another voter's
// report counts only briefly, because that voter may since have granted the lease again.
func (n *Node) countLeaseExpiryVotes(v lease.Voter, now cluster.Instant) lease.ExpiryVotes {
	voters, key := n.Cache.Record.Voters, n.Cache.Lease
	if len(voters) == 0 {
		return lease.ExpiryVotes{}
	}
	ends := v.LeaseExpiresAt(key, n.Settings)
	votes := lease.ExpiryVotes{Needed: lease.VotersNeededForExpiry(voters), NextCheck: ends}
	if now >= ends {
		votes.NextCheck = now.Add(n.Settings.HeartbeatInterval)
	}
	for _, m := range voters {
		report := n.links.expiryReports[m]
		if m == n.Self && now >= ends || m != n.Self && report.token == key.Rev && now.Sub(report.at) <= n.Settings.Lease/2 {
			votes.Expired++
		}
	}
	return votes
}

// nextLeaseExpiryQuery returns the lease expiry query to send to the other voters now, if any, and
// the time of the next check. The interval between queries grows while the lease stays expired and
// no new epoch begins.
func (n *Node) nextLeaseExpiryQuery(v lease.Voter, now cluster.Instant) (q *LeaseExpiryQuery, next cluster.Instant) {
	r, ends := n.Cache.Record, v.LeaseExpiresAt(n.Cache.Lease, n.Settings)
	switch {
	case len(r.Voters) == 0 || r.Phase == cluster.PhaseElecting:
		return nil, 0
	case r.Phase == cluster.PhasePromoting && n.Cache.Lease.Epoch != r.Epoch:
		return nil, 0 // the lease has not been taken yet
	case now < ends:
		return nil, ends
	}
	every := min(max(now.Sub(ends)/8, n.Settings.Lease/64), n.Settings.HeartbeatInterval)
	if now < n.links.expiryQueriedAt.Add(every) {
		return nil, n.links.expiryQueriedAt.Add(every)
	}
	n.links.expiryQueriedAt = now
	return &LeaseExpiryQuery{Token: n.Cache.Lease.Rev}, now.Add(every)
}

// endOfLeaseGrantToOtherNode returns the end of this node's lease grant to another node. Until
// then, the old primary may still serve because of that grant, so this node must not stop
// replication for an election. The result is 0 if the lease is kept in the store, because the
// election then starts only after the lease has ended.
//
// A restarted agent does not know the earlier grants. It need not wait for them if this node took
// the newest lease: the previous holder had stopped serving by then. Its voter still honors them.
func (n *Node) endOfLeaseGrantToOtherNode(s TickInput) cluster.Instant {
	isNewestHolder := s.Vote.GrantedTo == "" && n.Cache.Lease.Holder == n.Self
	if len(n.Cache.Record.Voters) == 0 || isNewestHolder {
		return 0
	}
	return s.Vote.EndOfGrantToOtherNode(n.Self)
}

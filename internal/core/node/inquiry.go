package node

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// overAt is that a lease has run out for another voter, and when it said so.
type overAt struct {
	token cluster.Revision
	at    cluster.Instant
}

// An Inquiry is what a node asks the voters once the lease has run out as far as it is concerned: has it
// for them, too?
type Inquiry struct {
	Token cluster.Revision `json:"token"`
}

// Ended takes in that the lease of that token has run out for another voter.
func (n *Node) Ended(by cluster.NodeName, token cluster.Revision, now cluster.Instant) {
	if n.links.over == nil {
		n.links.over = map[cluster.NodeName]overAt{}
	}
	n.links.over[by] = overAt{token, now}
}

// count is what this node knows of the votes for the lease of the key that was seen last. What others
// said of theirs is forgotten soon: they may have granted it again.
func (n *Node) count(v lease.Voter, now cluster.Instant) lease.ExpiryVotes {
	voters, key := n.Board.Record.Voters, n.Board.Lease
	if len(voters) == 0 {
		return lease.ExpiryVotes{}
	}
	ends := v.ExpiryOf(key, n.Settings)
	votes := lease.ExpiryVotes{Needed: lease.ExpiryQuorum(voters), NextCheck: ends}
	if now >= ends {
		votes.NextCheck = now.Add(n.Settings.HeartbeatInterval)
	}
	for _, m := range voters {
		said := n.links.over[m]
		if m == n.Self && now >= ends || m != n.Self && said.token == key.Rev && now.Sub(said.at) <= n.Settings.Lease/2 {
			votes.Expired++
		}
	}
	return votes
}

// inquire returns what is to be asked of the other voters now, if anything, and when to look again. The longer
// a lease has been over without an end of the term, the less it hurries.
func (n *Node) inquire(v lease.Voter, now cluster.Instant) (q *Inquiry, next cluster.Instant) {
	r, ends := n.Board.Record, v.ExpiryOf(n.Board.Lease, n.Settings)
	switch {
	case len(r.Voters) == 0 || r.Phase == cluster.PhaseElecting:
		return nil, 0
	case r.Phase == cluster.PhasePromoting && n.Board.Lease.Epoch != r.Epoch:
		return nil, 0 // it has not been taken yet
	case now < ends:
		return nil, ends
	}
	every := min(max(now.Sub(ends)/8, n.Settings.Lease/64), n.Settings.HeartbeatInterval)
	if now < n.links.inquired.Add(every) {
		return nil, n.links.inquired.Add(every)
	}
	n.links.inquired = now
	return &Inquiry{Token: n.Board.Lease.Rev}, now.Add(every)
}

// bound is until when this node must not stop receiving for an election: its own vote may be one of
// those by which the primary before still serves. Where the store kept that lease, others have seen to its end.
func (n *Node) bound(s Senses) cluster.Instant {
	if len(n.Board.Record.Voters) == 0 {
		return 0
	}
	return s.Vote.GrantedToOtherUntil(n.Self)
}

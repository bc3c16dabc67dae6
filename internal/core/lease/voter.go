package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// VoteRequest is the request that the lease holder sends repeatedly to every voter (a node that
// grants the lease). It asks the voter not to grant the lease to any other node for the duration
// Length.
type VoteRequest struct {
	Epoch       cluster.Epoch          `json:"epoch"`
	Holder      cluster.NodeName       `json:"holder"`
	Token       cluster.Revision       `json:"token"` // the revision of the lease key at which the holder took the lease
	Length      time.Duration          `json:"length"`
	Released    *cluster.ReleasedLease `json:"over,omitempty"`  // leases that ended early, copied from the cluster record
	StoreOutage time.Duration          `json:"blind,omitempty"` // how long the store has not responded to the holder
}

// VoteResponse reports whether the voter grants the lease, or why it refuses.
type VoteResponse struct {
	Granted bool   `json:"granted,omitempty"`
	Why     string `json:"why,omitempty"`
}

// Voter is one node's state in the voting on the lease. A voter grants the lease to one node at a
// time, and any two majorities share a voter. So two nodes never hold the lease at the same time,
// even after a false failure detection.
//
// The state is kept only in memory. An agent that has just started grants nothing until it has read
// the store (see NewVoter). It then honors any grant that the previous agent process on this host
// may have made.
type Voter struct {
	// Epoch and Token are the newest epoch and lease key revision that the voter has seen, even in
	// a request that it refused. The voter refuses any request with older values. Otherwise an old
	// lease holder could serve again after a newer one has served.
	Epoch cluster.Epoch
	Token cluster.Revision

	// GrantedTo is the node to which this voter last granted the lease, and GrantedToken is the
	// lease key revision of that grant. The voter grants the lease to no other node before
	// GrantedUntil.
	GrantedTo    cluster.NodeName
	GrantedToken cluster.Revision
	GrantedUntil cluster.Instant
	// GrantedAt is the time when this voter last granted a lease request.
	GrantedAt cluster.Instant

	initialized bool
}

// NewVoter returns the lease voter of an agent that started at the given time. The agent must have
// read the cluster record and the lease key from a quorum of the store. The grants that the
// previous agent process made are unknown, but they last no longer than the longest lease duration
// in the lease key.
//
// In the phases steady and handoff, the primary has had a majority of the voters more recently than
// any earlier holder. So only the primary's lease can still be valid.
func NewVoter(started cluster.Instant, r cluster.Record, leaseKey Observation, s cluster.Settings) Voter {
	v := Voter{initialized: true}
	if leaseKey.Rev == 0 {
		return v.ObserveStore(r, leaseKey) // no node has ever held a lease
	}
	v.GrantedUntil = started.Add(SafeExpiryWait(max(s.Lease, leaseKey.LongestLeaseDuration()), s))
	if (r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhaseHandoff) && r.Primary == leaseKey.Holder {
		v.GrantedTo, v.GrantedToken = leaseKey.Holder, leaseKey.Rev
	}
	return v.ObserveStore(r, leaseKey)
}

// ObserveStore updates the voter from the stored cluster record and lease key.
func (v Voter) ObserveStore(r cluster.Record, leaseKey Observation) Voter {
	v.Epoch = max(v.Epoch, r.Epoch)
	if len(r.Voters) > 0 {
		v.Token = max(v.Token, leaseKey.Rev)
	}
	return v.cancelGrantIfLeaseReleased(r.Released)
}

// cancelGrantIfLeaseReleased cancels the voter's grant if that lease has been released.
func (v Voter) cancelGrantIfLeaseReleased(released *cluster.ReleasedLease) Voter {
	if released != nil && released.Node == v.GrantedTo && v.GrantedToken <= released.Token {
		v.GrantedUntil = 0
	}
	return v
}

// MaxTimeWithoutStore returns how long a primary may serve while it cannot reach the store but
// other nodes can. The time is limited because such a primary cannot remove an unresponsive replica
// from the ack set (the semi-sync replicas), so commits would block.
func MaxTimeWithoutStore(s cluster.Settings) time.Duration { return max(10*time.Second, 2*s.Lease) }

// HandleRequest processes a holder's vote request, and returns the updated voter and the response.
// storeAvailable is true if the store responds to this node.
func (v Voter) HandleRequest(q VoteRequest, now cluster.Instant, storeAvailable bool, s cluster.Settings) (Voter, VoteResponse) {
	if !v.initialized {
		return v, VoteResponse{Why: "its agent has just started, and has not read the store yet"}
	}
	if q.Epoch < v.Epoch || q.Token < v.Token {
		return v, VoteResponse{Why: fmt.Sprintf("it has seen a newer lease, of epoch %d", v.Epoch)}
	}
	v.Epoch, v.Token = q.Epoch, q.Token
	v = v.cancelGrantIfLeaseReleased(q.Released)

	switch {
	case now < v.GrantedUntil && v.GrantedTo != q.Holder:
		return v, VoteResponse{Why: fmt.Sprintf("%s may hold a lease for another %s", describeHolder(v.GrantedTo), v.GrantedUntil.Sub(now))}
	case storeAvailable && q.StoreOutage > MaxTimeWithoutStore(s):
		return v, VoteResponse{Why: s.Terminology().Sprintf("the store responds to this voter, but has not responded to the primary for %s",
			q.StoreOutage.Round(time.Second))}
	}

	v.GrantedTo, v.GrantedToken, v.GrantedAt = q.Holder, q.Token, now
	v.GrantedUntil = max(v.GrantedUntil, now.Add(SafeExpiryWait(q.Length, s)))
	return v, VoteResponse{Granted: true}
}

func describeHolder(n cluster.NodeName) string {
	if n == "" {
		return "another node"
	}
	return string(n)
}

// EndOfGrantToOtherNode returns the time until which this voter has granted the lease to a node other
// than self, or 0 if there is no such grant.
func (v Voter) EndOfGrantToOtherNode(self cluster.NodeName) cluster.Instant {
	if v.GrantedTo == self {
		return 0
	}
	return v.GrantedUntil
}

// LeaseExpiresAt returns when this voter considers the lease in leaseKey expired, unless it grants
// the lease again before then. It also works if the holder has not sent a vote request yet. The
// voter may have had to refuse the holder, for example after a restart during a promotion. In that
// case the result includes time for the holder to send another request.
func (v Voter) LeaseExpiresAt(leaseKey Observation, s cluster.Settings) cluster.Instant {
	if v.GrantedTo == leaseKey.Holder && v.GrantedToken >= leaseKey.Rev {
		return v.GrantedUntil
	}

	ends := leaseKey.SeenAt.Add(SafeExpiryWait(max(s.Lease, leaseKey.Length), s))
	if v.EndOfGrantToOtherNode(leaseKey.Holder) != 0 {
		return max(ends, v.GrantedUntil.Add(s.RenewInterval))
	}
	return ends
}

// LastContactWithHolder returns when this voter last had evidence that the lease holder is alive.
func (v Voter) LastContactWithHolder(leaseKey Observation) cluster.Instant {
	if v.GrantedTo == leaseKey.Holder {
		return max(v.GrantedAt, leaseKey.SeenAt)
	}
	return leaseKey.SeenAt
}

// ExpiryVotes counts the voters that consider a lease expired.
type ExpiryVotes struct {
	Needed    int             // how many voters must consider the lease expired before it ends
	Expired   int             // how many voters consider the lease expired
	NextCheck cluster.Instant // the earliest time at which one more voter may consider it expired
}

// Majority returns the smallest number of voters that is more than half of them.
func Majority(voters []cluster.NodeName) int { return len(voters)/2 + 1 }

// VotersNeededForExpiry returns how many voters must consider a lease expired, so that the
// remaining voters cannot form a majority.
func VotersNeededForExpiry(voters []cluster.NodeName) int { return len(voters) - Majority(voters) + 1 }

// EndOfMajorityGrant returns the time until which a majority of the voters has granted the lease,
// given the end of each voter's grant.
func EndOfMajorityGrant(voters []cluster.NodeName, grantEnds map[cluster.NodeName]cluster.Instant) cluster.Instant {
	all := make([]cluster.Instant, 0, len(voters))
	for _, n := range voters {
		all = append(all, grantEnds[n])
	}
	slices.Sort(all)
	return all[len(all)-Majority(voters)]
}

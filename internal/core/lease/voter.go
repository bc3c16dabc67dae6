package lease

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// An Ask is what the holder of a lease asks of every voter, again and again: to grant it to
// nobody else for so long.
type Ask struct {
	Epoch  cluster.Epoch          `json:"epoch"`
	Holder cluster.NodeName       `json:"holder"`
	Token  cluster.Revision       `json:"token"` // the revision of the lease key by which it took the lease
	Length time.Duration          `json:"length"`
	Over   *cluster.ReleasedLease `json:"over,omitempty"`  // as the record has it
	Blind  time.Duration          `json:"blind,omitempty"` // for how long the store has not answered the holder
}

// Answer says whether the voter grants that, or why not.
type Answer struct {
	Granted bool   `json:"granted,omitempty"`
	Why     string `json:"why,omitempty"`
}

// A Voter is one node's part in the leases that the nodes keep. It grants the lease to one host at a
// time, and two majorities have a voter in common: so nobody holds a lease while another one does,
// whatever anybody believes of him.
//
// It is kept in memory alone. An agent that has just started grants nothing before it has read the
// store (Begin), and then stands by what the one before it may have promised.
type Voter struct {
	// Epoch and Token are the newest that were heard of. Whoever comes with older ones is refused,
	// also if the newer one was: else he could serve again after somebody else has.
	Epoch cluster.Epoch
	Token cluster.Revision

	// To is who was granted a lease last, Of is its token, and until Until nobody else is.
	To    cluster.NodeName
	Of    cluster.Revision
	Until cluster.Instant
	// At is when that was asked for last.
	At cluster.Instant

	begun bool
}

// Begin is the voter of an agent that started at started, once it has read the record and the lease
// key from a majority of the store. What the agent before it has granted is not known; it ends at the latest
// with the longest lease that the key speaks of.
//
// In the midst of a term its primary has held a majority since any earlier holder did, so only the
// primary's lease can still go on.
func Begin(started cluster.Instant, r cluster.Record, key Watch, s cluster.Settings) Voter {
	v := Voter{begun: true}
	if key.Rev == 0 {
		return v.Saw(r, key) // nobody has ever had one
	}
	v.Until = started.Add(Lasts(max(s.Lease, key.Longest()), s))
	if (r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhaseHandoff) && r.Primary == key.Holder {
		v.To, v.Of = key.Holder, key.Rev
	}
	return v.Saw(r, key)
}

// Saw takes in what the store holds.
func (v Voter) Saw(r cluster.Record, key Watch) Voter {
	v.Epoch = max(v.Epoch, r.Epoch)
	if len(r.Voters) > 0 {
		v.Token = max(v.Token, key.Rev)
	}
	return v.free(r.Released)
}

// free lets go what was granted for a lease that is over.
func (v Voter) free(over *cluster.ReleasedLease) Voter {
	if over != nil && over.Node == v.To && v.Of <= over.Token {
		v.Until = 0
	}
	return v
}

// IsolationLimit is for how long a primary may be without a store that answers others. It serves, but
// nobody could let commits go on if a replica fell silent that they wait for.
func IsolationLimit(s cluster.Settings) time.Duration { return max(10*time.Second, 2*s.Lease) }

// Asked answers a holder. hears says that the store answers this node.
func (v Voter) Asked(q Ask, now cluster.Instant, hears bool, s cluster.Settings) (Voter, Answer) {
	if !v.begun {
		return v, Answer{Why: "its agent has just started, and has not read the store yet"}
	}
	if q.Epoch < v.Epoch || q.Token < v.Token {
		return v, Answer{Why: fmt.Sprintf("it has heard of a newer lease, of epoch %d", v.Epoch)}
	}
	v.Epoch, v.Token = q.Epoch, q.Token
	v = v.free(q.Over)

	switch {
	case now < v.Until && v.To != q.Holder:
		return v, Answer{Why: fmt.Sprintf("%s may hold a lease for another %s", orSomebody(v.To), v.Until.Sub(now))}
	case hears && q.Blind > IsolationLimit(s):
		return v, Answer{Why: fmt.Sprintf("the store answers here, and has not answered the primary for %s",
			q.Blind.Round(time.Second))}
	}

	v.To, v.Of, v.At = q.Holder, q.Token, now
	v.Until = max(v.Until, now.Add(Lasts(q.Length, s)))
	return v, Answer{Granted: true}
}

func orSomebody(n cluster.NodeName) string {
	if n == "" {
		return "somebody"
	}
	return string(n)
}

// Bound is until when this voter has granted the lease to another node than self: 0 if it has not.
func (v Voter) Bound(self cluster.NodeName) cluster.Instant {
	if v.To == self {
		return 0
	}
	return v.Until
}

// Ends is when the lease of that key runs out as far as this voter is concerned, unless it grants it once
// more: nobody may have asked it yet. Whom it has had to refuse, as after a restart in the midst of a
// promotion, it leaves the time to ask again.
func (v Voter) Ends(key Watch, s cluster.Settings) cluster.Instant {
	if v.To == key.Holder && v.Of >= key.Rev {
		return v.Until
	}

	ends := key.SeenAt.Add(Lasts(max(s.Lease, key.Length), s))
	if v.Bound(key.Holder) != 0 {
		return max(ends, v.Until.Add(s.RenewInterval))
	}
	return ends
}

// Heard is when this voter heard last of who holds the lease of that key.
func (v Voter) Heard(key Watch) cluster.Instant {
	if v.To == key.Holder {
		return max(v.At, key.SeenAt)
	}
	return key.SeenAt
}

// Votes is what a node knows of the voters that keep a lease.
type Votes struct {
	Needed int             // for so many a lease must have run out to be over
	Over   int             // for so many it has
	Next   cluster.Instant // when it may have for one more
}

// Majority is the smallest number of voters that is more than half.
func Majority(voters []cluster.NodeName) int { return len(voters)/2 + 1 }

// Lost is of how many voters a lease must have run out so that the others are no majority.
func Lost(voters []cluster.NodeName) int { return len(voters) - Majority(voters) + 1 }

// Counted is until when a majority of the voters has granted a lease, given until when each has.
func Counted(voters []cluster.NodeName, granted map[cluster.NodeName]cluster.Instant) cluster.Instant {
	all := make([]cluster.Instant, 0, len(voters))
	for _, n := range voters {
		all = append(all, granted[n])
	}
	slices.Sort(all)
	return all[len(all)-Majority(voters)]
}

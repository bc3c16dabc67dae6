package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// steadfast is for how long something must have been so before others keep the lease for it: each change of who
// does is a write that all have to hear of.
func (w World) steadfast(since, now cluster.Instant) bool {
	return since != 0 && now.Sub(since) >= 3*w.Settings.HeartbeatInterval
}

// keeps says who is to keep the lease, if others than now. Only the primary that serves changes that
// (Outcome.Keeps).
func keeps(w World, now cluster.Instant) (Outcome, bool) {
	r := w.Record
	if r.Primary != w.Self || w.Held <= now {
		return Outcome{}, false
	}
	change := func(voters []cluster.NodeName, why cluster.Reason, detail string) (Outcome, bool) {
		o := swap(r.WithVoters(voters), r.Reason, r.Detail).because(why, detail).guarded(w)
		o.Keeps = true
		return o, true
	}

	if len(r.Voters) > 0 {
		switch lost := w.Unlinked(w.Self); {
		case w.UnvotedAt != 0 && now >= w.ToStoreAt():
			return change(nil, cluster.LeaseToStore, "no majority of the nodes answers the primary directly, and the store does")
		case w.External && len(lost) > 0:
			return change(nil, cluster.LeaseToStore, fmt.Sprintf("%s does not answer the primary: if more are lost, whoever is left can take over by the word of the store alone", list(lost)))
		case w.steadfast(w.ApartAt, now):
			return change(nil, cluster.LeaseToStore, fmt.Sprintf("%s could not take over: most nodes do not answer it directly", list(w.Apart(now))))
		}
	}
	if all := w.Settings.NodeNames(); w.steadfast(w.LinkedAt, now) && !slices.Equal(r.Voters, all) {
		return change(all, cluster.LeaseToNodes, "the nodes reach each other directly")
	}
	return Outcome{}, false
}

// firstKept has the nodes keep the first lease of a cluster, if they all reach each other already.
func (w World) firstKept(o Outcome) Outcome {
	if o.Next != nil && w.LinkedAt != 0 {
		next := o.Next.WithVoters(w.Settings.NodeNames())
		o.Next = &next
	}
	return o
}

// DoubtAt is from when on the voters are missed, unless they prolong the lease that this node holds by their
// word; 0: it holds none. They are asked far more often, so that a majority does not answer then.
func (w World) DoubtAt() cluster.Instant {
	if len(w.Record.Voters) == 0 || w.Held == 0 {
		return 0
	}
	return w.Held.Add(-w.Settings.Lease * 5 / 8)
}

// ToStoreAt is when the lease goes to a store that answers while the voters are missed; 0: it is not so. After
// a blip the store may be back a moment before them, and be slow to take a swap. While one is under way
// the voters' word alone prolongs nothing, so they get that moment.
func (w World) ToStoreAt() cluster.Instant {
	if w.UnvotedAt == 0 {
		return 0
	}
	return w.UnvotedAt.Add(w.Settings.Lease / 8)
}

// Unlinked are the nodes that do not answer n directly, by what it says.
func (w World) Unlinked(n cluster.NodeName) []cluster.NodeName {
	return slices.DeleteFunc(w.Settings.NodeNames(), func(m cluster.NodeName) bool {
		return m == n || slices.Contains(w.fact(n).Links, m)
	})
}

// Linked reports that every node that lives reaches every other one directly, by what they say, and that they are
// enough to keep a lease. Of those that use a store of somebody else's all must live: see keeps.
func (w World) Linked(now cluster.Instant) bool {
	var living []cluster.NodeName
	for _, n := range w.Settings.Nodes {
		if w.fresh(n.Name, now, w.staleAfter()) {
			living = append(living, n.Name)
		}
	}
	if len(living) < w.Settings.Majority() || w.External && len(living) < len(w.Settings.Nodes) || len(w.disagreeing(now)) > 0 {
		return false
	}
	for _, n := range living {
		links := w.fact(n).Links
		for _, m := range living {
			if m != n && !slices.Contains(links, m) {
				return false
			}
		}
	}
	return true
}

// Apart are the data nodes that live and that too few of the voters answer for them to hold a lease.
func (w World) Apart(now cluster.Instant) (names []cluster.NodeName) {
	for _, n := range w.Settings.DataNodes() {
		if w.fresh(n, now, w.staleAfter()) && len(w.fact(n).Links)+1 < lease.Majority(w.Record.Voters) {
			names = append(names, n)
		}
	}
	return names
}

// over notes in a record that replaces the present one that the leases of n are over.
func (w World) over(next cluster.Record, n cluster.NodeName) cluster.Record {
	if len(next.Voters) > 0 {
		next.Released = &cluster.ReleasedLease{Node: n, Token: w.Lease.Rev}
	}
	return next
}

package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
)

// survivors is the cluster after the hypothetical loss of some hosts.
type survivors struct {
	// World is the input for the real decision code. Only the deciding nodes have fresh facts in it.
	World
	// online are the nodes whose agents would still run, and deciding those of them
	// that would still reach a quorum of the store.
	online, deciding []cluster.NodeName
	// noQuorum lists the quorums that would be lost.
	noQuorum []cluster.ReadinessReason
}

// longAgo is older than any lease and any limit on the age of a fact.
const longAgo = 100 * time.Hour

// afterLoss removes hosts from the world, with their agents, servers, store members and votes.
func (w World) afterLoss(now cluster.Instant, gone ...cluster.NodeName) survivors {
	past := now.Add(-longAgo)
	// The grace after an outage of the store delays failovers. It does not show that a node is alive.
	w.Requests, w.HeardAt = nil, past
	w = w.levelled(now)

	var s survivors
	for _, n := range w.Settings.NodeNames() {
		if !slices.Contains(gone, n) && w.fresh(n, now, w.staleAfter()) && w.heard(n, now) {
			s.online = append(s.online, n)
		}
	}
	var members []cluster.NodeName
	if len(gone) > 0 { // otherwise the store's answers show that it has a quorum
		members = w.storeMembers(now)
	}
	mostMembers, mostVotes := 0, 0
	for _, n := range s.online {
		reached := w.reachedMembers(n, members, s.online, gone)
		mostMembers = max(mostMembers, reached)
		if (len(members) == 0 || reached > len(members)/2) && !slices.Contains(w.WithoutStore, n) {
			s.deciding = append(s.deciding, n)
			mostVotes = max(mostVotes, w.reachedVoters(n, s.online))
		}
	}

	lacks := func(why cluster.Reason, format string, args ...any) {
		s.noQuorum = append(s.noQuorum, cluster.ReadinessReason{Reason: why, Detail: fmt.Sprintf(format, args...)})
	}
	switch voters := w.Record.Voters; {
	case len(members) > 0 && mostMembers <= len(members)/2:
		lacks(cluster.NoStoreQuorum, "the store would lose its quorum: %d of its %d members would remain, and %d are needed",
			mostMembers, len(members), len(members)/2+1)
	case len(s.deciding) == 0:
		lacks(cluster.NoStoreQuorum, "no node that reaches the store would remain")
	case len(voters) > 0 && mostVotes < lease.Majority(voters):
		lacks(cluster.NoLeaseQuorum, "a new primary would reach %d of the %d lease voters, and %d are needed",
			mostVotes, len(voters), lease.Majority(voters))
	}
	if i := slices.IndexFunc(s.online, func(n cluster.NodeName) bool { return w.fact(n).Store.Alarm != "" }); i >= 0 {
		lacks(cluster.StoreNearlyFull, "the store refuses writes: %s", w.fact(s.online[i]).Store.Alarm)
	}

	s.World = w.withFacts(func(n cluster.NodeName, seen *Seen[cluster.Fact]) {
		if slices.Contains(gone, n) { // the election still compares versions with the old primary's
			seen.Value = cluster.Fact{Node: n, Server: cluster.ServerFact{Version: seen.Value.Server.Version}}
		}
		if !slices.Contains(s.deciding, n) {
			seen.At = past
		}
	})
	return s
}

// storeMembers returns the store's voting members. Every node takes them from the same fact.
// Without one, every node is a member of an embedded store, and an external store is unknown.
func (w World) storeMembers(now cluster.Instant) []cluster.NodeName {
	for _, n := range w.Settings.NodeNames() {
		if members := w.fact(n).Store.Members; len(members) > 0 && w.fresh(n, now, w.staleAfter()) {
			return members
		}
	}
	if w.External {
		return nil
	}
	return w.Settings.NodeNames()
}

// reachedMembers counts the store members that n would reach. An embedded member stops with its agent.
func (w World) reachedMembers(n cluster.NodeName, members, online, gone []cluster.NodeName) (count int) {
	for _, m := range members {
		_, isNode := w.Settings.Node(m)
		stopped := slices.Contains(gone, m) || !w.External && isNode && !slices.Contains(online, m)
		if !stopped && !w.missesMember(n, m) && (w.External || !w.missesMember(m, n)) {
			count++
		}
	}
	return count
}

func (w World) missesMember(n, member cluster.NodeName) bool {
	return slices.Contains(w.fact(n).Store.Unreachable, member)
}

// reachedVoters counts the lease voters that would answer n.
func (w World) reachedVoters(n cluster.NodeName, online []cluster.NodeName) (count int) {
	unlinked := w.Unlinked(n)
	for _, m := range w.Record.Voters {
		if slices.Contains(online, m) && !slices.Contains(unlinked, m) {
			count++
		}
	}
	return count
}

// levelled gives all replicas that keep up with a live primary the same position. Their facts were
// read at different moments, so under load the newest one would win, and on each node another.
func (w World) levelled(now cluster.Instant) World {
	p, recent := w.Record.Primary, w.PrimaryHad.Recently
	if recent.IsZero() || !w.alive(p, now) {
		return w
	}
	current := slices.DeleteFunc(w.receivingFrom(p, now), func(n cluster.NodeName) bool {
		f := w.fact(n)
		return !f.Errant.IsZero() || !f.Server.Transactions().Contains(recent)
	})
	var newest gtid.Set
	for _, n := range current {
		newest = newest.Union(w.fact(n).Server.Transactions())
	}
	return w.withFacts(func(n cluster.NodeName, seen *Seen[cluster.Fact]) {
		if !slices.Contains(current, n) {
			return
		}
		srv := &seen.Value.Server
		srv.Replica.Received = newest
		if srv.Executed.Contains(recent) {
			srv.Executed = newest
		}
	})
}

// seenBy returns the world with the configuration that node n runs with.
func (w World) seenBy(n cluster.NodeName) World {
	f := w.fact(n)
	switch {
	case f.RulesHash == w.Rules:
	case slices.Contains(w.Akin, f.RulesHash):
		w.Akin = []string{w.Rules}
	default:
		w.Akin = nil
	}
	w.Self, w.Config, w.Rules = n, f.ConfigHash, f.RulesHash
	return w
}

// hold returns what would keep all survivors from ending the epoch of a lost primary once its
// lease has expired. Why is Nothing if one of them would end it.
func (s survivors) hold(now cluster.Instant) Outcome {
	w, p := s.World, s.Record.Primary
	w.Lease.SeenAt, w.Lease.HeardAt, w.Lease.Votes = now.Add(-longAgo), 0, lease.Votes{}
	f := confirmed(w, now)
	if f.why == cluster.NoReason {
		return stay(cluster.SwitchInProgress, fmt.Sprintf("%s has not taken the lease yet", p))
	}
	f.detail = fmt.Sprintf("%s is gone", p)

	var held Outcome
	for _, n := range s.deciding {
		if w.observes(n) {
			continue
		}
		if held = limits(w.seenBy(n), f, now); held.Why == cluster.NoReason {
			return held
		}
	}
	switch {
	case len(s.deciding) == 0:
		return limits(w, f, now)
	case held.Why == cluster.NoReason:
		return stay(cluster.ObserveOnly, "all remaining agents run with mode: observe")
	}
	return held
}

// elect returns the result of the election that follows the loss of the primary.
func (s survivors) elect(now cluster.Instant, force bool) *Outcome {
	next := *endTerm(s.World, failed{why: cluster.LeaseExpired, closed: true}).Next
	next.Force = force
	return s.electUnder(next, now)
}

// electUnder returns the result of the election under a record. A replica with a broken applier
// would be tried and would fail, so it counts as failed from the start.
func (s survivors) electUnder(r cluster.Record, now cluster.Instant) *Outcome {
	for _, n := range s.deciding {
		if s.fact(n).Server.Replica.Broken {
			r.Failed = append(slices.Clone(r.Failed), n)
		}
	}
	return s.foresee(r, now)
}

// undecidable returns why this node can decide nothing; Why is Nothing if it can.
func (w World) undecidable(now cluster.Instant) Outcome {
	if w.StoreSilent || w.WentBack != "" || w.Unreadable != "" || w.Record.SchemaVersion > cluster.MaxSchemaVersion {
		return Next(w, now)
	}
	return Outcome{}
}

// Package candidate answers which replica becomes primary, and why each other
// node was passed over.
//
// It never asks a server and never waits: who has not promised yet is passed
// over. The one rule: every node that is given the same facts makes the same
// choice, whatever order they come in. (docs/dev/design.md, An election.)
package candidate

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Replica is one data node as a choice sees it.
type Replica struct {
	Node   cluster.Node
	Server cluster.ServerFact
	// Promise is the node's promise for the election's epoch; nil if it has
	// not given one.
	Promise *cluster.Promise
	Errant  gtid.Set
	// Observes says that its agent only observes (mode: observe): it would
	// carry nothing out.
	Observes bool
	// Maintenance says who works on it, and why; empty if nobody does.
	Maintenance string
	Held        string // why it waits for a person; empty if it does not
	Unfit       string // what clients would lose with it, by its settings; empty if nothing
	Strain      string // of a check upon which a primary would be replaced; empty if there is none
	Network     string // what is wrong with the clients' network there; empty if nothing is
	Failed      bool   // failed as primary or candidate in the switch that is going on
	// Unheard says that its agent has not been heard of lately: what its fact
	// says of the server may be over, so it counts as down.
	Unheard bool
}

// Of returns the replica that a node's configuration and fact describe, in an
// election at that epoch. A promise for another epoch does not count.
func Of(node cluster.Node, fact cluster.Fact, election cluster.Epoch) Replica {
	r := Replica{Node: node, Server: fact.Server, Errant: fact.Errant, Held: fact.Held,
		Observes: fact.Mode == cluster.Observe, Unfit: fact.Server.UnfitAsPrimary()}
	if fact.Network.State == cluster.Down || fact.Network.State == cluster.Suspect {
		r.Network = fact.Network.Evidence
	}
	if fact.Promise != nil && fact.Promise.Epoch == election {
		r.Promise = fact.Promise
	}
	return r
}

// Election is everything that a choice rests on.
type Election struct {
	// Replicas are all data nodes that could be chosen or whose data counts:
	// after a failure the old primary too, in a planned switch all but it.
	Replicas []Replica
	// Quorums are those of the record. If they are satisfied by servers that
	// are up, then nothing acknowledged can be on the others alone, and those
	// cannot hold the election up. Without quorums every promise counts.
	Quorums    []cluster.AckQuorum
	Old        cluster.NodeName // the primary that is replaced
	OldSite    string           // its site
	OldVersion string           // what its server said; empty if that is not known
	Sites      []string         // in order of preference
	Wanted     cluster.NodeName
	// Planned says that the primary lives and will hand off: nobody has
	// promised, and the one chosen will be given everything.
	Planned bool
	// Force says that a person accepts to lose what cannot be had.
	Force bool
}

// Choice is the outcome of an election.
type Choice struct {
	// Winner is to become primary; empty if nobody can.
	Winner cluster.NodeName
	// Required is what the winner must hold before it serves; empty in a
	// planned switch, where the old primary's final position says it.
	Required gtid.Set
	// Source is a node that holds all of Required, if the winner does not.
	Source cluster.NodeName
	// Apart is what somebody wrote on the winner alone: whoever has gone past it would lack
	// it for ever.
	Apart gtid.Set
	// Decided is the comparison by which the winner came before the runner-up,
	// OnlyCandidate or AskedFor; without a winner, why there is none.
	Decided cluster.Reason
	// Passed are all the others, sorted by name.
	Passed []Passed
}

// Passed is a node that was not chosen.
type Passed struct {
	Node   cluster.NodeName
	Reason cluster.Reason
	Detail string // the evidence, for people
}

// Choose elects a primary. It reports false if nobody can be chosen; the
// choice then says why, and why not for each node.
//
// Nodes that must not serve are dropped (disqualify), and so are those that
// could not come to hold everything required, by themselves or from another.
// The rest is put in order by the comparisons of rank. Reluctance comes before
// all of them: a node that failed in this switch, that is too new for another to
// follow, or older than the primary before, is chosen only if nobody else can serve.
//
// What somebody wrote on a replica counts only if nobody can serve without that replica,
// and what a person accepts to lose is lost only if nobody can serve with it.
func Choose(e Election) (Choice, bool) {
	if e.Force {
		whole := e
		whole.Force = false
		if c, found := Choose(whole); found {
			return c, true
		}
	}

	c, strays, found := choose(e, "")
	for _, n := range strays {
		if found {
			break
		}
		if with, _, can := choose(e, n); can {
			return with, true
		}
	}
	return c, found
}

// choose elects a primary among nodes whose strays do not count, but those of one; it also
// returns whose they are.
func choose(e Election, counted cluster.NodeName) (c Choice, strays []cluster.NodeName, found bool) {
	f := newField(e, counted)
	c, found = f.choose()
	for _, r := range f.runners {
		switch {
		case r.stray.IsZero():
		case r.Node.Name == counted && c.Winner == counted:
			c.Apart = r.stray
		case r.Node.Name != counted:
			strays = append(strays, r.Node.Name)
		}
	}
	return c, strays, found
}

func (f *field) choose() (Choice, bool) {
	e := f.election
	if e.Wanted != "" {
		f.passUnwanted(e.Wanted)
	}
	if len(f.running()) == 0 {
		return f.nobody(cluster.NobodyToPromote)
	}
	f.passUnable()
	if len(f.running()) == 0 {
		return f.nobody(cluster.NoOneHoldsAll)
	}
	f.passReluctant()
	return f.winner(), true
}

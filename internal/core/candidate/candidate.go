// Package candidate chooses the replica that becomes primary, and explains why each other node was
// rejected.
//
// It never queries a server and never waits: a node that has not given its election promise yet is
// rejected. The choice is deterministic: given the same node facts, in any order, every node
// chooses the same replica. See docs/dev/design.md, "Election and promotion".
package candidate

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Replica describes one data node as input to an election.
type Replica struct {
	Node    cluster.Node
	Server  cluster.ServerFact
	Service cluster.ServiceFact
	// Promise is the node's election promise (its vote and GTID position) for this election's
	// epoch, or nil if the node has not given one.
	Promise *cluster.Promise
	Errant  gtid.Set
	// ObserveOnly is true if the node's agent runs with mode: observe, and so would not promote it.
	ObserveOnly bool
	// NeedsOperator is true if the node may be chosen only as Election.RequestedNode.
	NeedsOperator bool
	// Maintenance describes who put the node in maintenance and why. It is empty if the node is not
	// in maintenance.
	Maintenance    string
	HoldReason     string // why the node is on hold for the operator; empty if it is not
	UnfitReason    string // why the server's settings are unsuitable for a primary; may be empty
	CheckBreach    string // a failing resource check that triggers failover; may be empty
	NetworkProblem string // the problem with the node's client network; may be empty
	Failed         bool   // the node failed as primary or candidate in the current failover
	// AgentUnresponsive is true if the node's agent has not reported recently. Its published state
	// may be stale, so the server counts as down.
	AgentUnresponsive bool
}

// NewReplica builds a Replica from a node's configuration and published state, for the election of
// the given epoch. It ignores an election promise for another epoch.
func NewReplica(node cluster.Node, fact cluster.Fact, election cluster.Epoch) Replica {
	r := Replica{Node: node, Server: fact.Server, Service: fact.Service, Errant: fact.Errant, HoldReason: fact.HoldReason,
		ObserveOnly: fact.Mode == cluster.ModeObserve, UnfitReason: fact.Server.WhyUnfitAsPrimary()}
	if fact.Network.State == cluster.HealthDown || fact.Network.State == cluster.HealthSuspect {
		r.NetworkProblem = fact.Network.Evidence
	}
	if fact.Promise != nil && fact.Promise.Epoch == election {
		r.Promise = fact.Promise
	}
	return r
}

// Election holds all inputs for choosing a primary.
type Election struct {
	// Replicas are the data nodes that could be chosen or whose data must be considered. A failover
	// includes the old primary; a switchover does not.
	Replicas []Replica
	// Quorums are the ack quorums of the cluster record. If the running servers satisfy these
	// quorums, they have every acknowledged transaction, and the other servers cannot block the
	// election. If Quorums is empty, the winner needs the transactions of every node that has
	// voted.
	Quorums       []cluster.AckQuorum
	OldPrimary    cluster.NodeName // the primary that is being replaced
	OldSite       string           // the old primary's site
	OldVersion    string           // the old primary's server version; empty if unknown
	Sites         []string         // the configured sites, in order of preference
	RequestedNode cluster.NodeName
	// Planned is true for a switchover: the primary is alive, no node has given an election
	// promise, and the winner will receive all transactions from the primary.
	Planned bool
	// Force is true if the operator accepts the loss of transactions that cannot be retrieved.
	Force bool
	// Service is true if the nodes run a service, and so have no data to compare.
	// OldPrimaryFailsCheck is true if its active node fails a health check.
	Service, OldPrimaryFailsCheck bool
}

// Choice is the outcome of an election.
type Choice struct {
	// Winner is the node to promote. It is empty if no node is eligible.
	Winner cluster.NodeName
	// Required is the GTID set that the winner must have before it serves. It is empty in a
	// switchover, which uses the old primary's final position instead.
	Required gtid.Set
	// Source is a node that has all of Required. It is set only if the winner lacks part of
	// Required.
	Source cluster.NodeName
	// WinnerOnly holds transactions that were written directly on the winner while it was a
	// replica. Another replica would never receive them if its GTID position is already past their
	// sequence numbers.
	WinnerOnly gtid.Set
	// DecidedBy is the comparison that ranked the winner above the second-best node, or
	// OnlyCandidate or RequestedByOperator. Without a winner, it is the reason why no node was
	// chosen.
	DecidedBy cluster.Reason
	// Rejected lists all nodes except the winner, sorted by name.
	Rejected []Rejection
}

// Rejection explains why a node was not chosen.
type Rejection struct {
	Node   cluster.NodeName
	Reason cluster.Reason
	Detail string // the evidence for the rejection, shown to operators
}

// Choose elects a primary. If no node is eligible, it returns false, and the Choice gives the
// overall reason and a reason for each node.
//
// Choose first rejects the nodes that must not serve (see disqualify), and those that neither have
// all required transactions nor can fetch them from another node. It then orders the rest with
// rank. Some nodes are chosen only as a last resort, whatever their rank: a node that already
// failed in this failover, that is too new for another node to replicate from, or that is older
// than the old primary.
//
// Transactions written directly on a replica are required only if no node can serve without that
// replica. A forced election loses transactions only if no node can serve with them.
func Choose(e Election) (Choice, bool) {
	if e.Force {
		unforced := e
		unforced.Force = false
		if c, found := Choose(unforced); found {
			return c, true
		}
	}

	c, strays, found := chooseAllowingLocalWrites(e, "")
	for _, n := range strays {
		if found {
			break
		}
		if with, _, can := chooseAllowingLocalWrites(e, n); can {
			return with, true
		}
	}
	return c, found
}

// chooseAllowingLocalWrites elects a primary. It treats transactions written directly on a replica
// as errant, except on the replica given in the parameter counted. It also returns the other
// replicas that have such transactions.
func chooseAllowingLocalWrites(e Election, counted cluster.NodeName) (c Choice, strays []cluster.NodeName, found bool) {
	f := newCandidatePool(e, counted)
	c, found = f.chooseWinner()
	for _, r := range f.contenders {
		switch {
		case r.localWrites.IsZero():
		case r.Node.Name == counted && c.Winner == counted:
			c.WinnerOnly = r.localWrites
		case r.Node.Name != counted:
			strays = append(strays, r.Node.Name)
		}
	}
	return c, strays, found
}

func (f *candidatePool) chooseWinner() (Choice, bool) {
	e := f.election
	if e.RequestedNode != "" {
		f.rejectAllButRequestedNode(e.RequestedNode)
	}
	if len(f.eligibleNodes()) == 0 {
		return f.choiceWithoutWinner(cluster.NoEligibleCandidate)
	}
	f.rejectNodesMissingTransactions()
	if len(f.eligibleNodes()) == 0 {
		return f.choiceWithoutWinner(cluster.NoCompleteReplica)
	}
	f.rejectLastResortNodes()
	return f.pickWinner(), true
}

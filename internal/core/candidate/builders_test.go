package candidate

import (
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// The epoch of every election in these tests, and the epoch before it.
const (
	electionEpoch cluster.Epoch = 8
	previousEpoch cluster.Epoch = 7
)

// replicaOption modifies a test replica.
type replicaOption func(*Replica)

// newTestReplica returns a healthy replica that has promised, and has received and applied the
// given transactions. Server 1 is the old primary.
func newTestReplica(name cluster.NodeName, transactions string, options ...replicaOption) Replica {
	has := gtid.MustParse(transactions)
	r := Replica{
		Node: cluster.Node{Name: name, Role: cluster.DataRole},
		Server: cluster.ServerFact{
			State: cluster.ServerUp, Incarnation: "first", Version: "10.11.6-MariaDB-log",
			BinLog: true, LogUpdates: true, Executed: has, Marker: previousEpoch,
		},
		Promise: &cluster.Promise{Epoch: electionEpoch, Incarnation: "first", Executed: has, Received: has, Marker: previousEpoch},
	}
	for _, p := range options {
		p(&r)
	}
	return r
}

func withApplied(transactions string) replicaOption {
	return func(r *Replica) {
		r.Server.Executed = gtid.MustParse(transactions)
		r.Promise.Executed = r.Server.Executed
	}
}
func atSite(site string) replicaOption    { return func(r *Replica) { r.Node.Site = site } }
func withPreference(n int) replicaOption  { return func(r *Replica) { r.Node.Preference = n } }
func neverPromote(r *Replica)             { r.Node.NeverPromote = true }
func observeOnly(r *Replica)              { r.ObserveOnly, r.Promise = true, nil }
func withoutPromise(r *Replica)           { r.Promise = nil }
func failedBefore(r *Replica)             { r.Failed = true }
func networkDown(r *Replica)              { r.NetworkProblem = "eth1 has no carrier" }
func serverStopped(r *Replica)            { r.Server.State = cluster.ServerStopped }
func agentUnresponsive(r *Replica)        { r.AgentUnresponsive = true }
func noBinLog(r *Replica)                 { r.Server.BinLog = false }
func noLogUpdates(r *Replica)             { r.Server.LogUpdates = false }
func heldForOperator(r *Replica)          { r.HoldReason = "held for the operator" }
func withErrant(set string) replicaOption { return func(r *Replica) { r.Errant = gtid.MustParse(set) } }
func withVersion(v string) replicaOption  { return func(r *Replica) { r.Server.Version = v } }

// restartedWith makes the server restart after its promise, with the given applied transactions.
func restartedWith(transactions string) replicaOption {
	return func(r *Replica) {
		r.Server.Incarnation = "second"
		r.Server.Executed = gtid.MustParse(transactions)
	}
}

// withMarker sets the newest epoch marker in the node's applied data.
func withMarker(epoch cluster.Epoch) replicaOption {
	return func(r *Replica) { r.Server.Marker, r.Promise.Marker = epoch, epoch }
}

func electionAmong(replicas ...Replica) Election { return Election{Replicas: replicas} }

func (e Election) withRequested(n cluster.NodeName) Election { e.RequestedNode = n; return e }
func (e Election) withOldVersion(version string) Election {
	e.OldPrimary, e.OldVersion = "db1", version
	return e
}
func (e Election) withForce() Election { e.Force = true; return e }
func (e Election) withSites(old string, order ...string) Election {
	e.OldSite, e.Sites = old, order
	return e
}

// asSwitchover turns the election into a switchover, in which no node has promised.
func (e Election) asSwitchover() Election {
	e.Planned = true
	for i := range e.Replicas {
		r := &e.Replicas[i]
		r.Server.Replica.Received = r.Promise.Received
		r.Promise = nil
	}
	return e
}

// withAckQuorum adds a quorum in which k of the members acknowledged each commit of the old
// primary, db1.
func (e Election) withAckQuorum(k int, members ...cluster.NodeName) Election {
	e.Quorums = append(e.Quorums, cluster.AckQuorum{Epoch: previousEpoch, Primary: "db1", Members: members, K: k})
	return e
}

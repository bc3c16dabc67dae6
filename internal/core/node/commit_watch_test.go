package node

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// watchedPrimary returns a serving primary whose agent has restarted with the saved observation. poll
// processes one more status of its server, while the only replica is at the given position.
func watchedPrimary(saved cluster.CommitWatch) (n *Node, poll func(replicaPosition string)) {
	n = &Node{Identity: Identity{Self: "db1", Mode: cluster.ModeActive},
		Cache: NewClusterCache(), Conditions: Conditions{},
		trackers:         trackers{Commits: CommitWatcher{CommitWatch: saved}},
		Configuration:    Configuration{Settings: cluster.Settings{Durability: cluster.Lossless}},
		hostObservations: hostObservations{Host: reconcile.Host{Gate: reconcile.GateOpenLeased}},
		serverObservations: serverObservations{Server: cluster.ServerFact{State: cluster.ServerUp, ID: 1, Incarnation: "s", Executed: gtid.MustParse("0-1-110"),
			SemiSyncSource: cluster.SemiSyncFact{Enabled: true, Active: true}}}}
	n.ReceiveRecord(cluster.Record{Epoch: 5, Primary: "db1", Phase: cluster.PhaseSteady,
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1}}}, 1, 1)
	return n, func(replicaPosition string) {
		n.Server.ReadCount++
		n.UpdateServerStatus(n.Server, 1)
		in := n.ReconcileInput(TickInput{Now: 1, Lease: lease.Lease{Epoch: 5, ExpiresAt: 2}})
		in.Peers = map[cluster.NodeName]cluster.Fact{"db2": {Server: cluster.ServerFact{Executed: gtid.MustParse(replicaPosition)}}}
		n.updateCommitWatch(in)
	}
}

func TestCommitWatch_KeepsGapUntilAckSetHasCommits(t *testing.T) {
	for want, edit := range map[cluster.AckGap]func(*Node){
		"":                     func(*Node) {},
		cluster.GapReleased:    func(n *Node) { n.Server.SemiSyncSource.Released++ },
		cluster.GapSemiSyncOff: func(n *Node) { n.Server.SemiSyncSource.Active = false },
		cluster.GapUnobserved:  func(n *Node) { n.Commits = CommitWatcher{} },
	} {
		n, poll := watchedPrimary(cluster.CommitWatch{Epoch: 5, Incarnation: "s"})
		edit(n)
		poll("0-1-110") // this position may have been read before the commit
		n.Server.SemiSyncSource.Active, n.Server.Executed = true, gtid.MustParse("0-1-111")
		if poll("0-1-110"); n.Commits.Gap != want {
			t.Errorf("got the gap %q, want %q", n.Commits.Gap, want)
		}
		if poll("0-1-111"); n.Commits.Gap != "" || len(n.Conditions) > 0 {
			t.Errorf("the replica has caught up, but the gap %q and the conditions %v remain", n.Commits.Gap, n.Conditions)
		}
	}
}

func TestCommitWatch_IgnoresCommitsReleasedAfterFencing(t *testing.T) {
	n, _ := watchedPrimary(cluster.CommitWatch{Epoch: 5, Incarnation: "s"})
	n.CompleteCommitWatch(n.Server.Reading())
	n.Server.SemiSyncSource.Released++
	n.UpdateServerStatus(n.Server, 1)
	n.MarkServerGone(cluster.ServerExiting, true)
	if n.Commits.Gap != "" || n.Commits.End != cluster.WatchComplete {
		t.Errorf("got %+v, want a complete observation without a gap", n.Commits)
	}
}

func TestCommitWatch_RemembersAcksOfUnmanagedReplicaAfterRestart(t *testing.T) {
	n, poll := watchedPrimary(cluster.CommitWatch{Epoch: 5, Incarnation: "s", ForeignAcks: true})
	for _, isVerified := range []bool{false, true} {
		n.UnmanagedReplicas.Verified = isVerified
		if poll("0-1-110"); n.Commits.ForeignAcks == isVerified {
			t.Errorf("the ack set caught up: %t; got %+v", isVerified, n.Commits)
		}
	}
}

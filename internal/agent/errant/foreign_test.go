package errant

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

func TestPrimaryEpoch_RemembersAcksOfUnmanagedReplicaAfterRestart(t *testing.T) {
	primary := func() *node.Node {
		n := &node.Node{Self: "db1", Mode: cluster.ModeActive, Cache: node.NewClusterCache(), Settings: cluster.Settings{Durability: cluster.Lossless},
			Server: cluster.ServerFact{State: cluster.ServerUp, ID: 1, Incarnation: "s", Executed: gtid.MustParse("0-1-110")}}
		n.ReceiveRecord(cluster.Record{Epoch: 5, Primary: "db1"}, 1, 1)
		return n
	}
	kept := func(string) bool { return true }
	exposed := primary()
	exposed.UnmanagedReplicas.Acks.Uncompensated = true
	stored := PrimaryEpoch{}.withNodeState(exposed, kept)

	for verified, want := range map[bool]txreport.AckStatus{false: txreport.PossiblyAcknowledged, true: txreport.NotAcknowledged} {
		n := primary()
		n.UnmanagedReplicas.Verified = verified
		primaryEpoch := stored.withNodeState(n, kept)
		n.ReceiveRecord(cluster.Record{Epoch: 6, Primary: "db2"}, 2, 2)
		n.Server.ReadOnly = true
		of, why := nodeStateOf(n, primaryEpoch.withNodeState(n, kept)).ackClassifier()
		if got := of(gtid.MustParse("0-1-105")); got != want {
			t.Errorf("the ack set caught up: %t; acknowledged: %v (%s), want %v", verified, got, why, want)
		}
	}
}

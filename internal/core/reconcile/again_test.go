package reconcile

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestOneReplicaAfterTheOtherAcknowledgesAgain: commits wait while a replica connects anew,
// unless another one is still connected.
func TestOneReplicaAfterTheOtherAcknowledgesAgain(t *testing.T) {
	follows := cluster.ReplicaFact{Source: "db1", Started: true, Receiver: true, Applier: true, SemiSync: true,
		Received: position("0-1-100")}
	at := func(self cluster.NodeName, waited time.Duration, changes ...change) bool {
		in := replicaOf(append([]change{
			peer("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77 }),
			func(in *Input) {
				for _, n := range []cluster.NodeName{"db2", "db3"} {
					f := in.Own
					f.Node, f.Server.Replica = n, follows
					in.Peers[n] = f
				}
			},
		}, changes...)...)
		in.Self, in.StuckSince = self, in.Now.Add(-waited)
		return Next(in).Has(AckAgain)
	}

	if !at("db2", 0) || at("db3", 0) {
		t.Errorf("at first db2: %t, db3: %t", at("db2", 0), at("db3", 0))
	}
	if !at("db3", turn) {
		t.Error("db2 has not helped, and db3 does not try")
	}
	if !at("db3", 0, peer("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })) {
		t.Error("db2 is not connected, and db3 waits for it")
	}
	if !at("db3", 0, func(in *Input) { in.Record.Quorums[0].K = 2 }) {
		t.Error("commits need both, and db3 waits for db2")
	}
}

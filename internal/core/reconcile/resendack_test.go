package reconcile

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Commits wait while a replica reconnects, unless another replica is still connected.
func TestResendAck_ReplicasTakeTurns(t *testing.T) {
	follows := cluster.ReplicaFact{Source: "db1", Started: true, Receiver: true, Applier: true, SemiSync: true,
		Received: mustParseGTID("0-1-100")}
	at := func(self cluster.NodeName, waited time.Duration, changes ...inputOption) bool {
		in := replicaInput(append([]inputOption{
			editPeer("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77 }),
			func(in *Input) {
				for _, n := range []cluster.NodeName{"db2", "db3"} {
					f := in.LocalFact
					f.Node, f.Server.Replica = n, follows
					in.Peers[n] = f
				}
			},
		}, changes...)...)
		in.Self, in.CommitsStuckSince = self, in.Now.Add(-waited)
		return Next(in).HasStep(StepResendAck)
	}

	if !at("db2", 0) || at("db3", 0) {
		t.Errorf("want only db2 to resend first; got db2: %t, db3: %t", at("db2", 0), at("db3", 0))
	}
	if !at("db3", ackResendTurn) {
		t.Error("db3 does not resend after db2's turn")
	}
	if !at("db3", 0, editPeer("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })) {
		t.Error("db3 waits for db2, which is not connected")
	}
	if !at("db3", 0, func(in *Input) { in.Record.Quorums[0].K = 2 }) {
		t.Error("db3 waits for db2 although commits need both")
	}
}

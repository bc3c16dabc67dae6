package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
	"github.com/baton-db/baton/internal/core/lease"
)

// FuzzNext_CorruptRecordOrFact checks that planning succeeds for any stored record or fact, and
// that no step opens the host to writes without the lease.
func FuzzNext_CorruptRecordOrFact(f *testing.F) {
	seeds := func(v any, encode func() ([]byte, error), peer bool) {
		b, err := encode()
		if err != nil {
			f.Fatalf("%v: %v", v, err)
		}
		f.Add(peer, b)
		for _, odd := range clustertest.Corruptions(b) {
			f.Add(peer, odd)
		}
	}
	r := baseInput("db1").Record
	seeds(r, func() ([]byte, error) { return cluster.Encode(r) }, false)
	r.Phase, r.Epoch, r.Previous, r.Planned, r.Required, r.Source, r.Joining = cluster.PhasePromoting, 6, "db2", true,
		mustParseGTID("0-1-120"), "db3", "db3"
	seeds(r, func() ([]byte, error) { return cluster.Encode(r) }, false)
	p := cluster.Fact{Schema: 1, Node: "db1", Epoch: 5, RecordRev: 50, ServingEpoch: 5, Addresses: []string{"a", "b"},
		Server: cluster.ServerFact{State: cluster.ServerUp, Executed: mustParseGTID("0-1-100"),
			SemiSyncSource: cluster.SemiSyncFact{Stuck: true},
			Replica:        cluster.ReplicaFact{Received: mustParseGTID("0-1-100"), SemiSync: true}}}
	seeds(p, func() ([]byte, error) { return cluster.Encode(p) }, true)

	f.Fuzz(func(t *testing.T, peer bool, b []byte) {
		for _, in := range []Input{primaryInput(), primaryInput(afterFence), replicaInput(),
			primaryInput(inPhase(cluster.PhaseHandoff, 6, "db1", "")), replicaInput(inPhase(cluster.PhasePromoting, 6, "db2", "db1"))} {
			if peer {
				fact, err := cluster.DecodeFact(b)
				if err != nil {
					return
				}
				for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
					if n != in.Self {
						in.Peers[n] = fact
					}
				}
			} else if record, err := cluster.DecodeRecord(b); err == nil {
				in.Record, in.Rev = record, 51
			} else {
				return
			}

			in.Lease = lease.Lease{}
			plan := Next(in)
			for _, s := range plan.Steps {
				switch s.StepKind {
				case StepGateLease, StepSetWritable, StepBindAddresses, StepWriteEpochMarker:
					t.Fatalf("%s\nopened %s without the lease: %s", b, in.Self, s.Key())
				}
			}

			ServingEpoch(in)
		}
	})
}

package decide

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// newObservedWorld returns an unmanaged cluster in which every agent is in observe mode. db1 is
// writable, and db2 and db3 replicate from it asynchronously.
func newObservedWorld(changes ...worldOption) World {
	return newWorld(append([]worldOption{func(w *World) {
		w.Record, w.RecordRev, w.Lease, w.PhaseStartedAt = cluster.Record{}, 0, lease.Observation{}, 0
		for n := range w.Facts {
			editFact(n, func(f *cluster.Fact) {
				f.Mode, f.Epoch, f.RecordRev, f.ServingEpoch, f.MarkerAckedEpoch, f.EndpointsEpoch = cluster.ModeObserve, 0, 0, 0, 0, 0
				f.Server.SemiSyncSource, f.Server.Replica.SemiSync, f.Server.Marker = cluster.SemiSyncFact{}, false, 0
			})(w)
		}
	}}, changes...)...)
}

func withServerStopped(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped })
}

// The test checks what a node in observe mode predicts for each state of the cluster. Each
// prediction uses only the current state.
func TestExplain_PredictsDecisions(t *testing.T) {
	lost := func(w *World) { withStaleFact("db1")(w); receivesNothing("db2", "db3")(w) }
	hung := editFact("db1", func(f *cluster.Fact) { f.Server.State = cluster.ServerHung })
	active := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Mode = cluster.ModeActive })
	}
	type want struct {
		first   cluster.Reason // the reason of the bootstrap decision
		now     cluster.Reason // the reason of the current decision
		promote cluster.NodeName
		ifLost  cluster.NodeName
	}

	for name, tt := range map[string]struct {
		world World
		want  want
	}{
		"healthy cluster: no action, and the candidate is named": {
			newObservedWorld(), want{cluster.Bootstrapped, cluster.NoReason, "", "db2"}},
		"the replicas use an unconfigured host name for the primary": {
			newObservedWorld(func(w *World) {
				for i, n := range []cluster.NodeName{"db1", "db2", "db3"} {
					editFact(n, func(f *cluster.Fact) {
						f.Server.ID = uint32(i + 1)
						if n != "db1" {
							f.Server.Replica.Source, f.Server.Replica.Foreign, f.Server.Replica.SourceID = "", "db1.example.com:3306", 1
						}
					})(w)
				}
			}), want{cluster.Bootstrapped, cluster.NoReason, "", "db2"}},
		"facts within the heartbeat interval are fresh": {
			newObservedWorld(withFactAge("db1", 2500*time.Millisecond), withFactAge("db2", 2500*time.Millisecond),
				withFactAge("db3", 2500*time.Millisecond)),
			want{cluster.Bootstrapped, cluster.NoReason, "", "db2"}},
		"the primary's server is stopped": {newObservedWorld(withServerStopped("db1"), receivesNothing("db2", "db3")),
			want{cluster.AwaitingNodes, cluster.PrimaryResigned, "db2", ""}},
		"the primary's host is lost": {newObservedWorld(lost), want{cluster.AwaitingNodes, cluster.LeaseExpired, "db2", ""}},
		"the replica that received more would take over": {
			newObservedWorld(lost, editFact("db3", func(f *cluster.Fact) {
				f.Server.Executed, f.Server.Replica.Received = mustParseGTID("0-1-101"), mustParseGTID("0-1-101")
			})),
			want{cluster.AwaitingNodes, cluster.LeaseExpired, "db3", ""}},
		"the primary is hung and another node confirms it": {newObservedWorld(hung, withView("db2", cluster.HealthDown, "db1")),
			want{cluster.AwaitingNodes, cluster.PrimaryHung, "db2", ""}},
		"nodes cannot reach the primary, but its replicas receive": {
			newObservedWorld(withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1")),
			want{cluster.Bootstrapped, cluster.ObserversPartitioned, "", "db2"}},
		"two writable servers block the bootstrap": {
			newObservedWorld(editFact("db2", func(f *cluster.Fact) { f.Server.ReadOnly = false })),
			want{cluster.MultipleWritable, cluster.NoReason, "", "db2"}},
		"no primary can be inferred without replication": {
			newObservedWorld(editFact("db2", func(f *cluster.Fact) { f.Server.Replica = cluster.ReplicaFact{} }),
				editFact("db3", func(f *cluster.Fact) { f.Server.Replica = cluster.ReplicaFact{} })),
			want{cluster.NoCompleteReplica, cluster.NoCompleteReplica, "", ""}},
		"the root of a replication chain is the primary, and the bootstrap is refused": {
			newObservedWorld(editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Source = "db2" })),
			want{cluster.NoCompleteReplica, cluster.NoReason, "", "db2"}},
		"no replica is left that could take over": {
			newObservedWorld(withServerStopped("db1"), withServerStopped("db2"), withServerStopped("db3")),
			want{cluster.AwaitingNodes, cluster.PrimaryResigned, "", ""}},
		"the store is unavailable": {newObservedWorld(func(w *World) { w.StoreUnavailable = true }),
			want{"", cluster.StoreUnavailable, "", ""}},

		// With a record: db1 is the primary, and some nodes are in observe mode.
		"an observing node among active nodes is not promoted": {
			newWorld(withLeaseAge(time.Hour), withStaleFact("db1"), editFact("db2", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })),
			want{"", cluster.LeaseExpired, "", ""}},
		"with a record and no active node, all are assumed active": {
			newObservedWorld(func(w *World) { *w = newWorld(withLeaseAge(time.Hour), withStaleFact("db1")) },
				editFact("db2", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve }),
				editFact("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })),
			want{"", cluster.LeaseExpired, "db2", ""}},
		"without a record, one active node does not change the prediction": {newObservedWorld(active("db2")),
			want{cluster.Bootstrapped, cluster.NoReason, "", "db2"}},
	} {
		t.Run(name, func(t *testing.T) {
			e := Explain(tt.world, testNow)
			got := want{now: e.Current.Why, promote: promotedNode(e.Election), ifLost: promotedNode(e.IfPrimaryLost)}
			if e.Bootstrap != nil {
				got.first = e.Bootstrap.Why
			}
			if got != tt.want {
				t.Errorf("got %+v, want %+v; now %q, first %+v, then %+v", got, tt.want, e.Current.Detail, e.Bootstrap, e.Election)
			}
		})
	}
}

func promotedNode(o *Outcome) cluster.NodeName {
	if o == nil || o.Next == nil {
		return ""
	}
	return o.Next.Primary
}

// An active node with the same input must not use the record that Explain inferred.
func TestExplain_DoesNotModifyItsInput(t *testing.T) {
	w := newObservedWorld(withServerStopped("db1"))
	Explain(w, testNow)
	if out := Next(w, testNow); out.Next != nil {
		t.Errorf("got %+v", out.Next)
	}
	for n, seen := range w.Facts {
		if seen.Value.Mode != cluster.ModeObserve || seen.Value.Promise != nil || seen.Value.FencedEpoch != 0 {
			t.Errorf("the fact of %s was changed: %+v", n, seen.Value)
		}
	}
}

func TestDescribeDuplicateServerID_ReportsNodesWithSameID(t *testing.T) {
	same := editFact("db1", func(f *cluster.Fact) { f.Server.ID = 7 })
	w := newObservedWorld(same, editFact("db3", func(f *cluster.Fact) { f.Server.ID = 7 }),
		editFact("db2", func(f *cluster.Fact) { f.Server.ID = 8 }))
	if got := w.DescribeDuplicateServerID("db1"); !strings.Contains(got, "7") || !strings.Contains(got, "db3") {
		t.Errorf("got %q", got)
	}
	if got := w.DescribeDuplicateServerID("db2"); got != "" {
		t.Errorf("got %q", got)
	}
}

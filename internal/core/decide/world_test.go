package decide

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
)

// The test helpers build a healthy cluster of three data nodes, seen from db2 at testNow. db1 is
// the primary in epoch 5 and has 100 transactions. Options modify this state.

const testNow = cluster.Instant(100 * time.Second)

type worldOption func(*World)

func testSettings() cluster.Settings {
	return cluster.Settings{
		Cluster: "shop",
		Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
			{Name: "db3", Role: cluster.DataRole}},
		Lease: time.Second, RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond, Drift: 0.01,
		Margin:            20 * time.Millisecond,
		HeartbeatInterval: time.Second, HangTimeout: time.Second, DrainTimeout: 5 * time.Second, HandoffTimeout: 10 * time.Second,
		PromoteStallTimeout: 5 * time.Second,
		AckLeaveTimeout:     2 * time.Second, PromiseWait: time.Second,
		Durability: cluster.Lossless, Acks: 1, OnEmptyAckSet: cluster.EmptyAckSetContinue,
		CoolDown: time.Minute, MaxPerHour: 3,
	}
}

func mustParseGTID(text string) gtid.Set {
	s, err := gtid.Parse(text)
	if err != nil {
		panic(err)
	}
	return s
}

func newWorld(changes ...worldOption) World {
	w := World{
		Self: "db2", ConfigHash: "c1", Settings: testSettings(),
		Record: cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
			Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}},
		RecordRev: 50, PhaseStartedAt: testNow.Add(-time.Hour),
		Lease:    lease.Observation{Rev: 90, Holder: "db1", Epoch: 5, Agent: "a-db1", SeenAt: testNow.Add(-100 * time.Millisecond)},
		Facts:    map[cluster.NodeName]ObservedValue[cluster.Fact]{},
		Views:    map[cluster.NodeName]ObservedValue[cluster.View]{},
		WallTime: 1_000_000,
	}

	for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
		f := cluster.Fact{Schema: cluster.SchemaVersion, Node: n, Agent: "a-" + string(n), ConfigHash: "c1", Epoch: 5,
			RecordRev: 50, Mode: cluster.ModeActive,
			Server: cluster.ServerFact{State: cluster.ServerUp, Incarnation: "s-" + string(n), Flavor: "mariadb",
				Version: "10.11.19", ReadOnly: n != "db1",
				BinLog: true, LogUpdates: true, Executed: mustParseGTID("0-1-100"), Marker: 5}}
		if n == "db1" {
			f.ServingEpoch, f.MarkerAckedEpoch, f.EndpointsEpoch = 5, 5, 5
			f.Commits = cluster.CommitWatch{Epoch: 5, Incarnation: f.Server.Incarnation}
			f.Server.SemiSyncSource = cluster.SemiSyncFact{Enabled: true, Active: true, Clients: 2}
		} else {
			f.Server.Replica = cluster.ReplicaFact{Source: "db1", Receiver: true, Started: true, Applier: true, Receiving: true,
				SemiSync: true, Received: mustParseGTID("0-1-100")}
		}
		w.Facts[n] = ObservedValue[cluster.Fact]{Value: f, Rev: 80, At: testNow.Add(-200 * time.Millisecond)}
		w.Views[n] = ObservedValue[cluster.View]{Value: cluster.View{Observer: n, Nodes: map[cluster.NodeName]cluster.NodeView{}},
			At: testNow.Add(-200 * time.Millisecond)}
	}

	for _, c := range changes {
		c(&w)
	}
	return w
}

func seenFrom(self cluster.NodeName) worldOption { return func(w *World) { w.Self = self } }

// withNetworkState sets the state of the client network that a node reports.
func withNetworkState(n cluster.NodeName, state cluster.HealthState) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.Network = cluster.HealthResult{State: state, Evidence: "eth1 has no carrier"} })
}

func serverDown(f *cluster.Fact) { f.Server.State = cluster.ServerStopped }

func editFact(n cluster.NodeName, edit func(*cluster.Fact)) worldOption {
	return func(w *World) {
		s := w.Facts[n]
		edit(&s.Value)
		w.Facts[n] = s
	}
}

func withStaleFact(n cluster.NodeName) worldOption {
	return func(w *World) {
		s := w.Facts[n]
		s.At, s.ProgressAt = testNow.Add(-time.Minute), testNow.Add(-time.Minute)
		w.Facts[n] = s
	}
}

func editRecord(edit func(*cluster.Record)) worldOption { return func(w *World) { edit(&w.Record) } }

func withLeaseAge(ago time.Duration) worldOption {
	return func(w *World) { w.Lease.SeenAt = testNow.Add(-ago) }
}

func inPhase(p cluster.Phase, since time.Duration) worldOption {
	return func(w *World) { w.Record.Phase, w.PhaseStartedAt = p, testNow.Add(-since) }
}

func electingAfterDb1(w *World) {
	w.Record.Epoch, w.Record.Phase, w.Record.Previous, w.Record.Primary = 6, cluster.PhaseElecting, "db1", ""
	w.Record.Failed = []cluster.NodeName{"db1"}
	w.PhaseStartedAt = testNow.Add(-10 * time.Millisecond)
}

func withPromise(n cluster.NodeName, received string) worldOption {
	return editFact(n, func(f *cluster.Fact) {
		f.Server.Replica.Received = mustParseGTID(received)
		f.Promise = &cluster.Promise{Epoch: 6, Incarnation: f.Server.Incarnation, Executed: f.Server.Executed,
			Received: mustParseGTID(received), Marker: 5}
	})
}

func withView(n cluster.NodeName, state cluster.HealthState, of cluster.NodeName) worldOption {
	return func(w *World) {
		v := w.Views[n]
		v.Value.Nodes[of] = cluster.NodeView{Host: cluster.HealthResult{State: state}, Port: cluster.HealthResult{State: state},
			Server: cluster.HealthResult{State: state}}
		w.Views[n] = v
	}
}

func receivesNothing(names ...cluster.NodeName) worldOption {
	return func(w *World) {
		for _, n := range names {
			editFact(n, func(f *cluster.Fact) { f.Server.Replica.Receiving = false })(w)
		}
	}
}

func withRequest(q cluster.Request) worldOption {
	return func(w *World) {
		q.SchemaVersion, q.ID, q.By = cluster.SchemaVersion, "r1", "alice"
		w.Requests = append(w.Requests, ObservedValue[cluster.Request]{Value: q})
	}
}

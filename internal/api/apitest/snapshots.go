package apitest

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// mustParseGTIDs parses a GTID set and panics if it is invalid.
func mustParseGTIDs(text string) gtid.Set {
	s, err := gtid.Parse(text)
	if err != nil {
		panic(fmt.Sprintf("invalid GTID set %q in a test: %v", text, err))
	}
	return s
}

// HealthyCluster returns a snapshot of the cluster "shop": three data nodes and a witness, with db1
// as primary.
func HealthyCluster() api.Snapshot {
	s := api.Snapshot{
		Node: "db1", Build: "v0.1.0", Mode: cluster.ModeActive, Wall: WallTime(),
		Settings: cluster.Settings{
			Cluster: "shop", Lease: 750 * time.Millisecond, RenewInterval: 94 * time.Millisecond, HangTimeout: time.Second, Drift: 0.01,
			Margin: 20 * time.Millisecond, HeartbeatInterval: time.Second, AckLeaveTimeout: 1500 * time.Millisecond, HandoffTimeout: 4 * time.Second,
			Durability: cluster.Lossless, Acks: 1,
			Nodes: []cluster.Node{
				{Name: "db1", Role: cluster.DataRole, Site: "a"}, {Name: "db2", Role: cluster.DataRole, Site: "a"},
				{Name: "db3", Role: cluster.DataRole, Site: "b"}, {Name: "w1", Role: cluster.WitnessRole, Site: "b"},
			},
		},
		Record: cluster.Record{
			SchemaVersion: 1, Epoch: 7, Phase: cluster.PhaseSteady, Primary: "db1", Previous: "db2", By: "db3",
			Reason: cluster.PrimaryResigned, Detail: "mariadbd (pid 812) was killed by signal 9", Since: "2026-03-01T02:58:07Z",
			Quorums: []cluster.AckQuorum{{Epoch: 7, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}},
		},
		Rev: 101,
		Lease: api.ValueWithAge[cluster.Lease]{Value: cluster.Lease{SchemaVersion: 1, Epoch: 7, Holder: "db1", Seq: 55},
			Age: 90 * time.Millisecond},
		Facts: map[cluster.NodeName]api.ValueWithAge[cluster.Fact]{},
		Views: map[cluster.NodeName]api.ValueWithAge[cluster.View]{},
		Store: api.StoreStatus{Leader: "db1", Members: 4, Healthy: 4},
		Preview: &api.SwitchPreview{
			Switchover: api.SwitchPlan{
				Candidate: "db2", DecidedBy: cluster.RejectedFartherSite,
				Rejected: []api.RejectedCandidate{{Node: "db3", Reason: cluster.RejectedFartherSite, Detail: `site "b" is less preferred than "a"`, Eligible: true}},
				Waits:    []api.WaitCondition{{For: cluster.AwaitingDrain, Node: "db1", Detail: "open transactions, for at most 5s"}},
			},
		},
		Addresses: api.ConfiguredAddresses{
			Hosts: map[cluster.NodeName]netip.Addr{
				"db1": netip.MustParseAddr("10.77.0.11"), "db2": netip.MustParseAddr("10.77.0.12"),
				"db3": netip.MustParseAddr("10.77.0.13"), "w1": netip.MustParseAddr("10.77.0.20"),
			},
			Writers: []netip.Addr{netip.MustParseAddr("10.77.0.50"), netip.MustParseAddr("fd77::50")},
		},
		LastSwitch: &api.SwitchSummary{
			Epoch: 7, Kind: timeline.KindFailover, From: "db2", To: "db1", Reason: cluster.PrimaryResigned,
			At: "2026-03-01T02:58:07Z", Took: timeline.Millis(140 * time.Millisecond),
		},
	}

	primary := newNodeFact("db1", "up", "0-1-4711")
	primary.Commits.Epoch = 7
	primary.ServingEpoch, primary.Gate, primary.Addresses = 7, "clients", []string{"10.77.0.50", "fd77::50"}
	s.Facts["db1"] = nodeFactWithAge(primary, 40*time.Millisecond)
	s.Facts["db2"] = nodeFactWithAge(replicaNodeFact("db2", "0-1-4711"), 900*time.Millisecond)
	s.Facts["db3"] = nodeFactWithAge(replicaNodeFact("db3", "0-1-4702"), 350*time.Millisecond)
	s.Facts["w1"] = nodeFactWithAge(cluster.Fact{Schema: 1, Node: "w1", Agent: "a", Mode: cluster.ModeActive, ConfigHash: "c0ffee"},
		600*time.Millisecond)
	return WithDecisionInput(s)
}

// StoreUnreachable returns HealthyCluster as seen by a node that cannot reach the store.
func StoreUnreachable() api.Snapshot {
	s := HealthyCluster()
	s.Store = api.StoreStatus{Unreachable: true, Detail: "this node cannot reach a quorum of the store"}
	return WithDecisionInput(s)
}

// OneHostDown returns a cluster of three data nodes in which db3 is down and has left the ack set.
func OneHostDown() api.Snapshot {
	s := HealthyCluster()
	s.Settings.Nodes = s.Settings.Nodes[:3]
	delete(s.Facts, "w1")
	s.Facts["db3"] = nodeFactWithAge(s.Facts["db3"].Value, time.Minute)
	s.Record.Quorums = []cluster.AckQuorum{{Epoch: 7, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1}}
	s.Store = api.StoreStatus{Leader: "db1", Members: 3, Healthy: 2}
	s.Preview = &api.SwitchPreview{Switchover: api.SwitchPlan{Candidate: "db2", DecidedBy: cluster.OnlyCandidate}}
	return WithDecisionInput(s)
}

// LaggingCluster returns an asynchronous variant of HealthyCluster. Commits do not wait for
// replicas, db2 has a large apply backlog, and db3 is in observe mode.
func LaggingCluster() api.Snapshot {
	s := HealthyCluster()
	s.Settings.Durability, s.Settings.BackFill = cluster.Async, 5*time.Second
	s.Record.Quorums = []cluster.AckQuorum{{Epoch: 7, Primary: "db1"}}
	for n, executed := range map[cluster.NodeName]string{"db2": "0-1-4111", "db3": "0-1-4702"} {
		f := replicaNodeFact(n, executed)
		f.Server.Replica.Received = mustParseGTIDs("0-1-4702")
		if n == "db3" {
			f.Mode = cluster.ModeObserve
		} else {
			f.Server.Replica.Backlog.TransactionRate = 300
		}
		s.Facts[n] = nodeFactWithAge(f, 100*time.Millisecond)
	}
	return WithDecisionInput(s)
}

// WithDecisionInput returns the snapshot with the input of the failover logic (decide.World)
// derived from its other fields.
func WithDecisionInput(s api.Snapshot) api.Snapshot {
	s.WorldAt = cluster.Instant(time.Hour)
	w := decide.World{
		Self: s.Node, ConfigHash: "c0ffee", Settings: s.Settings, Record: s.Record, RecordRev: s.Rev, WallTime: WallTime().Unix(),
		StoreUnavailable: s.Store.Unreachable,
		Lease: lease.Observation{Rev: 1, Holder: s.Lease.Value.Holder, Epoch: s.Lease.Value.Epoch,
			SeenAt: s.WorldAt.Add(-s.Lease.Age)},
		Facts: map[cluster.NodeName]decide.ObservedValue[cluster.Fact]{}, Views: map[cluster.NodeName]decide.ObservedValue[cluster.View]{},
	}
	for n, f := range s.Facts {
		w.Facts[n] = decide.ObservedValue[cluster.Fact]{Value: f.Value, Rev: 1, At: s.WorldAt.Add(-f.Age)}
	}
	for n, v := range s.Views {
		w.Views[n] = decide.ObservedValue[cluster.View]{Value: v.Value, Rev: 1, At: s.WorldAt.Add(-v.Age)}
	}
	w.Lags = computeLags(s)
	s.World = &w
	return s
}

// BrokenCluster returns a snapshot during an election, with almost every kind of problem present.
func BrokenCluster() api.Snapshot {
	s := HealthyCluster()
	s.Rev++
	r := &s.Record
	r.Epoch, r.Phase, r.Primary, r.Previous, r.Since = 8, cluster.PhaseElecting, "", "db1", "2026-03-01T03:09:58Z"
	r.Reason, r.Detail = cluster.LeaseExpired, "db1 has not renewed its lease for 780ms"
	r.Paused = &cluster.Pause{By: "ann@db2", Why: "kernel upgrade\x1b[2J", At: "2026-03-01T03:00:00Z"}
	s.Lease.Age = 2 * time.Second
	s.Store = api.StoreStatus{Leader: "w1", Members: 4, Healthy: 3, Detail: "db1: connection refused"}
	s.Waiting = []api.WaitCondition{{For: cluster.AwaitingPromises, Node: "db3", Detail: "its server is stopped"}}
	s.Verdict = api.Verdict{Reason: cluster.AwaitingPromises,
		Detail: "the election needs votes from 2 of db2, db3, or from db1 itself"}
	s.Requests = []cluster.Request{{SchemaVersion: 1, ID: "switchover-x", Kind: cluster.RequestSwitchover, To: "db2",
		By: "ann@db2", Refused: "a failover or switchover is already in progress"}}
	s.Preview = &api.SwitchPreview{
		Switchover: api.SwitchPlan{Refused: "a failover or switchover is already in progress (electing at epoch 8): wait for it to end"},
	}
	s.Facts["db1"] = nodeFactWithAge(s.Facts["db1"].Value, 9*time.Second)

	db2 := replicaNodeFact("db2", "0-1-4711")
	db2.Server.Replica = cluster.ReplicaFact{Source: "db1", Error: "error 1236: could not find\nthe GTID position"}
	db2.Conditions = []cluster.Condition{{Reason: cluster.ReplicaBroken, Detail: "error 1236"},
		{Reason: cluster.NotRealtime}}
	db2.ConfigHash = "other"
	s.Facts["db2"] = nodeFactWithAge(db2, 200*time.Millisecond)

	db3 := newNodeFact("db3", cluster.ServerStopped, "")
	db3.HoldReason, db3.Errant = "it has transactions that the primary does not: 0-3-17", mustParseGTIDs("0-3-17")
	s.Facts["db3"] = nodeFactWithAge(db3, 100*time.Millisecond)
	s.Views["w1"] = api.ValueWithAge[cluster.View]{Value: cluster.View{Schema: 1, Observer: "w1",
		Nodes: map[cluster.NodeName]cluster.NodeView{
			"db1": {Server: cluster.HealthResult{State: cluster.HealthDown, Evidence: "i/o timeout"}},
		}}, Age: time.Second}
	delete(s.Facts, "w1")
	return WithDecisionInput(s)
}

// ObserveModePrimaryDown returns a cluster that Baton does not manage yet. All agents are in
// observe mode, and the server of db1 has just crashed.
func ObserveModePrimaryDown() api.Snapshot {
	s := HealthyCluster()
	s.Mode, s.Rev, s.Record, s.Lease, s.Preview, s.LastSwitch = cluster.ModeObserve, 0, cluster.Record{},
		api.ValueWithAge[cluster.Lease]{}, nil, nil
	s.Verdict = api.Verdict{Reason: cluster.AwaitingNodes, Detail: "these nodes have not reported, or their server does not respond: db1"}
	s.ObservePlan = &api.ObserveModePlan{
		Inferred: true, Primary: "db1", Replicas: []cluster.NodeName{"db2", "db3"},
		Bootstrap: &api.BootstrapPlan{Reason: cluster.AwaitingNodes, Detail: s.Verdict.Detail},
		Changes:   true, Reason: cluster.PrimaryResigned,
		Detail: "the server of db1 is stopped, and its agent would resign immediately",
		Failover: &api.SwitchPlan{Candidate: "db2", DecidedBy: cluster.RejectedFartherSite, Rejected: []api.RejectedCandidate{
			{Node: "db1", Reason: cluster.RejectedNoPromise, Detail: "it has not voted in the election"},
			{Node: "db3", Reason: cluster.RejectedFartherSite, Detail: `site "b" is less preferred than "a"`}}},
		DataLossRisk: "commits on db1 do not wait for an acknowledgement",
	}

	for n, f := range s.Facts {
		f.Value.Mode, f.Value.Gate, f.Value.ServingEpoch, f.Value.Addresses = cluster.ModeObserve, "missing", 0, nil
		switch n {
		case "db1":
			f.Value.Server.State = cluster.ServerStopped
		case "db2":
			f.Value.PlannedSteps = []string{"stop receiving, and report the final position to the other nodes", "read_only off"}
		case "db3":
			f.Value.MissingPrerequisites = []string{"server of db3: baton@localhost lacks RELOAD; GRANT RELOAD\x1b[2J"}
		}
		s.Facts[n] = f
	}

	return WithDecisionInput(s)
}

// ObserveModeHealthy returns a healthy cluster in which all agents are in observe mode.
func ObserveModeHealthy() api.Snapshot {
	s := ObserveModePrimaryDown()
	s.ObservePlan.Bootstrap = &api.BootstrapPlan{Primary: "db1", Reason: cluster.Bootstrapped,
		Detail: "db1 is writable and the others replicate from it"}
	s.ObservePlan.Changes, s.ObservePlan.Reason, s.ObservePlan.Detail = false, cluster.NoReason, ""
	s.ObservePlan.Failover, s.ObservePlan.IfLost = nil, s.ObservePlan.Failover
	f := s.Facts["db1"]
	f.Value.Server.State = cluster.ServerUp
	s.Facts["db1"] = f
	return WithDecisionInput(s)
}

// computeLags returns the replicas' lags, assuming that the primary commits ten transactions per
// second.
func computeLags(s api.Snapshot) map[cluster.NodeName]cluster.Lag {
	all := map[cluster.NodeName]cluster.Lag{}
	due := s.Facts[s.Record.Primary].Value.Server.Executed
	for _, n := range s.Settings.DataNodesExcept(s.Record.Primary) {
		if srv := s.Facts[n].Value.Server; !due.IsZero() && srv.State != "" {
			behind := due.CountMissingFrom(srv.Executed)
			all[n] = cluster.Lag{Known: true, PrimaryPosition: due, Transactions: behind, Time: time.Duration(behind) * time.Second / 10}
		}
	}
	return all
}

func nodeFactWithAge(f cluster.Fact, age time.Duration) api.ValueWithAge[cluster.Fact] {
	return api.ValueWithAge[cluster.Fact]{Value: f, Age: age}
}

func newNodeFact(n cluster.NodeName, state cluster.ServerState, executed string) cluster.Fact {
	f := cluster.Fact{Schema: 1, Node: n, Agent: "a", Seq: 12, Mode: cluster.ModeActive, ConfigHash: "c0ffee",
		Build: "v0.1.0", Epoch: 7, RecordRev: 101}
	f.Server = cluster.ServerFact{State: state, Flavor: "mariadb", Version: "10.11.6", BinLog: true, LogUpdates: true}
	if executed != "" {
		f.Server.Executed = mustParseGTIDs(executed)
	}
	return f
}

func replicaNodeFact(n cluster.NodeName, executed string) cluster.Fact {
	f := newNodeFact(n, cluster.ServerUp, executed)
	f.Server.ReadOnly, f.Gate = true, "read-only"
	f.Server.Replica = cluster.ReplicaFact{Source: "db1", Receiver: true, Applier: true, Receiving: true, SemiSync: true}
	return f
}

// ReplicasBroken returns HealthyCluster after a duplicate key has stopped the applier of both replicas.
func ReplicasBroken() api.Snapshot {
	const message = "error 1062: Duplicate entry '17' for key 'PRIMARY'"
	s := HealthyCluster()
	s.Record.Quorums = []cluster.AckQuorum{{Epoch: 7, Primary: "db1", K: 1}}
	for _, n := range s.Settings.DataNodesExcept("db1") {
		f := replicaNodeFact(n, "0-1-4000")
		f.Server.Replica.Applier, f.Server.Replica.SemiSync, f.Server.Replica.Broken, f.Server.Replica.Error = false, false, true, message
		f.Conditions = []cluster.Condition{{Reason: cluster.ReplicaBroken, Detail: message, Since: "2026-03-01T03:08:49Z"}}
		s.Facts[n] = nodeFactWithAge(f, 100*time.Millisecond)
	}
	primary := s.Facts["db1"]
	primary.Value.Conditions = []cluster.Condition{{Reason: cluster.AckSetEmpty, Since: "2026-03-01T03:08:51Z",
		Detail: "no replica acknowledges commits: if this host fails, its unreplicated transactions are lost"}}
	s.Facts["db1"] = primary
	return WithDecisionInput(s)
}

// PausedWithPrimaryDown returns a paused cluster of three data nodes, as seen by db2 eight seconds
// after the host of the primary db1 has lost power.
func PausedWithPrimaryDown() api.Snapshot {
	const downFor = 8 * time.Second
	s := HealthyCluster()
	s.Node, s.Settings.Nodes, s.Lease.Age = "db2", s.Settings.Nodes[:3], downFor
	delete(s.Facts, "w1")
	s.Facts["db1"] = nodeFactWithAge(s.Facts["db1"].Value, downFor)
	for _, n := range s.Settings.DataNodesExcept("db1") {
		f := replicaNodeFact(n, "0-1-4711")
		f.Server.Replica.Started, f.Server.Replica.Receiver, f.Server.Replica.Receiving = true, false, false
		f.Server.Replica.Error = "error 2003: error reconnecting to master"
		f.Conditions = []cluster.Condition{{Reason: cluster.ReplicaBroken, Detail: f.Server.Replica.Error},
			{Reason: cluster.StoreDegraded, Detail: "2 of 3 members of the store are healthy"}}
		s.Facts[n] = nodeFactWithAge(f, 100*time.Millisecond)
	}
	s.Record.Paused = &cluster.Pause{By: "ann@db2", Why: "kernel upgrade", At: "2026-03-01T03:00:00Z"}
	s.Verdict = api.Verdict{Reason: cluster.ClusterPaused, Detail: "by ann@db2; a failover is pending: db1 has not renewed its lease for 8s"}
	s.Store = api.StoreStatus{Leader: "db2", Members: 3, Healthy: 2}
	s.Preview = &api.SwitchPreview{Switchover: api.SwitchPlan{Refused: "the primary db1 does not respond"}}
	return WithDecisionInput(s)
}

// QuorumLost returns a cluster of three data nodes as seen by db2 after the other two hosts have
// lost power.
func QuorumLost() api.Snapshot {
	s := PausedWithPrimaryDown()
	s.Record.Paused = nil
	s.Facts["db3"] = nodeFactWithAge(s.Facts["db3"].Value, time.Minute)
	s.Store = api.StoreStatus{Unreachable: true, Members: 3, Healthy: 1}
	s.Verdict = api.Verdict{Reason: cluster.StoreUnavailable, Detail: "this node cannot reach a quorum of the store"}
	s.Preview = &api.SwitchPreview{Switchover: api.SwitchPlan{Refused: s.Verdict.Detail}}
	return WithDecisionInput(s)
}

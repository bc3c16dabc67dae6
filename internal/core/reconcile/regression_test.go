package reconcile

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// db2 crashed as primary and lost the end of its binary log. It replicates with semi-sync to
// recover those transactions. Before it finished, it was cut off and removed from the ack set. The
// primary lifts the cut only for a node that reports that it does not acknowledge.
func TestLostTransactions_RecoveryDoesNotDeadlockIfPrimaryBlocksReplica(t *testing.T) {
	left := func(in *Input) {
		in.Record.Quorums[0].Members = []cluster.NodeName{"db3"}
		in.Peers["db1"] = cluster.Fact{Node: "db1", Epoch: 5, ServingEpoch: 5,
			Server: cluster.ServerFact{Executed: mustParseGTID("0-1-100,0-2-90")}}
		in.LocalFact.Server.ID = 2
	}

	for name, tt := range map[string]struct {
		in   Input
		want []StepKind
	}{
		"it continues while it still receives": {replicaInput(left), nil},
		"once cut off, it stops so that it skips nothing": {
			replicaInput(left, editServer(func(s *cluster.ServerFact) { s.Replica.Receiver = false })), []StepKind{StepStopReplication}},
		"once stopped, it disables semi-sync": {
			replicaInput(left, editServer(func(s *cluster.ServerFact) { s.Replica.Receiver, s.Replica.Started = false, false })),
			[]StepKind{StepSemiSyncReplica}},
		"it then waits to enter the ack set": {replicaInput(left, editServer(func(s *cluster.ServerFact) {
			s.Replica.Receiver, s.Replica.Started, s.Replica.SemiSync = false, false, false
		})), nil},
		"in the ack set, it replicates with semi-sync": {replicaInput(left, editServer(func(s *cluster.ServerFact) {
			s.Replica.Receiver, s.Replica.Started, s.Replica.SemiSync = false, false, false
		}), func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db2", "db3"} }), []StepKind{StepReplicate}},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Next(tt.in)
			var got []StepKind
			for _, s := range plan.Steps {
				got = append(got, s.StepKind)
				if s.On != (s.StepKind == StepReplicate) {
					t.Errorf("%s", s)
				}
			}
			if len(got) != len(tt.want) || len(got) > 0 && got[0] != tt.want[0] {
				t.Errorf("got %v (%s), want %v", plan.Steps, plan.WaitReason, tt.want)
			}
		})
	}
}

// db2 was about to become writable when its agent was paused. The lease has expired, another node
// is primary, and the reading that shows read_only is stale. A gate that opened for readers,
// without a time limit, would admit writers.
func TestReplicaFirewall_StaysClosedWhileStepsForOlderClusterRecordRun(t *testing.T) {
	stoodStill := editOwnFact(func(f *cluster.Fact) { f.RecordRev = 49 })
	shut := editHost(func(h *Host) { h.Gate = GateClosed })
	for name, tt := range map[string]struct {
		in   Input
		want string
	}{
		"stays closed while a step of an earlier record is in flight": {replicaInput(shut, stoodStill), ""},
		"stays closed after the kernel has expired the lease": {
			replicaInput(editHost(func(h *Host) { h.Gate = GateClosed }), stoodStill, fencedAt(6)), ""},
		"opens for readers when no such step is in flight": {replicaInput(shut), "gate-read-only"},
		"stays open for readers if it is already open":     {replicaInput(stoodStill), ""},
		"closes if the server is down, despite steps in flight": {
			replicaInput(stoodStill, editServer(func(s *cluster.ServerFact) { s.State = cluster.ServerStopped })), "gate-close"},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			for _, s := range Next(tt.in).Steps {
				if s.Lane == LaneGate {
					got = s.String()
				}
			}
			if got != tt.want {
				t.Errorf("gate step %q, want %q", got, tt.want)
			}
		})
	}
}

// fencedAt marks the host as fenced in the given epoch.
func fencedAt(epoch cluster.Epoch) inputOption {
	return func(in *Input) { in.Lease, in.LocalFact.FencedEpoch = in.Lease.Revoke(epoch), epoch }
}

// db2 has lost its own transactions, which it can receive only while it acknowledges. The primary
// runs alone with `alone: continue`, and has cut db2 off.
func TestLostTransactions_ReplicaIsUnblockedIfAckSetIsEmpty(t *testing.T) {
	alone := func(in *Input) {
		withCutReplicas("db2")(in)
		in.Record.Quorums[0].Members, in.LocalFact.Server.SemiSyncSource.Enabled = nil, false
		in.Peers["db2"] = cluster.Fact{Node: "db2", Epoch: 5, RecordRev: 50,
			Server: cluster.ServerFact{State: cluster.ServerUp, Replica: cluster.ReplicaFact{Source: "db1", SemiSync: true}}}
	}

	for name, tt := range map[string]struct {
		in   Input
		want string
	}{
		"the cut is lifted while commits do not wait": {primaryInput(alone), "uncut-replica db2"},
		"the cut stays once commits wait for the joining db3": {primaryInput(alone, func(in *Input) {
			in.Record.Joining = "db3"
			in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 5,
				Server: cluster.ServerFact{State: cluster.ServerUp,
					Replica: cluster.ReplicaFact{Source: "db1", Receiver: true, SemiSync: true}}}
		}), "semi-source on"},
		"commits do not wait before db3 connects with semi-sync": {
			primaryInput(alone, func(in *Input) { in.Record.Joining = "db3" }), ""},
		"db2 is cut off again before commits wait for db3": {
			primaryInput(alone, func(in *Input) {
				in.Record.Joining, in.LocalFact.CutReplicas = "db3", nil
				in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 5}
			}), "cut-replica db2"},
	} {
		t.Run(name, func(t *testing.T) {
			var steps []string
			for _, s := range Next(tt.in).Steps {
				steps = append(steps, s.String())
			}
			if got := strings.Join(steps, ", "); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// db2 is a former primary that lost 0-2-98 and 0-2-99. The new primary has received but not applied
// them. A position does not show which server wrote them.
func TestLostTransactions_ReplicaWaitsUntilOriginOfPrimarysBacklogIsKnown(t *testing.T) {
	behind := func(in *Input) {
		in.LocalFact.Server.ID, in.LocalFact.Server.Executed = 2, mustParseGTID("0-1-100,0-2-97")
		in.LocalFact.Server.Replica = cluster.ReplicaFact{}
		in.Record.Quorums[0].Members = []cluster.NodeName{"db3"}
		p := in.Peers["db1"]
		p.Server.Executed = mustParseGTID("0-1-97,0-2-97")
		received, err := p.Server.Executed.ExtendToReceivedPosition("0-1-100")
		if err != nil {
			t.Fatal(err)
		}
		p.Server.Replica.Received = received
		in.Peers["db1"] = p
	}

	applied := func(at string) inputOption {
		return func(in *Input) {
			p := in.Peers["db1"]
			p.Server.Executed, p.Server.Replica = mustParseGTID(at), cluster.ReplicaFact{}
			in.Peers["db1"] = p
		}
	}

	counted := func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db2", "db3"} }
	for name, tt := range map[string]struct {
		in   Input
		want string
	}{
		"it waits while the primary has a backlog":                   {replicaInput(behind), ""},
		"it replicates if it acknowledges, because it skips nothing": {replicaInput(behind, counted), "follow db1 on"},
		"it replicates if it lost no transactions":                   {replicaInput(behind, applied("0-1-100,0-2-97")), "follow db1"},
		"it waits for the ack set if it lost transactions":           {replicaInput(behind, applied("0-1-100,0-2-99")), ""},
	} {
		t.Run(name, func(t *testing.T) {
			var steps []string
			plan := Next(tt.in)
			for _, s := range plan.Steps {
				steps = append(steps, s.String())
			}
			if got := strings.Join(steps, ", "); got != tt.want {
				t.Errorf("got %q, want %q (%s)", got, tt.want, plan.WaitReason)
			}
		})
	}
}

// db1 died during a handoff and lost transactions that its replicas had acknowledged. The handoff
// was rolled back meanwhile. No election took place, so Required does not show what db1 must have.
func TestSwitchoverRollback_FencesPrimaryWhoseServerRestarted(t *testing.T) {
	back := func(reason cluster.Reason, start string) Input {
		return primaryInput(inPhase(cluster.PhasePromoting, 6, "db1", "db1"), func(in *Input) {
			in.Lease, in.Record.Reason = lease.Lease{}, reason
			in.Record.Quorums = append(in.Record.Quorums,
				cluster.AckQuorum{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1, PrimaryIncarnation: start})
			in.LocalFact.Server.ReadOnly, in.Host.Gate = true, GateClosed
		})
	}

	for name, tt := range map[string]struct {
		in     Input
		fenced bool
	}{
		"a restarted server is fenced after a timeout":                               {back(cluster.HandoffTimedOut, "s0"), true},
		"a restarted server is fenced after the candidate was lost":                  {back(cluster.HandoffAborted, "s0"), true},
		"a server that has not restarted continues":                                  {back(cluster.HandoffTimedOut, "s1"), false},
		"an elected server is fenced, because it may have served before its restart": {back(cluster.LeaseExpired, "s0"), true},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Next(tt.in)
			if plan.HasStep(StepFence) != tt.fenced || (plan.Lease == 0) != tt.fenced {
				t.Errorf("steps %v, lease of epoch %d", plan.Steps, plan.Lease)
			}
		})
	}
}

package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// duringHandoff sets up a switchover from db1 to db2 in epoch 6, while db3 still replicates from
// db1. All three nodes have all transactions.
func duringHandoff(in Input, changes ...inputOption) Input {
	inPhase(cluster.PhaseHandoff, 6, "db1", "")(&in)
	in.Settings.HandoffTimeout = 10 * time.Second
	in.Record.Candidate, in.Host.CompletedSteps[StepRotateBinlog] = "db2", 6
	in.Record.Quorums = []cluster.AckQuorum{{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}
	in.Peers["db1"] = cluster.Fact{Node: "db1", Epoch: 6, ServingEpoch: 6,
		Server: cluster.ServerFact{State: cluster.ServerUp, Executed: mustParseGTID("0-1-100")}}
	for _, n := range []cluster.NodeName{"db2", "db3"} {
		in.Peers[n] = cluster.Fact{Node: n, Server: cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true,
			Executed: mustParseGTID("0-1-100"), Replica: replicatingFrom("db1")}}
	}
	delete(in.Peers, in.Self)
	if in.Self == "db1" {
		in.Lease = lease.Lease{Epoch: 6, ExpiresAt: testNow.Add(500 * time.Millisecond)}
	}
	return applyOptions(in, changes)
}

func replicatingFrom(n cluster.NodeName) cluster.ReplicaFact {
	return cluster.ReplicaFact{Source: n, Started: true, Receiver: true, Applier: true, SemiSync: true,
		Received: mustParseGTID("0-1-100")}
}

// lostOwnTransactions makes n a former primary with server_id 3 that has lost its own transactions,
// which the current primary has.
func lostOwnTransactions(n cluster.NodeName) inputOption {
	return func(in *Input) {
		if in.Self == "db1" {
			in.LocalFact.Server.Executed = mustParseGTID("0-1-100,0-3-90")
		}
		for _, name := range []cluster.NodeName{"db1", n} {
			f, known := in.Peers[name]
			if !known {
				continue
			}
			if name == "db1" {
				f.Server.Executed = mustParseGTID("0-1-100,0-3-90")
			} else {
				f.Server.ID = 3
			}
			in.Peers[name] = f
		}
	}
}

// withSites sets the sites of db1, db2 and db3, and requires acknowledgements from another site.
func withSites(at ...string) inputOption {
	return func(in *Input) {
		in.Settings.AcrossSites = true
		in.Settings.Nodes = slices.Clone(in.Settings.Nodes)
		for i, site := range at {
			in.Settings.Nodes[i].Site = site
		}
	}
}

func withAckSet(members ...cluster.NodeName) inputOption {
	return func(in *Input) { in.Record.Quorums[0].Members = members }
}

func editPeer(n cluster.NodeName, edit func(*cluster.Fact)) inputOption {
	return func(in *Input) { f := in.Peers[n]; edit(&f); in.Peers[n] = f }
}

// The test checks the steps of each node in a switchover before the primary role moves.
func TestSwitchover_PlansStepsOfEachNode(t *testing.T) {
	third := func(changes ...inputOption) Input {
		in := replicaInput()
		in.Self, in.LocalFact.Node = "db3", "db3"
		return duringHandoff(in, changes...)
	}

	moved := editPeer("db3", func(f *cluster.Fact) { f.Server.Replica = replicatingFrom("db2") })
	drained := editPeer("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 6, At: mustParseGTID("0-1-110")} })
	stopped := editServer(func(s *cluster.ServerFact) { s.Replica.Started, s.Replica.Receiver = false, false })
	inherited := editHost(func(h *Host) { h.InheritedGate = true })
	running := func(kind StepKind) inputOption {
		return func(in *Input) { in.RunningSteps = []Step{{StepKind: kind, Epoch: 6}} }
	}
	for name, tt := range map[string]struct {
		in    Input
		steps string
		waits string
	}{
		// A new agent on the primary.
		"it extends the open gate first":     {duringHandoff(primaryInput(), moved, inherited), "gate", ""},
		"the drain waits for that step":      {duringHandoff(primaryInput(), moved, running(StepGateLease)), "gate", ""},
		"it opens no gate beside the drain":  {duringHandoff(primaryInput(), moved, inherited, running(StepDrain)), "drain", ""},
		"it opens no gate after a read_only": {duringHandoff(primaryInput(), inherited, editServer(func(s *cluster.ServerFact) { s.ReadOnly = true })), "drain", ""},
		"it resumes no paused clients":       {duringHandoff(primaryInput(), moved, editHost(func(h *Host) { h.Gate = GateClientsPaused })), "drain", ""},

		// The primary.
		"writes continue until the other replica is repointed":   {duringHandoff(primaryInput()), "", "waiting for db3 to replicate from db2"},
		"the primary drains once the other replica is repointed": {duringHandoff(primaryInput(), moved), "drain", ""},
		"the primary drains after the wait for the replica times out": {
			duringHandoff(primaryInput(), func(in *Input) { in.PhaseStartedAt = testNow.Add(-time.Second) }), "drain", ""},
		"a drain in progress continues": {
			duringHandoff(primaryInput(), editServer(func(s *cluster.ServerFact) { s.ReadOnly = true })), "drain", ""},
		"writes continue until the candidate has the handoff position": {
			duringHandoff(primaryInput(), moved, func(in *Input) { in.HandoffPosition = mustParseGTID("0-1-105") }), "",
			"db2 has to apply 0-1-101..105 first"},
		"no wait for a replica in observe mode": {
			duringHandoff(primaryInput(), editPeer("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })), "drain", ""},
		"no wait for a replica whose server is down": {
			duringHandoff(primaryInput(), editPeer("db3", func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped })), "drain",
			""},
		"no wait for a held replica": {
			duringHandoff(primaryInput(), editPeer("db3", func(f *cluster.Fact) { f.HoldReason = "errant" })), "drain", ""},
		"no wait for the other replica if the candidate does not acknowledge": {
			duringHandoff(primaryInput(), editPeer("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })), "drain", ""},
		"no wait for a replica that lost its own transactions": {
			duringHandoff(primaryInput(), lostOwnTransactions("db3")), "drain", ""},
		"no wait for a replica without a fact": {
			duringHandoff(primaryInput(), func(in *Input) { delete(in.Peers, "db3") }), "drain", ""},
		"the primary waits for a repointed replica to connect": {
			duringHandoff(primaryInput(), moved, editPeer("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })), "",
			"waiting for db3 to replicate from db2"},

		// The other replica.
		"the replica stops receiving from the old primary": {third(), "stop-replication", ""},
		"the replica applies its relay log before it is repointed": {
			third(stopped, editServer(func(s *cluster.ServerFact) { s.Replica.Received = mustParseGTID("0-1-103") })), "apply 0-1-103",
			""},
		"the replica waits while it is ahead of the candidate": {
			third(stopped, editServer(func(s *cluster.ServerFact) { s.Executed = mustParseGTID("0-1-104") })), "",
			"db2 has not applied 0-1-101..104 yet"},
		"the replica is repointed once the candidate has caught up": {third(stopped), "follow db2 on", ""},
		"the replica is already repointed": {
			third(editServer(func(s *cluster.ServerFact) { s.Replica = replicatingFrom("db2") })), "", ""},
		"the replica stays if commits need two acknowledgements": {
			third(func(in *Input) { in.Record.Quorums[0].K = 2 }), "", ""},
		"the replica stays if the candidate is not in the ack set": {
			third(func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db3"} }), "", ""},
		"the replica stays if the candidate does not acknowledge yet": {
			third(editPeer("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })), "", ""},
		"the replica stays if the candidate is not connected": {
			third(editPeer("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })), "", ""},
		"the replica is repointed if the ack set is empty": {
			third(func(in *Input) { in.Record.Quorums[0].Members = nil }), "stop-replication", ""},
		"a replica with another source is left unchanged": {
			third(editServer(func(s *cluster.ServerFact) { s.Replica.Source = "db9" })), "", ""},

		"the replica stays while it recovers its own transactions": {third(func(in *Input) {
			lostOwnTransactions("db3")(in)
			in.LocalFact.Server.ID = 3
		}), "", ""},
		"the replica is repointed once it has its own transactions": {third(func(in *Input) {
			lostOwnTransactions("db3")(in)
			in.LocalFact.Server.ID, in.LocalFact.Server.Executed = 3, mustParseGTID("0-1-100,0-3-90")
		}), "stop-replication", ""},

		// Commits need an acknowledgement from another site.
		"the remote ack set member stays if the candidate is local": {
			third(withSites("a", "a", "b"), withAckSet("db3")), "", ""},
		"the primary does not wait for that remote member": {duringHandoff(primaryInput(), withSites("a", "a", "b"), withAckSet("db3")), "drain", ""},
		"a replica at the old site acknowledges to a remote candidate": {
			third(withSites("a", "b", "a"), withAckSet("db2"), stopped), "follow db2 on", ""},
		"a replica at the candidate's site does not acknowledge": {
			third(withSites("a", "b", "b"), withAckSet("db2", "db3"), stopped), "follow db2", ""},

		// The candidate.
		"the candidate rotates its binary log early": {
			duringHandoff(replicaInput(), editHost(func(h *Host) { h.CompletedSteps[StepRotateBinlog] = 5 })), "probe-addresses begin-log", ""},
		"the candidate keeps replicating until the position is final": {duringHandoff(replicaInput()), "probe-addresses", ""},
		"the candidate resends a lost acknowledgement": {
			duringHandoff(replicaInput(), editPeer("db1", func(f *cluster.Fact) {
				f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77
			})), "probe-addresses ack-again", ""},
		"the candidate applies the final position": {duringHandoff(replicaInput(), drained),
			"probe-addresses apply 0-1-110", ""},
		"the candidate has the final position": {
			duringHandoff(replicaInput(), drained, editServer(func(s *cluster.ServerFact) { s.Executed = mustParseGTID("0-1-110") })),
			"probe-addresses", ""},
		"the final position of another handoff is ignored": {
			duringHandoff(replicaInput(), editPeer("db1", func(f *cluster.Fact) {
				f.FinalPosition = &cluster.Position{Epoch: 4, At: mustParseGTID("0-1-90")}
			})), "probe-addresses", ""},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Next(tt.in)
			var steps []string
			for _, s := range plan.Steps {
				steps = append(steps, s.String())
			}
			if got := strings.Join(steps, " "); got != tt.steps {
				t.Errorf("steps %q, want %q (%s)", got, tt.steps, plan.WaitReason)
			}
			if tt.waits != "" && plan.WaitReason != tt.waits {
				t.Errorf("waits for %q, want %q", plan.WaitReason, tt.waits)
			}
		})
	}
}

// A new reading that reports the same stall must not restart the step. Otherwise no acknowledgement
// would ever reach the source.
func TestResendAck_RunningStepIsNotRestarted(t *testing.T) {
	under := Step{Lane: LaneServer, StepKind: StepResendAck, Epoch: 76}
	stuck := editPeer("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77 })
	for name, in := range map[string]Input{
		"a replica":                  replicaInput(stuck, withRunningStep(under)),
		"the candidate of a handoff": duringHandoff(replicaInput(), stuck, withRunningStep(under)),
	} {
		if plan := Next(in); !slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.Key() == under.Key() }) {
			t.Errorf("%s: got steps %v", name, plan.Steps)
		}
	}
}

// The candidate of a switchover is known to have all transactions. The candidate of a failover is
// not.
func TestPromote_CandidateOfSwitchoverTakesLeaseDuringPreparation(t *testing.T) {
	promoting := func(planned bool, changes ...inputOption) Input {
		return replicaInput(append([]inputOption{inPhase(cluster.PhasePromoting, 7, "db2", "db1"), func(in *Input) {
			in.Record.Planned, in.Record.Required = planned, mustParseGTID("0-1-100")
			in.Host.CompletedSteps[StepProbeAddresses] = 7
			withCutReplicas("db1", "db3")(in)
		}}, changes...)...)
	}

	if plan := Next(promoting(true)); plan.Lease != 7 {
		t.Errorf("planned: lease of epoch %d wanted while it prepares, want 7", plan.Lease)
	}
	if plan := Next(promoting(false)); plan.Lease != 0 {
		t.Errorf("failover: lease of epoch %d wanted while it prepares, want none", plan.Lease)
	}
}

// Blocking the path to the source must not restart the promotion step, because clients wait for it.
func TestPromote_IsNotRestartedWhenReplicationSourceIsBlocked(t *testing.T) {
	promoting := func(changes ...inputOption) Step {
		plan := Next(replicaInput(append([]inputOption{inPhase(cluster.PhasePromoting, 7, "db2", "db1"), func(in *Input) {
			in.Record.Required = mustParseGTID("0-1-100")
			in.Host.CompletedSteps[StepProbeAddresses] = 7
		}}, changes...)...))
		i := slices.IndexFunc(plan.Steps, func(s Step) bool { return s.StepKind == StepPromote })
		if i < 0 {
			t.Fatalf("no promotion is planned: %v, %s", plan.Steps, plan.WaitReason)
		}
		return plan.Steps[i]
	}

	before := promoting()
	after := promoting(func(in *Input) { in.Host.Blocked = []cluster.NodeName{"db1"} })
	if before.Node != "db1" || after.Node != "" || before.Key() != after.Key() {
		t.Errorf("%s becomes %s", before.Key(), after.Key())
	}
}

package reconcile

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// plannedCuts returns the nodes that a plan cuts off.
func plannedCuts(p Plan) []cluster.NodeName {
	for _, s := range p.Steps {
		if s.StepKind == StepBlockReplication {
			return s.Nodes
		}
	}
	return nil
}

// db1 is elected again in epoch 6 on its own promise. db3's agent is dead, and its server never
// stopped receiving from db1. The server would count db3's acknowledgements, but the record would
// not.
func TestPromote_BlocksReplicasOutsideAckSet(t *testing.T) {
	again := func(changes ...inputOption) Input {
		return primaryInput(append([]inputOption{inPhase(cluster.PhasePromoting, 6, "db1", "db1"), func(in *Input) {
			in.Lease = lease.Lease{Epoch: 6, ExpiresAt: testNow.Add(500_000_000)}
			in.Record.Quorums = append(in.Record.Quorums,
				cluster.AckQuorum{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1})
			in.LocalFact.Server.ReadOnly = true
			in.Host.CompletedSteps[StepProbeAddresses] = 6
			in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 5,
				Server: cluster.ServerFact{State: cluster.ServerUp, Replica: cluster.ReplicaFact{Source: "db1", SemiSync: true}}}
		}}, changes...)...)
	}

	plan := Next(again())
	if got := plannedCuts(plan); len(got) != 1 || got[0] != "db3" || plan.HasStep(StepSetWritable) {
		t.Errorf("want db3 cut before anything is writable, got %v", plan.Steps)
	}
	plan = Next(again(withCutReplicas("db3")))
	if !plan.HasStep(StepSetWritable) {
		t.Errorf("db3 is cut, so writes may begin; got %v", plan.Steps)
	}
	plan = Next(again(withCutReplicas("db3"), editOwnFact(func(f *cluster.Fact) { f.CutReplicas = nil })))
	if got := plannedCuts(plan); len(got) != 1 || plan.HasStep(StepSetWritable) {
		t.Errorf("db3's cut is being lifted, so it must be cut again before writes are enabled; got %v", plan.Steps)
	}
	plan = Next(again(func(in *Input) {
		f := in.Peers["db3"]
		f.Epoch, f.Server.Replica.SemiSync = 6, false
		in.Peers["db3"] = f
	}))

	if !plan.HasStep(StepSetWritable) {
		t.Errorf("db3 reports in this epoch that it does not acknowledge, so writes may start; got %v", plan.Steps)
	}
	plan = Next(again(editHost(func(h *Host) { h.NoFirewall = true })))
	if !plan.HasStep(StepSetWritable) || plan.HasStep(StepBlockReplication) {
		t.Errorf("a host without a firewall must not wait for a cut; got %v", plan.Steps)
	}
	plan = Next(again(func(in *Input) {
		in.Record.Quorums[1].Members, in.LocalFact.Server.SemiSyncSource.Enabled = nil, false
	}))
	if !plan.HasStep(StepSetWritable) {
		t.Errorf("commits wait for no acknowledgement, so no cut is needed; got %v", plan.Steps)
	}
}

// A replica that acknowledges although the record does not list it is cut off, whatever the cause.
func TestPrimary_BlocksSemiSyncReplicaOutsideAckSet(t *testing.T) {
	plan := Next(primaryInput(func(in *Input) {
		in.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
		in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerUp, Replica: cluster.ReplicaFact{SemiSync: true}}}
	}))
	if got := plannedCuts(plan); len(got) != 1 || got[0] != "db3" {
		t.Errorf("want db3 cut, got %v", plan.Steps)
	}
}

// A restarted agent finds the cut in the kernel, but not the position that was acknowledged before
// it.
func TestReplicationBlock_IsAppliedAgainIfGTIDPositionAfterBlockIsUnknown(t *testing.T) {
	cut := func(in *Input) {
		in.AckTimedOut = []cluster.NodeName{"db3"}
		in.Host.BlockedReplicas = []cluster.NodeName{"db3"}
	}
	if got := plannedCuts(Next(primaryInput(cut))); len(got) != 1 || got[0] != "db3" {
		t.Errorf("want db3 cut again, got %v", got)
	}
	done := editOwnFact(func(f *cluster.Fact) {
		f.CutReplicas, f.CutPosition = []cluster.NodeName{"db3"}, mustParseGTID("0-1-100")
	})
	if got := plannedCuts(Next(primaryInput(cut, done))); got != nil {
		t.Errorf("want no cut once the position is known, got %v", got)
	}
}

// A joining replica is not a member, so commits need not wait for it. It is dropped only once it is
// cut off.
func TestJoiningReplica_IsCutOffOnTimeoutEvenIfCommitsWaitOnEmptyAckSet(t *testing.T) {
	plan := Next(primaryInput(func(in *Input) {
		in.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait
		in.Record.Quorums[0].Members, in.Record.Joining = nil, "db2"
		in.AckTimedOut = []cluster.NodeName{"db2"}
		in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 5}
	}))
	if got := plannedCuts(plan); len(got) != 1 || got[0] != "db2" {
		t.Errorf("want db2 cut, got %v", plan.Steps)
	}
}

// A marker written while commits do not wait proves nothing, but would cause the earlier quorums to
// be dropped.
func TestEpochMarker_IsWrittenOnlyAfterSemiSyncIsEnabled(t *testing.T) {
	plan := Next(primaryInput(editOwnFact(func(f *cluster.Fact) { f.MarkerAckedEpoch, f.Server.SemiSyncSource.Enabled = 0, false })))
	if plan.HasStep(StepWriteEpochMarker) || !plan.HasStep(StepSemiSyncSource) {
		t.Errorf("want commits to wait first, got %v", plan.Steps)
	}
}

// The host and its agent restarted before another node took over, for example during a pause or a
// long lease. The server may have lost transactions that its replicas acknowledged.
func TestPrimary_FencedAfterServerRestart(t *testing.T) {
	back := func(start string) Input {
		return primaryInput(func(in *Input) {
			in.Lease, in.Record.Quorums[0].PrimaryIncarnation = lease.Lease{}, start
			in.LocalFact.Server.ReadOnly, in.Host.Gate = true, GateClosed
		})
	}
	if plan := Next(back("s0")); plan.Lease != 0 || !plan.HasStep(StepFence) {
		t.Errorf("want it fenced, got %v and the lease of epoch %d", plan.Steps, plan.Lease)
	}
	if plan := Next(back("s1")); plan.Lease != 5 || plan.HasStep(StepFence) {
		t.Errorf("the epoch must continue without a restart, got %v", plan.Steps)
	}
}

// With `alone: wait`, db3 stopped acknowledging and was cut off. db2 then died before it had
// received the transactions that db3 acknowledged. Commits wait for either of them. db3 is back,
// and only the gate blocks it.
func TestReplicationBlock_RemovedIfAckSetChangeIsCancelled(t *testing.T) {
	has := func(at string) inputOption {
		return func(in *Input) {
			in.Peers["db2"] = cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerStopped, Executed: mustParseGTID(at)}}
		}
	}

	cut := func(silent ...cluster.NodeName) inputOption {
		return func(in *Input) {
			in.Settings.OnEmptyAckSet, in.AckTimedOut = cluster.EmptyAckSetWait, silent
			in.Host.BlockedReplicas, in.LocalFact.CutReplicas, in.LocalFact.CutPosition = []cluster.NodeName{"db3"}, []cluster.NodeName{"db3"}, mustParseGTID("0-1-100")
		}
	}

	for name, tt := range map[string]struct {
		in    Input
		steps string
	}{
		"the removal is abandoned if no member is left and db2 is behind": {
			primaryInput(cut("db2", "db3"), has("0-1-99")), "uncut-replica db3"},
		"the cut is still lifted after it was withdrawn from the fact": {
			primaryInput(cut("db2", "db3"), has("0-1-99"), editOwnFact(func(f *cluster.Fact) { f.CutReplicas = nil })), "uncut-replica db3"},
		"db3 leaves the record first if db2 has the cut position": {
			primaryInput(cut("db2", "db3"), has("0-1-100")), ""},
		"db3 stays cut off while db2 acknowledges and catches up": {
			primaryInput(cut("db3"), has("0-1-99")), ""},
		"with alone: continue, db2 is cut off too": {
			primaryInput(cut("db2", "db3"), has("0-1-99"), func(in *Input) {
				in.Settings.OnEmptyAckSet = cluster.EmptyAckSetContinue
			}), "cut-replica db2"},
	} {
		t.Run(name, func(t *testing.T) {
			var steps []string
			for _, s := range Next(tt.in).Steps {
				steps = append(steps, s.String())
			}
			if got := strings.Join(steps, ", "); got != tt.steps {
				t.Errorf("got %q, want %q", got, tt.steps)
			}
		})
	}
}

package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// A primary that may have lost transactions that replicas received skips sequence numbers before it
// accepts writes. It never continues an epoch from an earlier incarnation.
func TestPromote_NeverReusesGTIDSequenceNumbers(t *testing.T) {
	again := func(changes ...inputOption) Plan {
		return Next(primaryInput(append([]inputOption{inPhase(cluster.PhasePromoting, 6, "db1", "db1"), func(in *Input) {
			in.Lease = lease.Lease{Epoch: 6, ExpiresAt: testNow.Add(500_000_000)}
			in.Record.Quorums = []cluster.AckQuorum{
				{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1, PrimaryIncarnation: in.LocalFact.Server.Incarnation},
				{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1, PrimaryIncarnation: in.LocalFact.Server.Incarnation},
			}
			in.LocalFact.Server.ReadOnly = true
			in.Host.CompletedSteps[StepProbeAddresses] = 6
		}}, changes...)...))
	}

	for name, tt := range map[string]struct {
		change inputOption
		skips  bool
	}{
		"the server has not restarted": {func(*Input) {}, false},
		"the server has restarted since its earlier epoch": {
			func(in *Input) { in.Record.Quorums[0].PrimaryIncarnation = "before" }, true},
		"another node's server has restarted": {
			func(in *Input) {
				in.Record.Quorums[0].Primary, in.Record.Quorums[0].PrimaryIncarnation = "db2", "before"
			}, false},
		"the election was forced":        {func(in *Input) { in.Record.ForcedEpoch = 6 }, true},
		"an earlier election was forced": {func(in *Input) { in.Record.ForcedEpoch = 5 }, false},
		"the ack set is empty": {
			func(in *Input) { in.Record.Quorums[1].Members, in.LocalFact.Server.SemiSyncSource.Enabled = nil, false }, true},
		"asynchronous mode": {
			func(in *Input) {
				in.Settings.Durability, in.LocalFact.Server.SemiSyncSource.Enabled = cluster.Async, false
			}, true},
	} {
		t.Run(name, func(t *testing.T) {
			plan := again(tt.change)
			for _, s := range plan.Steps {
				if s.StepKind == StepSetWritable {
					if s.On != tt.skips {
						t.Errorf("skips: %t", s.On)
					}
					return
				}
			}
			t.Errorf("the server is not made writable: %v, %s", plan.Steps, plan.WaitReason)
		})
	}

	for name, members := range map[string][]cluster.NodeName{"with an ack set": {"db2"}, "with an empty ack set": nil} {
		t.Run("the server restarts during its epoch, "+name, func(t *testing.T) {
			plan := Next(primaryInput(func(in *Input) {
				in.Record.Quorums[len(in.Record.Quorums)-1].Members = members
				in.Record.Quorums[len(in.Record.Quorums)-1].PrimaryIncarnation = "before"
			}))
			if !plan.HasStep(StepFence) || plan.HasStep(StepSetWritable) || plan.Lease != 0 {
				t.Errorf("the epoch continues: %v, lease %d", plan.Steps, plan.Lease)
			}
		})
	}
}

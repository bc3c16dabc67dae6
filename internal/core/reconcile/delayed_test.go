package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A delayed replica need not apply its relay log first if the new primary can send those
// transactions again.
func TestDelayedReplica_ChangesSourceWithoutApplyingRelayLogFirst(t *testing.T) {
	behind := editServer(func(s *cluster.ServerFact) {
		s.Executed = mustParseGTID("0-1-50")
		s.Replica = cluster.ReplicaFact{Source: "db3", Started: true, Receiver: true, Applier: true, Delay: 3600,
			Received: mustParseGTID("0-1-100")}
	})

	not := func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db3"} }
	for name, tt := range map[string]struct {
		in   Input
		want StepKind
	}{
		"the new primary has the whole relay log": {replicaInput(behind, not), StepReplicate},
		"the new primary lacks part of the relay log": {replicaInput(behind, not,
			editServer(func(s *cluster.ServerFact) { s.Replica.Received = mustParseGTID("0-1-101") })), ""},
		"without a delay it first stops receiving": {replicaInput(behind, not,
			editServer(func(s *cluster.ServerFact) { s.Replica.Delay = 0 })), StepStopReplication},
		"without a delay it then applies its relay log": {replicaInput(behind, not,
			editServer(func(s *cluster.ServerFact) { s.Replica.Delay, s.Replica.Started = 0, false })), StepApply},
		"a replica that is ahead of the primary's known position stops receiving": {replicaInput(not,
			editServer(func(s *cluster.ServerFact) {
				s.Executed = mustParseGTID("0-1-101")
				s.Replica = cluster.ReplicaFact{Source: "db3", Started: true, Receiver: true, Applier: true, Received: s.Executed}
			})), StepStopReplication},
	} {
		plan := Next(tt.in)
		if len(plan.Steps) == 0 && tt.want == "" && plan.WaitReason != "" {
			continue
		}
		if len(plan.Steps) != 1 || plan.Steps[0].StepKind != tt.want {
			t.Errorf("%s: %v, want %q", name, plan.Steps, tt.want)
		}
	}
}

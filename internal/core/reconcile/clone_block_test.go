package reconcile

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestReplicationBlock_IsLiftedForCloneToStoppedServer(t *testing.T) {
	for _, tt := range []struct {
		state cluster.ServerState
		donor cluster.NodeName
		want  bool
	}{
		{cluster.ServerStopped, "db1", true},
		{cluster.ServerStopped, "db2", false},
		{cluster.ServerExiting, "db1", false},
		{cluster.ServerHung, "db1", false},
		{cluster.ServerUp, "db1", false},
	} {
		recloning := func(in *Input) {
			in.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
			in.Record.Rejoin = &cluster.Rejoin{Node: "db3", Method: cluster.RejoinReclone, Donor: tt.donor}
			in.Peers["db3"] = cluster.Fact{Epoch: 5, RecordRev: 50, Server: cluster.ServerFact{State: tt.state, Replica: cluster.ReplicaFact{SemiSync: true}}}
		}
		var plan Plan
		planReplicationBlockChanges(primaryInput(recloning, withCutReplicas("db3")), &plan)
		isLifted := slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.StepKind == StepUnblockReplication })
		staysLifted := !slices.Contains(unexpectedAckReplicas(primaryInput(recloning)), "db3")
		if isLifted != tt.want || staysLifted != tt.want {
			t.Errorf("%+v: the block is lifted: %t, and stays lifted: %t", tt, isLifted, staysLifted)
		}
	}
}

// An agent that cannot query its server reports an old or empty semi-sync state. The server may still
// acknowledge commits that no election would look for.
func TestReplicationBlock_DoesNotTrustUnobservedServer(t *testing.T) {
	for name, tt := range map[string]struct {
		server              cluster.ServerFact
		isBlocked, isLifted bool
	}{
		"readable":      {cluster.ServerFact{State: cluster.ServerUp}, false, true},
		"stopped":       {cluster.ServerFact{State: cluster.ServerStopped}, false, false},
		"restarting":    {cluster.ServerFact{State: cluster.ServerStarting, Incarnation: "s1"}, false, false},
		"never queried": {cluster.ServerFact{}, true, false},
		"never read":    {cluster.ServerFact{State: cluster.ServerStarting}, true, false},
		"login refused": {cluster.ServerFact{State: cluster.ServerUp, LoginError: "denied"}, true, false},
		"busy":          {cluster.ServerFact{State: cluster.ServerUp, BusyReason: "applying"}, true, false},
		"hung":          {cluster.ServerFact{State: cluster.ServerHung}, true, false},
	} {
		promoting := func(in *Input) {
			in.Record.Phase, in.Record.Quorums[0].Members = cluster.PhasePromoting, []cluster.NodeName{"db2"}
			in.Peers["db3"] = cluster.Fact{Epoch: 5, RecordRev: 50, Server: tt.server}
		}
		isBlocked := Next(primaryInput(promoting)).HasStep(StepBlockReplication)
		isLifted := Next(primaryInput(promoting, withCutReplicas("db3"))).HasStep(StepUnblockReplication)
		if isBlocked != tt.isBlocked || isLifted != tt.isLifted {
			t.Errorf("%s: db3 is blocked: %t, and an existing block is lifted: %t", name, isBlocked, isLifted)
		}
	}
}

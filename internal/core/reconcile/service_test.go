package reconcile

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
)

func asService(in *Input) {
	in.Settings.Service, in.Settings.Durability = true, cluster.Async
	in.LocalFact.Server = cluster.ServerFact{State: cluster.ServerUp, ReadOnly: !in.Host.AnswersOnVIPs()}
}

func TestServiceCluster_PlansStepsOfEachNode(t *testing.T) {
	stopped := editServer(func(s *cluster.ServerFact) { s.State = cluster.ServerStopped })
	gate := func(mode GateMode) inputOption { return editHost(func(h *Host) { h.Gate = mode }) }
	handoff := func(in *Input) { inPhase(cluster.PhaseHandoff, 6, "db1", "")(in); in.Record.Candidate = "db2" }
	for name, c := range map[string]struct {
		in   Input
		want []StepKind
	}{
		"active node":  {primaryInput(asService), nil},
		"standby node": {replicaInput(gate(GateMissing), asService), []StepKind{StepGateClose}},
		"standby node with a stopped service": {replicaInput(gate(GateClosed), asService, stopped,
			editHost(func(h *Host) { h.CanStartServer = true })), nil},
		"former active node probes the VIPs before a lease expires": {replicaInput(gate(GateClosed), asService, inPhase(cluster.PhaseSteady, 5, "db1", "db2"),
			func(in *Input) { in.Record.Planned, in.VoteGrantedUntil = true, testNow+1 }), []StepKind{StepProbeAddresses}},
		"promotion": {replicaInput(gate(GateClosed), asService, inPhase(cluster.PhasePromoting, 6, "db2", "db1")),
			[]StepKind{StepProbeAddresses, StepGateLease, StepBindAddresses, StepVerifyEndpoints}},
		"adoption interrupts no client": {primaryInput(gate(GateMissing), asService, inPhase(cluster.PhasePromoting, 6, "db1", "")),
			[]StepKind{StepGateLease, StepVerifyEndpoints}},
		"stopped service":                                {primaryInput(asService, stopped), []StepKind{StepFence}},
		"stopped service during a pause":                 {primaryInput(asService, stopped, func(in *Input) { in.Record.Paused = &cluster.Pause{} }), nil},
		"candidate of a switchover":                      {replicaInput(gate(GateClosed), asService, handoff), []StepKind{StepProbeAddresses, StepElectionPromise}},
		"switchover serves until the candidate is ready": {primaryInput(asService, handoff), nil},
		"switchover with a ready candidate": {primaryInput(asService, handoff,
			func(in *Input) { in.Peers["db2"] = cluster.Fact{Promise: &cluster.Promise{Epoch: 6}} }), []StepKind{StepDrain}},
	} {
		steps, _ := DryRun(c.in)
		var got []StepKind
		for _, s := range steps {
			got = append(got, s.StepKind)
			if text := s.DescriptionForCluster(c.in.Settings); len(clustertest.DatabaseWords(text)) > 0 {
				t.Errorf("%s: the step %s is described as %q", name, s, text)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the steps %v, want %v", name, got, c.want)
		}
	}
}

func TestServiceCluster_ExplainsWhyNodeIsNotHealthyStandby(t *testing.T) {
	standby := func(s cluster.ServiceFact, state cluster.ServerState) Input {
		return replicaInput(editHost(func(h *Host) { h.Gate = GateClosed }), asService,
			editOwnFact(func(f *cluster.Fact) { f.Mode, f.Service, f.Server.State = cluster.ModeActive, s, state }))
	}
	failing := cluster.ServiceFact{Checks: []cluster.CheckResult{{Name: "database", State: cluster.CheckFailing, Detail: "no primary"}}}
	for want, in := range map[string]Input{
		"":                            standby(cluster.ServiceFact{}, cluster.ServerUp),
		"this node is active":         primaryInput(asService),
		"nothing listens on port 443": standby(cluster.ServiceFact{Ports: []cluster.PortState{{Port: 80, Listening: true}, {Port: 443}}}, cluster.ServerStopped),
		"the service does not pass its checks: database: no primary": standby(failing, cluster.ServerUp),
	} {
		if got := WhyNotHealthyReplica(in); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

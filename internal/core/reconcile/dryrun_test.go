package reconcile

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// The test checks the full sequence of steps for each described state of a host.
func TestDryRun_ListsStepsInOrder(t *testing.T) {
	unmanaged := func(in *Input) {
		in.Lease, in.Host.Gate, in.Host.BoundCount, in.Host.CompletedSteps = lease.Lease{}, GateMissing, 0, nil
		in.Record.Epoch, in.Record.Phase = 1, cluster.PhasePromoting
		in.Record.Quorums = []cluster.AckQuorum{{Epoch: 1, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}
		in.LocalFact.Epoch, in.LocalFact.MarkerAckedEpoch, in.LocalFact.EndpointsEpoch, in.LocalFact.Server.SemiSyncSource, in.LocalFact.Server.Replica.SemiSync = 1, 0,
			0, cluster.SemiSyncFact{}, false
		in.Peers = map[cluster.NodeName]cluster.Fact{}
		for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
			in.Peers[n] = cluster.Fact{Node: n, Epoch: 1, Mode: cluster.ModeActive,
				Server: cluster.ServerFact{State: cluster.ServerUp, Executed: mustParseGTID("0-1-100")}}
		}
	}

	electing := func(in *Input) {
		in.Record.Epoch, in.Record.Phase, in.Record.Previous, in.Record.Primary = 6, cluster.PhaseElecting, "db1", ""
	}
	chosen := func(in *Input) {
		electing(in)
		in.Record.Phase, in.Record.Primary, in.Record.Required = cluster.PhasePromoting, "db2", mustParseGTID("0-1-105")
		in.Record.Quorums = []cluster.AckQuorum{{Epoch: 6, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1}}
		in.LocalFact.Server.Replica.Received = mustParseGTID("0-1-105")
		in.Peers["db3"] = cluster.Fact{Node: "db3", Epoch: 6, Server: cluster.ServerFact{State: cluster.ServerUp}}
	}

	noAddress := editHost(func(h *Host) { h.AddressCount = 0 })
	for name, tt := range map[string]struct {
		in    Input
		steps string
	}{
		"a healthy primary has nothing to do": {primaryInput(), ""},
		"a healthy replica has nothing to do": {replicaInput(), ""},
		"a running primary is adopted": {primaryInput(unmanaged),
			"probe-addresses, promote on, gate, address, verify, marker, events"},
		"a running primary without VIPs is adopted": {primaryInput(unmanaged, noAddress),
			"promote on, gate, verify, marker, events"},
		"a running replica is adopted":        {replicaInput(unmanaged), "gate-read-only, semi-replica on"},
		"a replica takes part in an election": {replicaInput(electing), "probe-addresses, promise"},
		"the winner applies its relay log and is promoted": {replicaInput(chosen),
			"cut-replica db1, probe-addresses, apply 0-1-105, promote db1 on, gate, writable, address, verify, detach, " +
				"unblock, marker, events"},
		"a primary whose server has died is fenced": {
			primaryInput(editServer(func(s *cluster.ServerFact) { s.State = cluster.ServerStopped })), "fence"},
	} {
		t.Run(name, func(t *testing.T) {
			before := len(tt.in.Host.CompletedSteps)
			steps, after := DryRun(tt.in)
			var texts []string
			for _, s := range steps {
				texts = append(texts, s.String())
				if s.Description() == s.String() {
					t.Errorf("%s has no description", s)
				}
			}

			if got := strings.Join(texts, ", "); got != tt.steps {
				t.Errorf("got  %s\nwant %s", got, tt.steps)
			}
			if again, _ := DryRun(after); len(again) != 0 && tt.in.Record.Phase != cluster.PhaseElecting {
				t.Errorf("steps remain after the dry run: %v", again)
			}
			if len(tt.in.Host.CompletedSteps) != before {
				t.Error("the dry run modified its input")
			}
		})
	}
}

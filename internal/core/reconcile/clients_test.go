package reconcile

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// newPromotedInput returns the input of db2 after it has taken over in epoch 6.
func newPromotedInput() Input {
	now := cluster.Instant(0).Add(100 * time.Millisecond)
	return Input{Self: "db2", Now: now, Record: cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2"},
		Lease: lease.Lease{Epoch: 6, ExpiresAt: now.Add(time.Second)}, Host: Host{Gate: GateOpenLeased, AddressCount: 2, BoundCount: 2}}
}

func TestIsServingVIPs_RequiresLeaseOpenGateAndBoundVIPs(t *testing.T) {
	if in := newPromotedInput(); !IsServingVIPs(in) {
		t.Fatal("the new primary does not serve the VIPs")
	}
	for name, change := range map[string]func(*Input){
		"another node is primary":           func(in *Input) { in.Record.Primary = "db1" },
		"the lease has expired":             func(in *Input) { in.Lease.ExpiresAt = in.Now },
		"the lease is for an earlier epoch": func(in *Input) { in.Record.Epoch++ },
		"it has fenced itself":              func(in *Input) { in.Lease.RevokedEpoch = 6 },
		"the gate is closed":                func(in *Input) { in.Host.Gate = GateClosed },
		"the gate is open for readers":      func(in *Input) { in.Host.Gate = GateOpenRead },
		"an address is not bound":           func(in *Input) { in.Host.BoundCount = 1 },
		"the addresses are muted":           func(in *Input) { in.Host.ARPSilenced = true },
		"there is no address":               func(in *Input) { in.Host.AddressCount, in.Host.BoundCount = 0, 0 },
	} {
		t.Run(name, func(t *testing.T) {
			in := newPromotedInput()
			if change(&in); IsServingVIPs(in) {
				t.Error("got true, want false")
			}
		})
	}
}

func TestRoutingChecks_ExplainWhyNodeCannotServeClients(t *testing.T) {
	// db1 is the serving primary, and db2 replicates from it.
	db1 := func(in *Input) {
		in.Self, in.Lease, in.Host.Gate = "db1", lease.Lease{Epoch: 5, ExpiresAt: in.Now.Add(time.Second)}, GateOpenLeased
		in.LocalFact.Server = cluster.ServerFact{State: cluster.ServerUp}
	}
	type change = func(*Input)
	for name, tt := range map[string]struct {
		change           []change
		primary, replica string
	}{
		"the primary": {[]change{db1}, "", "this node is primary"},
		"a replica":   {nil, "the primary is db1, this is db2", ""},
		"a primary with a closed gate": {[]change{db1, func(in *Input) { in.Host.Gate = GateClosed }},
			"the gate is not open for clients that write", "this node is primary"},
		"a read-only primary": {[]change{db1, func(in *Input) { in.LocalFact.Server.ReadOnly = true }},
			"this server does not accept writes now", "this node is primary"},
		"a primary with an expired lease": {[]change{db1, func(in *Input) { in.Lease.ExpiresAt = in.Now }},
			"this server does not accept writes now", "this node is primary"},
		"a replica during an election": {[]change{func(in *Input) {
			in.Record.Primary, in.Record.Phase, in.LocalFact.Server.Replica = "", cluster.PhaseElecting, cluster.ReplicaFact{}
		}}, "the cluster has no primary now", ""},
		"a witness": {[]change{func(in *Input) { in.Self = "w1" }},
			"the primary is db1, this is w1", "a witness has no server"},
		"a cluster without record": {[]change{func(in *Input) { in.Rev, in.Record = 0, cluster.Record{} }},
			"the cluster has no primary now", "there is no record of the cluster yet"},
		"a replica in maintenance": {[]change{func(in *Input) {
			in.Record = in.Record.WithMaintenance(cluster.Maintenance{Node: "db2"})
		}},
			"the primary is db1, this is db2", "this node is in maintenance"},
		"a server that is down": {[]change{func(in *Input) { in.LocalFact.Server.State = cluster.ServerStopped }},
			"the primary is db1, this is db2", "the server is stopped"},
		"a server in an unknown state": {[]change{func(in *Input) { in.LocalFact.Server.State = "" }},
			"the primary is db1, this is db2", "the server is not known"},
		"a node that is held": {[]change{func(in *Input) { in.LocalFact.HoldReason = "diverged" }},
			"the primary is db1, this is db2", "the node is held: diverged"},
		"a writable replica": {[]change{func(in *Input) { in.LocalFact.Server.ReadOnly = false }},
			"the primary is db1, this is db2", "the server accepts writes but is not primary"},
		"a replica with a closed gate": {[]change{func(in *Input) { in.Host.Gate = GateClosed }},
			"the primary is db1, this is db2", "the gate is closed"},
		"a replica in observe mode": {[]change{func(in *Input) { in.Host.Gate, in.LocalFact.Mode = "", cluster.ModeObserve }},
			"the primary is db1, this is db2", ""},
		"a broken replica": {[]change{func(in *Input) { in.LocalFact.Server.Replica.Error = "1062" }},
			"the primary is db1, this is db2", "replication has stopped: 1062"},
		"a replica with another source": {[]change{func(in *Input) { in.LocalFact.Server.Replica.Source = "db3" }},
			"the primary is db1, this is db2", "the server does not replicate from db1"},
		"a replica that receives nothing": {[]change{func(in *Input) { in.LocalFact.Server.Replica.Receiving = false }},
			"the primary is db1, this is db2", "the server does not receive or apply transactions from db1"},
		"a replica with a stopped applier": {[]change{func(in *Input) { in.LocalFact.Server.Replica.Applier = false }},
			"the primary is db1, this is db2", "the server does not receive or apply transactions from db1"},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Self: "db2", Now: 1000, Rev: 51,
				Record: cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
				Settings: cluster.Settings{Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole},
					{Name: "db2", Role: cluster.DataRole}, {Name: "w1", Role: cluster.WitnessRole}}}}
			in.LocalFact.Mode, in.Host.Gate = cluster.ModeActive, GateOpenRead
			in.LocalFact.Server = cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true,
				Replica: cluster.ReplicaFact{Source: "db1", Receiver: true, Applier: true, Receiving: true}}
			for _, c := range tt.change {
				c(&in)
			}
			if got := WhyCannotServeWrites(in); got != tt.primary {
				t.Errorf("as primary: %q, want %q", got, tt.primary)
			}
			if got := WhyNotHealthyReplica(in); got != tt.replica {
				t.Errorf("as replica: %q, want %q", got, tt.replica)
			}
		})
	}
}

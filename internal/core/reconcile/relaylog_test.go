package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// laggingInput returns the input of db3 with a backlog from db1, just after db2 was elected with
// all of that backlog.
func laggingInput() Input {
	applied, all := gtid.MustParse("0-1-10"), gtid.MustParse("0-1-500")
	return Input{
		Self: "db3",
		Record: cluster.Record{Epoch: 2, Phase: cluster.PhasePromoting, Primary: "db2", Required: all, Quorums: []cluster.AckQuorum{
			{Epoch: 1, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1},
			{Epoch: 2, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1},
		}},
		LocalFact: cluster.Fact{Server: cluster.ServerFact{State: cluster.ServerUp, Flavor: "mariadb", ID: 3, Executed: applied,
			Replica: cluster.ReplicaFact{Source: "db1", Applier: true, Received: all}}},
		Settings: cluster.Settings{Nodes: []cluster.Node{{Name: "db1"}, {Name: "db2"}, {Name: "db3"}}},
		Peers: map[cluster.NodeName]cluster.Fact{
			"db1": {RunsCatchUp: true},
			"db2": {RunsCatchUp: true, ServingEpoch: 2, Server: cluster.ServerFact{State: cluster.ServerUp, Executed: all}},
		},
	}
}

func TestRelayLog_IsDiscardedOnlyIfPrimaryHasItsContents(t *testing.T) {
	primary := func(change func(*cluster.ServerFact)) func(*Input) {
		return func(in *Input) {
			f := in.Peers["db2"]
			change(&f.Server)
			in.Peers["db2"] = f
		}
	}
	current := func(rows uint64) func(*Input) {
		return func(in *Input) {
			in.LocalFact.Server.Replica.Backlog.Current = cluster.LongTransaction{State: cluster.ApplierRows, Rows: rows, TotalRows: 100}
		}
	}
	for name, c := range map[string]struct {
		change func(*Input)
		want   RelayLogAction
	}{
		"the primary has applied the backlog": {func(*Input) {}, DiscardRelayLog},
		"the primary has only received it": {primary(func(s *cluster.ServerFact) {
			s.Executed, s.Replica.Received = gtid.MustParse("0-1-499"), s.Executed
		}), ""},
		"the primary's server is down":                 {primary(func(s *cluster.ServerFact) { s.State = cluster.ServerStopped }), ""},
		"the primary has purged a part":                {primary(func(s *cluster.ServerFact) { s.Purged = gtid.MustParse("0-1-11") }), ""},
		"the primary purged only applied transactions": {primary(func(s *cluster.ServerFact) { s.Purged = gtid.MustParse("0-1-10") }), DiscardRelayLog},
		"the primary has no lease yet": {func(in *Input) {
			in.Peers["db2"] = cluster.Fact{RunsCatchUp: true, Server: in.Peers["db2"].Server}
		}, ""},
		"an agent of an earlier version may elect":  {func(in *Input) { in.Peers["db1"] = cluster.Fact{} }, ""},
		"the primary is not in the earlier ack set": {func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db3"} }, ""},
		"an election can omit a member":             {func(in *Input) { in.Record.Quorums[0].K = 2 }, ""},
		"the earlier ack set no longer applies":     {func(in *Input) { in.Record.Quorums = in.Record.Quorums[1:] }, DiscardRelayLog},
		"the backlog is from the primary":           {func(in *Input) { in.LocalFact.Server.Replica.Source = "db2" }, KeepRelayLog},
		"a long transaction has begun":              {current(10), DiscardRelayLog},
		"a long transaction nearly ends":            {current(90), ""},
		"the backlog is short":                      {func(in *Input) { in.LocalFact.Server.Executed = gtid.MustParse("0-1-499") }, ""},
		"the applier is broken":                     {func(in *Input) { in.LocalFact.Server.Replica.Broken = true }, ""},
		"MySQL needs no evidence to keep it": {func(in *Input) {
			in.LocalFact.Server.Flavor, in.Peers = "mysql", nil
		}, KeepRelayLog},
		"the primary still fetches from it": {func(in *Input) {
			in.LocalFact.Server.Flavor, in.Peers, in.Record.Source = "mysql", nil, "db3"
		}, ""},
	} {
		in := laggingInput()
		c.change(&in)
		if got := chooseRelayLogAction(in); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

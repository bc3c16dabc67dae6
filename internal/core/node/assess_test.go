package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
)

// TestAssess holds the conditions of a primary against a sentence about it.
func TestAssess(t *testing.T) {
	well := func() (*Node, cluster.Fact) {
		n := &Node{Self: "db1", Mode: cluster.ModeActive, Board: NewBoard(), Conditions: Conditions{},
			Settings: cluster.Settings{Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole},
				{Name: "db2", Role: cluster.DataRole}}, Durability: cluster.Async}}
		n.Board.Record = cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"}
		n.Board.Facts["db2"] = decide.Observed[cluster.Fact]{Value: cluster.Fact{Node: "db2", Server: cluster.ServerFact{ID: 2}}}
		n.Host.Addresses, n.Host.Bound = 2, 2
		return n, cluster.Fact{Node: "db1", ServingEpoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerUp, ID: 1, BinLog: true, LogUpdates: true}}
	}

	for name, tt := range map[string]struct {
		change func(*Node, *cluster.Fact)
		want   cluster.Reason
		detail string
	}{
		"all is well": {func(*Node, *cluster.Fact) {}, "", ""},
		"no binary log": {func(_ *Node, f *cluster.Fact) { f.Server.BinLog = false },
			cluster.MisconfiguredNode, "it writes no binary log"},
		"it does not log what it replicates": {func(_ *Node, f *cluster.Fact) { f.Server.LogUpdates = false },
			cluster.MisconfiguredNode, "it does not log what it replicates"},
		"the server id of another node": {func(_ *Node, f *cluster.Fact) { f.Server.ID = 2 },
			cluster.MisconfiguredNode, "it has the server id 2, as db2 has"},
		"a server that is down has no settings": {func(_ *Node,
			f *cluster.Fact) {
			f.Server = cluster.ServerFact{State: cluster.ServerStopped}
		}, cluster.ServerDown, "the server is stopped"},
		"its primary is upgraded, and it is not": {func(n *Node, f *cluster.Fact) {
			n.Board.Record.Primary, f.ServingEpoch, f.Server.Version = "db2", 0, "8.0.33"
			n.Board.Facts["db2"] = decide.Observed[cluster.Fact]{
				Value: cluster.Fact{Node: "db2", Server: cluster.ServerFact{ID: 2, Version: "8.4.2"}}}
		}, cluster.OlderServer, "its server is of series 8.0, and its primary's of series 8.4"},
		"its primary is to be upgraded last": {func(n *Node, f *cluster.Fact) {
			n.Board.Record.Primary, f.ServingEpoch, f.Server.Version = "db2", 0, "8.4.2"
			n.Board.Facts["db2"] = decide.Observed[cluster.Fact]{
				Value: cluster.Fact{Node: "db2", Server: cluster.ServerFact{ID: 2, Version: "8.0.33"}}}
		}, "", ""},
		"an address is not bound": {func(n *Node, _ *cluster.Fact) { n.Host.Bound = 1 }, cluster.EndpointWrong,
			"1 of 2 virtual addresses are bound on the primary and answer"},
		"the addresses are muted": {func(n *Node, _ *cluster.Fact) { n.Host.Muted = true },
			cluster.EndpointWrong, "0 of 2 virtual addresses are bound on the primary and answer"},
		"not all are bound while it is promoted": {
			func(n *Node, _ *cluster.Fact) { n.Host.Bound, n.Board.Record.Phase = 1, cluster.PhasePromoting }, "", ""},
		"a replica has no addresses": {
			func(n *Node, f *cluster.Fact) { n.Host.Bound, n.Board.Record.Primary, f.ServingEpoch = 0, "db2", 0 }, "", ""},
		"an endpoint leads elsewhere": {func(n *Node, _ *cluster.Fact) {
			n.Leads = []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", To: "db2"}}
		}, cluster.EndpointWrong, "app leads to db2, wanted db1"},
		"an endpoint is being led here": {func(n *Node, _ *cluster.Fact) {
			n.Leads = []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", TargetUnknown: true}}
		}, "", ""},
		"the first attempt at it failed": {func(n *Node, _ *cluster.Fact) {
			n.Leads = []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", TargetUnknown: true, Because: "nobody answers"}}
		}, cluster.EndpointWrong, "where app leads is not known, wanted db1, because nobody answers"},
		"an endpoint cannot be looked at any more": {func(n *Node, _ *cluster.Fact) {
			n.Leads = []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", To: "db1", Settled: true, ObservationStale: true,
				Because: "see where it leads: token expired"}}
		}, cluster.EndpointUnobservable, "app leads to db1, and not all is well: see where it leads: token expired"},
		"one look at an endpoint has failed": {func(n *Node, _ *cluster.Fact) {
			n.Leads = []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", To: "db1", Settled: true,
				Because: "see where it leads: no answer within 1s"}}
		}, "", ""},
		"a replica is not asked for what the primary leads": {func(n *Node, f *cluster.Fact) {
			n.Board.Record.Primary, f.ServingEpoch, n.Leads = "db2", 0, []cluster.EndpointStatus{{Endpoint: "app", Wanted: "db1", To: "db2"}}
		}, "", ""},
		"a replica says where its own proxy leads": {func(n *Node, f *cluster.Fact) {
			n.Board.Record.Primary, f.ServingEpoch, n.Leads = "db2", 0,
				[]cluster.EndpointStatus{{On: "db1", Endpoint: "proxy", Wanted: "db2", To: "db1"}}
		}, cluster.EndpointWrong, "proxy on db1 leads to db1, wanted db2"},
		"a witness says where its own proxy leads": {func(n *Node, f *cluster.Fact) {
			n.Settings.Nodes[0].Role, n.Board.Record.Primary, f.ServingEpoch = cluster.WitnessRole, "db2", 0
			n.Leads = []cluster.EndpointStatus{{On: "db1", Endpoint: "proxy", Wanted: "db2", Because: "nginx is not running"}}
		}, cluster.EndpointWrong, "proxy on db1 leads to nowhere, wanted db2, because nginx is not running"},
		"the clients' network is lost": {func(_ *Node, f *cluster.Fact) {
			f.Network = cluster.HealthResult{State: cluster.HealthDown, Evidence: "eth1 has no carrier"}
		}, cluster.NetworkLost, "eth1 has no carrier"},
		"the clients' network was bad at one look": {func(_ *Node, f *cluster.Fact) {
			f.Network = cluster.HealthResult{State: cluster.HealthSuspect, Evidence: "eth1 has no carrier"}
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n, f := well()
			tt.change(n, &f)
			n.Assess(f)
			got := n.Conditions.list(time.Time{})
			for i := range got {
				got[i].Since = ""
			}
			switch {
			case tt.want == "" && len(got) > 0, tt.want != "" &&
				(len(got) != 1 || got[0].Reason != tt.want || got[0].Detail != tt.detail):
				t.Errorf("conditions %+v, want %s %q", got, tt.want, tt.detail)
			}
		})
	}
}

// What errant transactions did decides what becomes of them: what was found of earlier
// ones is none of theirs.
func TestWhatIsKnownOfErrantTransactionsIsOfTheseVeryOnes(t *testing.T) {
	n := &Node{Lost: cluster.ErrantSummary{What: "1 statement", NoDataChanged: true}, LostOf: gtid.MustParse("0-2-101..101")}
	n.Divergence.Errant = n.LostOf
	if !n.Own().ErrantReport.NoDataChanged {
		t.Error("nothing is said of them")
	}
	n.Divergence.Errant = gtid.MustParse("0-2-101..102")
	if got := n.Own().ErrantReport; got != (cluster.ErrantSummary{}) {
		t.Errorf("there is one more, and of both it says %+v", got)
	}
}

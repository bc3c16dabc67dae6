package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// diverged has a node's server have what the primary does not, so that it follows
// nobody.
func diverged(n cluster.NodeName) change {
	return func(w *World) {
		fact(n, func(f *cluster.Fact) {
			f.Errant, f.HoldReason = position("0-3-101"), "it has transactions that the primary does not: 0-3-101"
			f.Server.ID, f.Server.Replica = uint32(n[len(n)-1]-'0'), cluster.ReplicaFact{}
		})(w)
		acknowledgedBy(slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
			func(m cluster.NodeName) bool { return m == n })...)(w)
	}
}

func acknowledgedBy(nodes ...cluster.NodeName) change {
	return record(func(r *cluster.Record) {
		r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: nodes, K: 1}}
	})
}

func rejoins(n cluster.NodeName) change {
	return record(func(r *cluster.Record) {
		r.Rejoin = &cluster.Rejoin{ID: "r0", Node: n, Method: cluster.RejoinReclone, Donor: "db2", By: "bob"}
	})
}

// purged has a node's source have removed the logs that it needs.
func purged(n cluster.NodeName) change {
	return func(w *World) {
		fact(n, func(f *cluster.Fact) {
			f.Server.Replica = cluster.ReplicaFact{Source: "db1", Error: "1236", Purged: true}
		})(w)
		acknowledgedBy(slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
			func(m cluster.NodeName) bool { return m == n })...)(w)
	}
}

func TestWhoMayRejoinAndHow(t *testing.T) {
	ask := func(n cluster.NodeName, m cluster.RejoinMethod, edits ...func(*cluster.Request)) change {
		q := cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: m, Epoch: 5, At: "now"}
		for _, e := range edits {
			e(&q)
		}
		return asked(q)
	}

	force := func(q *cluster.Request) { q.Force = true }
	drop := func(q *cluster.Request) { q.Drop = true }
	from := func(n cluster.NodeName) func(*cluster.Request) { return func(q *cluster.Request) { q.To = n } }
	fourth := func(w *World) { // db4 has never been part of it
		w.Settings.Nodes = append(slices.Clone(w.Settings.Nodes), cluster.Node{Name: "db4", Role: cluster.DataRole})
		w.Facts["db4"] = Seen[cluster.Fact]{Value: cluster.Fact{Node: "db4", Agent: "a4", Mode: cluster.ModeActive, Epoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerStopped}}, At: noon}
	}

	for name, tt := range map[string]struct {
		world   World
		want    string // the rejoin that begins; empty: none
		refused string // a part of why not
	}{
		"a diverged replica gets the data of the other one": {newWorld(diverged("db3"), ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db2, asked by alice", ""},
		"the only other server is the primary": {
			newWorld(diverged("db3"), silent("db2"), ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db1, asked by alice", ""},
		"the donor that was named": {
			newWorld(diverged("db3"), ask("db3", cluster.RejoinReclone, from("db1"))), "reclone of db3 from db1, asked by alice", ""},
		"a new node whose server does not run yet": {newWorld(fourth, ask("db4", cluster.RejoinReclone)),
			"reclone of db4 from db2, asked by alice", ""},
		"a replica that is well, if a person wants it": {newWorld(ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db2, asked by alice", ""},
		"the last one that acknowledges, by force": {
			newWorld(acknowledgedBy("db3"), ask("db3", cluster.RejoinReclone, force)), "reclone of db3 from db2, asked by alice", ""},
		"one that was to be left as it is": {
			newWorld(diverged("db3"), record(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} }),
				ask("db3", cluster.RejoinReclone)), "reclone of db3 from db2, asked by alice", ""},

		"one that can never follow again, on one word": {newWorld(purged("db3"), ask("db3", "")),
			"reclone of db3 from db2, asked by alice", ""},

		"not a node that there is not":       {newWorld(ask("db9", cluster.RejoinReclone)), "", "no data node"},
		"not the primary":                    {newWorld(ask("db1", cluster.RejoinReclone)), "", "baton switchover"},
		"not the primary, whatever is asked": {newWorld(ask("db1", cluster.RejoinHold)), "", "baton switchover"},
		"not while another one does": {newWorld(diverged("db3"), rejoins("db2"), ask("db3", cluster.RejoinReclone)),
			"", "baton rejoin db2 --hold"},
		"not the same one twice": {
			newWorld(diverged("db3"), rejoins("db3"), ask("db3", cluster.RejoinReclone)), "", "one rejoin at a time"},
		"not during a switch": {
			newWorld(electingAfterDb1, ask("db3", cluster.RejoinReclone, func(q *cluster.Request) { q.Epoch = 6 })), "",
			"wait for it to end"},
		"not in a cluster that one did not see": {
			newWorld(ask("db3", cluster.RejoinReclone, func(q *cluster.Request) { q.Epoch = 4 })), "", "look again"},
		"not in a pause": {
			newWorld(diverged("db3"), record(func(r *cluster.Record) { r.Paused = &cluster.Pause{} }),
				ask("db3", cluster.RejoinReclone)), "", "baton resume"},
		"not while somebody works on it": {newWorld(inMaintenance("db3"), ask("db3", cluster.RejoinReclone)),
			"", "baton maintenance db3 off"},
		"not without its agent": {
			newWorld(silent("db3"), ask("db3", cluster.RejoinReclone)), "", "nothing is heard"},
		"not if its agent only observes": {
			newWorld(fact("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve }), ask("db3", cluster.RejoinReclone)), "",
			"only observes"},
		"not the last one that acknowledges": {
			newWorld(acknowledgedBy("db3"), ask("db3", cluster.RejoinReclone)), "", "--force"},
		"nor if commits would wait for it": {
			newWorld(acknowledgedBy("db3"), func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait },
				ask("db3", cluster.RejoinReclone, force)), "", "durability.alone: wait"},
		"not from itself": {newWorld(diverged("db3"), ask("db3", cluster.RejoinReclone, from("db3"))), "",
			"the one that gets the data"},
		"not from one that is held, too": {
			newWorld(diverged("db3"), diverged("db2"), ask("db3", cluster.RejoinReclone, from("db2"))), "", "db2 cannot give"},
		"not from nobody": {
			newWorld(diverged("db3"), ask("db3", cluster.RejoinReclone, from("db9"))), "", "no data node"},
		"not if its only copy would be lost": {
			newWorld(diverged("db3"), ask("db3", cluster.RejoinReclone, drop)), "", "--drop-old"},
		"nothing to undo": {newWorld(ask("db3", cluster.RejoinRewind)), "", "nothing to undo"},
		"MySQL cannot undo": {
			newWorld(diverged("db3"), fact("db3", func(f *cluster.Fact) { f.Server.Flavor = "mysql" }),
				ask("db3", cluster.RejoinRewind)), "", "--reclone"},
		"no way of that name": {newWorld(diverged("db3"), ask("db3", "pray")),
			"", "rewind, reclone or hold"},
		"one that follows needs no way back": {newWorld(ask("db3", "")), "", "follows by itself"},
		"nobody is there while the primary is out": {
			newWorld(diverged("db3"), fact("db1", func(f *cluster.Fact) { f.ServingEpoch = 0 }), ask("db3", cluster.RejoinReclone)), "",
			"does not serve"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			if tt.refused != "" {
				if out.Next != nil || len(out.Refused) != 1 || !strings.Contains(out.Refused[0].Refused, tt.refused) {
					t.Errorf("next %+v, refused %+v", out.Next, out.Refused)
				}
				return
			}
			if out.Next == nil || out.Next.Rejoin == nil || out.Next.Rejoin.String() != tt.want ||
				!slices.Equal(out.Done, []string{"r1"}) || out.Next.Epoch != 5 {
				t.Fatalf("refused %+v, next %+v", out.Refused, out.Next)
			}
			if slices.Contains(out.Next.HeldNodes, tt.world.Requests[0].Value.Node) {
				t.Error("it is still to be left as it is")
			}
		})
	}
}

func TestAHeldNodeIsLeftAloneAndItsRejoinIsCalledOff(t *testing.T) {
	q := cluster.Request{Kind: cluster.RequestRejoin, Node: "db3", Method: cluster.RejoinHold}
	out := Next(newWorld(diverged("db3"), rejoins("db3"), asked(q)), noon)
	if out.Next == nil || out.Next.Rejoin != nil || out.Why != cluster.RejoinHeld ||
		!slices.Equal(out.Next.HeldNodes, []cluster.NodeName{"db3"}) ||
		out.Next.Rejoined == nil || out.Next.Rejoined.ID != "r0" || !strings.Contains(out.Next.Rejoined.Failed, "alice") {
		t.Errorf("%s, %+v", out.Why, out.Next)
	}
	other := Next(newWorld(diverged("db3"), rejoins("db2"), asked(q)), noon)
	if other.Next == nil || other.Next.Rejoin == nil || other.Next.Rejoined.ID != "r1" {
		t.Errorf("another node's rejoin: %+v", other.Next)
	}
}

func TestARejoinEndsWhenTheNodeFollowsOrHasFailed(t *testing.T) {
	says := func(failed string) change {
		return fact("db3", func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0", Failed: failed} })
	}
	ended := func(w World) *cluster.FinishedRejoin {
		if out := Next(w, noon); out.Next != nil && out.Next.Rejoin == nil {
			return out.Next.Rejoined
		}
		return nil
	}

	if got := ended(newWorld(rejoins("db3"))); got != nil {
		t.Errorf("the node has not said anything: %+v", got)
	}
	if got := ended(newWorld(rejoins("db3"), fact("db3",
		func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "an older one"} }))); got != nil {
		t.Errorf("it spoke of another one: %+v", got)
	}
	if got := ended(newWorld(rejoins("db3"), says(""),
		fact("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false }))); got != nil {
		t.Errorf("it does not follow yet: %+v", got)
	}
	if got := ended(newWorld(rejoins("db3"), says(""))); got == nil || got.Failed != "" || got.ID != "r0" {
		t.Errorf("it follows: %+v", got)
	}
	if got := ended(newWorld(rejoins("db3"), says(""), purged("db3"))); got == nil ||
		!strings.Contains(got.Failed, "baton rejoin db3 --reclone") {
		t.Errorf("it can never follow, and is waited for: %+v", got)
	}
	if got := ended(newWorld(diverged("db3"), rejoins("db3"), says("the copy broke off"))); got == nil ||
		got.Failed != "the copy broke off" {
		t.Errorf("it has failed: %+v", got)
	}
}

// An agent that restarts forgets that it was done, and whoever loses the role has what clients
// wrote there.
func TestWhoeverTakesTheRoleIsOnNoWayBack(t *testing.T) {
	for name, said := range map[string]*cluster.RejoinResult{
		"it has said nothing":  nil,
		"it has said its part": {ID: "r0", Detail: "three rows"},
	} {
		out := Next(newWorld(electingAfterDb1, rejoins("db2"), promise("db2", "0-1-100"), promise("db3", "0-1-100"),
			fact("db3", func(f *cluster.Fact) { f.HoldReason = "somebody wrote there" }),
			fact("db2", func(f *cluster.Fact) { f.RejoinResult = said })), noon)
		if out.Next == nil || out.Next.Primary != "db2" {
			t.Fatalf("%s: %+v", name, out)
		}
		if r := out.Next; r.Rejoin != nil || r.Rejoined == nil || r.Rejoined.ID != "r0" || r.Rejoined.Detail == "" {
			t.Errorf("%s: it goes on once the role is lost: %+v, %+v", name, r.Rejoin, r.Rejoined)
		}
	}
}

// A node that is to get other data must not be counted on again while it does.
func TestARejoiningNodeDoesNotEnterTheAckSet(t *testing.T) {
	enters := func(changes ...change) bool {
		w := newWorld(append([]change{from("db1"), acknowledgedBy("db2")}, changes...)...)
		out := Next(w, noon)
		return out.Next != nil && slices.Contains(out.Next.CurrentAckQuorum().Members, "db3")
	}

	if !enters() {
		t.Fatal("db3 would not even enter without a rejoin: the test tests nothing")
	}
	if enters(rejoins("db3")) {
		t.Error("db3 entered the ack set while its data is about to be replaced")
	}
	lost := fact("db3", func(f *cluster.Fact) {
		f.Server.ID, f.Server.Replica = 3, cluster.ReplicaFact{}
		f.Server.Executed = position("0-1-100")
	})
	wrote := fact("db1", func(f *cluster.Fact) { f.Server.Executed = position("0-1-100,0-3-90") })
	if !enters(lost, wrote) {
		t.Fatal("one that has lost what it wrote would not enter either: the test tests nothing")
	}
	if enters(lost, wrote, rejoins("db3")) {
		t.Error("db3 entered the ack set to get back what it has lost, while its data is about to be replaced")
	}
}

// lost is what a node's agent says of what only its server has.
func lost(n cluster.NodeName, l cluster.ErrantSummary) change {
	return fact(n, func(f *cluster.Fact) { f.ErrantReport = l })
}

func TestWhatIsUndoneAndWhoseWayBackBeginsByItself(t *testing.T) {
	policy := func(acknowledged, unacknowledged cluster.RejoinMethod) change {
		return func(w *World) {
			w.Settings.Rejoin = cluster.RejoinPolicy{Acknowledged: acknowledged, Unacknowledged: unacknowledged}
		}
	}

	ask := asked(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3", Method: cluster.RejoinRewind, Epoch: 5, At: "now"})
	told := cluster.ErrantSummary{What: "3 transactions", ReportPath: "there", Undoable: true}
	untold := cluster.ErrantSummary{What: "3 transactions", ReportPath: "there", Undoable: true, Unacknowledged: true}
	for name, tt := range map[string]struct {
		world World
		want  string // the rejoin that begins; empty: none
		why   string // part of why not, if somebody asked
	}{
		"what is written down is undone if a person asks": {newWorld(diverged("db3"), lost("db3", told), ask),
			"rewind of db3, asked by alice", ""},
		"not before it is written down": {newWorld(diverged("db3"), ask), "", "still writing down"},
		"not what cannot be, and the event is named": {
			newWorld(diverged("db3"), lost("db3", cluster.ErrantSummary{ReportPath: "there",
				UndoObstacle: "0-3-101 is logged as a statement: DROP TABLE t"}), ask), "",
			"DROP TABLE t. So give db3 new data instead, baton rejoin db3 --reclone"},
		"not what could not be looked at": {
			newWorld(diverged("db3"), lost("db3", cluster.ErrantSummary{UndoObstacle: "no decoder"}), ask), "", "no decoder"},
		"a rewind that was interrupted goes on": {
			newWorld(fact("db3", func(f *cluster.Fact) { f.HoldReason = "a rewind of 0-3-101 is not finished" }),
				acknowledgedBy("db2"), ask), "rewind of db3, asked by alice", ""},
		"what no client was told of, by itself": {
			newWorld(diverged("db3"), lost("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind)), "rewind of db3", ""},
		"not by itself if a client may have been told": {
			newWorld(diverged("db3"), lost("db3", told), policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"by itself whatever is wanted if no data changed": {
			newWorld(diverged("db3"), lost("db3", cluster.ErrantSummary{ReportPath: "there", Undoable: true, NoDataChanged: true}),
				policy(cluster.RejoinHold, cluster.RejoinHold)), "rewind of db3", ""},
		"unless that is wanted": {
			newWorld(diverged("db3"), lost("db3", told), policy(cluster.RejoinReclone, cluster.RejoinRewind)),
			"reclone of db3 from db2", ""},
		"a copy for one that can never follow again": {newWorld(purged("db3"), policy(cluster.RejoinHold, cluster.RejoinReclone)),
			"reclone of db3 from db2", ""},
		"not if nothing is ever to be copied by itself": {
			newWorld(purged("db3"), policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"not by itself before it is written down": {
			newWorld(diverged("db3"), policy(cluster.RejoinRewind, cluster.RejoinRewind)), "", ""},
		"not by itself if it cannot be undone": {
			newWorld(diverged("db3"), lost("db3", cluster.ErrantSummary{ReportPath: "there", UndoObstacle: "DDL", Unacknowledged: true}),
				policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"whatever the configuration has if all who could take over have diverged": {
			newWorld(diverged("db2"), diverged("db3"), lost("db3", told), policy(cluster.RejoinHold, cluster.RejoinRewind)),
			"rewind of db3", ""},
		"but not what clients wrote on the primary before": {
			newWorld(diverged("db2"), diverged("db3"), lost("db3", told), policy(cluster.RejoinHold, cluster.RejoinRewind),
				record(func(r *cluster.Record) { r.Previous = "db3" })), "", ""},
		"nor where clients' writes may have been left behind": {
			newWorld(diverged("db2"), diverged("db3"), lost("db3", told), policy(cluster.RejoinHold, cluster.RejoinRewind),
				record(func(r *cluster.Record) { r.ForcedEpoch = 4 })), "", ""},
		"nor what a person wants left as it is": {
			newWorld(diverged("db2"), diverged("db3"), lost("db3", told), policy(cluster.RejoinHold, cluster.RejoinRewind),
				record(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} })), "", ""},
		"not by itself if a person wants it left as it is": {
			newWorld(diverged("db3"), lost("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind),
				record(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} })), "", ""},
		"not by itself in a pause": {
			newWorld(diverged("db3"), lost("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind),
				record(func(r *cluster.Record) { r.Paused = &cluster.Pause{} })), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			got := ""
			if out.Next != nil && out.Next.Rejoin != nil {
				got = out.Next.Rejoin.String()
			}
			refused := ""
			if len(out.Refused) > 0 {
				refused = out.Refused[0].Refused
			}
			if got != tt.want || (tt.why == "") != (refused == "") || !strings.Contains(refused, tt.why) {
				t.Errorf("%q begins, refused: %q", got, refused)
			}
		})
	}

	t.Run("a copy whose donor died begins anew, from another one", func(t *testing.T) {
		w := newWorld(purged("db3"), policy(cluster.RejoinHold, cluster.RejoinReclone), silent("db2"))
		w.Record.Rejoin = &cluster.Rejoin{ID: "policy-1-db3", Node: "db3", Method: cluster.RejoinReclone, Donor: "db2"}
		fact("db3", func(f *cluster.Fact) {
			f.RejoinResult = &cluster.RejoinResult{ID: "policy-1-db3", Failed: "the connection broke"}
		})(&w)
		out := Next(w, noon)
		if out.Next == nil || out.Next.Rejoin != nil || slices.Contains(out.Next.HeldNodes, "db3") {
			t.Fatalf("%+v", out)
		}
		w.Record = *out.Next
		if out := Next(w, noon); out.Next == nil || out.Next.Rejoin == nil || out.Next.Rejoin.Donor != "db1" {
			t.Errorf("%s: %+v", out.Detail, out.Next)
		}
	})

	t.Run("one that failed by itself is left to a person", func(t *testing.T) {
		w := newWorld(diverged("db3"), lost("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind))
		w.Record.Rejoin = &cluster.Rejoin{ID: "policy-1-db3", Node: "db3", Method: cluster.RejoinRewind}
		fact("db3", func(f *cluster.Fact) {
			f.RejoinResult = &cluster.RejoinResult{ID: "policy-1-db3", Failed: "somebody wrote there"}
		})(&w)
		out := Next(w, noon)
		if out.Next == nil || out.Next.Rejoin != nil || !slices.Contains(out.Next.HeldNodes, "db3") {
			t.Fatalf("%+v", out)
		}
		w.Record = *out.Next
		if out := Next(w, noon); out.Next != nil {
			t.Errorf("it begins again: %+v", out.Next)
		}
	})
}

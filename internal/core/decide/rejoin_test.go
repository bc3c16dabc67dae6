package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withDivergence gives a node an errant transaction, so that it is held and does not replicate.
func withDivergence(n cluster.NodeName) worldOption {
	return func(w *World) {
		editFact(n, func(f *cluster.Fact) {
			f.Errant, f.HoldReason = mustParseGTID("0-3-101"), "it has transactions that the primary does not: 0-3-101"
			f.Server.ID, f.Server.Replica = uint32(n[len(n)-1]-'0'), cluster.ReplicaFact{}
		})(w)
		acknowledgedBy(slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
			func(m cluster.NodeName) bool { return m == n })...)(w)
	}
}

func acknowledgedBy(nodes ...cluster.NodeName) worldOption {
	return editRecord(func(r *cluster.Record) {
		r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: nodes, K: 1}}
	})
}

func withRejoin(n cluster.NodeName) worldOption {
	return editRecord(func(r *cluster.Record) {
		r.Rejoin = &cluster.Rejoin{ID: "r0", Node: n, Method: cluster.RejoinReclone, Donor: "db2", By: "bob"}
	})
}

// withPurgedSource makes a node's source purge the binary logs that the node needs.
func withPurgedSource(n cluster.NodeName) worldOption {
	return func(w *World) {
		editFact(n, func(f *cluster.Fact) {
			f.Server.Replica = cluster.ReplicaFact{Source: "db1", Error: "1236", Purged: true}
		})(w)
		acknowledgedBy(slices.DeleteFunc(slices.Clone(w.Record.CurrentAckQuorum().Members),
			func(m cluster.NodeName) bool { return m == n })...)(w)
	}
}

func TestRejoin_ValidatesRequests(t *testing.T) {
	ask := func(n cluster.NodeName, m cluster.RejoinMethod, edits ...func(*cluster.Request)) worldOption {
		q := cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: m, Epoch: 5, At: "now"}
		for _, e := range edits {
			e(&q)
		}
		return withRequest(q)
	}

	force := func(q *cluster.Request) { q.Force = true }
	drop := func(q *cluster.Request) { q.Drop = true }
	from := func(n cluster.NodeName) func(*cluster.Request) { return func(q *cluster.Request) { q.To = n } }
	fourth := func(w *World) { // db4 is a new node
		w.Settings.Nodes = append(slices.Clone(w.Settings.Nodes), cluster.Node{Name: "db4", Role: cluster.DataRole})
		w.Facts["db4"] = ObservedValue[cluster.Fact]{Value: cluster.Fact{Node: "db4", Agent: "a4", Mode: cluster.ModeActive, Epoch: 5,
			Server: cluster.ServerFact{State: cluster.ServerStopped}}, At: testNow}
	}

	for name, tt := range map[string]struct {
		world   World
		want    string // the rejoin that should start; empty if none
		refused string // a substring of the expected refusal
	}{
		"a diverged replica is cloned from the other replica": {newWorld(withDivergence("db3"), ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db2, requested by alice", ""},
		"the only other server is the primary": {
			newWorld(withDivergence("db3"), withStaleFact("db2"), ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db1, requested by alice", ""},
		"a requested donor": {
			newWorld(withDivergence("db3"), ask("db3", cluster.RejoinReclone, from("db1"))), "reclone of db3 from db1, requested by alice", ""},
		"a new node whose server does not run yet": {newWorld(fourth, ask("db4", cluster.RejoinReclone)),
			"reclone of db4 from db2, requested by alice", ""},
		"a healthy replica on request": {newWorld(ask("db3", cluster.RejoinReclone)),
			"reclone of db3 from db2, requested by alice", ""},
		"the last ack set member, with force": {
			newWorld(acknowledgedBy("db3"), ask("db3", cluster.RejoinReclone, force)), "reclone of db3 from db2, requested by alice", ""},
		"a held node": {
			newWorld(withDivergence("db3"), editRecord(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} }),
				ask("db3", cluster.RejoinReclone)), "reclone of db3 from db2, requested by alice", ""},

		"purged logs select a reclone by default": {newWorld(withPurgedSource("db3"), ask("db3", "")),
			"reclone of db3 from db2, requested by alice", ""},

		"refused for an unknown node":     {newWorld(ask("db9", cluster.RejoinReclone)), "", "not a data node"},
		"refused for the primary":         {newWorld(ask("db1", cluster.RejoinReclone)), "", "baton switchover"},
		"hold is refused for the primary": {newWorld(ask("db1", cluster.RejoinHold)), "", "baton switchover"},
		"refused while another node rejoins": {newWorld(withDivergence("db3"), withRejoin("db2"), ask("db3", cluster.RejoinReclone)),
			"", "baton rejoin db2 --hold"},
		"refused while the same node rejoins": {
			newWorld(withDivergence("db3"), withRejoin("db3"), ask("db3", cluster.RejoinReclone)), "", "one rejoin at a time"},
		"refused during a failover": {
			newWorld(electingAfterDb1, ask("db3", cluster.RejoinReclone, func(q *cluster.Request) { q.Epoch = 6 })), "",
			"wait for it to end"},
		"refused for an old epoch": {
			newWorld(ask("db3", cluster.RejoinReclone, func(q *cluster.Request) { q.Epoch = 4 })), "", "try again"},
		"refused while paused": {
			newWorld(withDivergence("db3"), editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{} }),
				ask("db3", cluster.RejoinReclone)), "", "baton resume"},
		"refused during maintenance": {newWorld(inMaintenance("db3"), ask("db3", cluster.RejoinReclone)),
			"", "baton maintenance db3 off"},
		"refused if the agent does not respond": {
			newWorld(withStaleFact("db3"), ask("db3", cluster.RejoinReclone)), "", "does not respond"},
		"refused in observe mode": {
			newWorld(editFact("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve }), ask("db3", cluster.RejoinReclone)), "",
			"only observes"},
		"refused for the last ack set member": {
			newWorld(acknowledgedBy("db3"), ask("db3", cluster.RejoinReclone)), "", "--force"},
		"refused despite force if commits would wait": {
			newWorld(acknowledgedBy("db3"), func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait },
				ask("db3", cluster.RejoinReclone, force)), "", "durability.alone: wait"},
		"refused if the node is its own donor": {newWorld(withDivergence("db3"), ask("db3", cluster.RejoinReclone, from("db3"))), "",
			"the target of the reclone"},
		"refused if the donor is held": {
			newWorld(withDivergence("db3"), withDivergence("db2"), ask("db3", cluster.RejoinReclone, from("db2"))), "", "db2 cannot be the donor"},
		"refused for an unknown donor": {
			newWorld(withDivergence("db3"), ask("db3", cluster.RejoinReclone, from("db9"))), "", "not a data node"},
		"refused if --drop-old would lose the only copy": {
			newWorld(withDivergence("db3"), ask("db3", cluster.RejoinReclone, drop)), "", "--drop-old"},
		"nothing to undo": {newWorld(ask("db3", cluster.RejoinRewind)), "", "nothing to undo"},
		"unknown method": {newWorld(withDivergence("db3"), ask("db3", "pray")),
			"", "rewind, reclone or hold"},
		"a healthy replica needs no rejoin": {newWorld(ask("db3", "")), "", "resumes replication automatically"},
		"refused while the primary does not serve": {
			newWorld(withDivergence("db3"), editFact("db1", func(f *cluster.Fact) { f.ServingEpoch = 0 }), ask("db3", cluster.RejoinReclone)), "",
			"does not serve"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if tt.refused != "" {
				if out.Next != nil || len(out.Refused) != 1 || !strings.Contains(out.Refused[0].Refused, tt.refused) {
					t.Errorf("next %+v, refused %+v", out.Next, out.Refused)
				}
				return
			}
			if out.Next == nil || out.Next.Rejoin == nil || out.Next.Rejoin.String() != tt.want ||
				!slices.Equal(out.DoneRequests, []string{"r1"}) || out.Next.Epoch != 5 {
				t.Fatalf("refused %+v, next %+v", out.Refused, out.Next)
			}
			if slices.Contains(out.Next.HeldNodes, tt.world.Requests[0].Value.Node) {
				t.Error("the node is still held")
			}
		})
	}
}

func TestRejoin_CanceledIfNodeIsPutOnHold(t *testing.T) {
	q := cluster.Request{Kind: cluster.RequestRejoin, Node: "db3", Method: cluster.RejoinHold}
	out := Next(newWorld(withDivergence("db3"), withRejoin("db3"), withRequest(q)), testNow)
	if out.Next == nil || out.Next.Rejoin != nil || out.Why != cluster.RejoinOnHold ||
		!slices.Equal(out.Next.HeldNodes, []cluster.NodeName{"db3"}) ||
		out.Next.Rejoined == nil || out.Next.Rejoined.ID != "r0" || !strings.Contains(out.Next.Rejoined.Failed, "alice") {
		t.Errorf("%s, %+v", out.Why, out.Next)
	}
	other := Next(newWorld(withDivergence("db3"), withRejoin("db2"), withRequest(q)), testNow)
	if other.Next == nil || other.Next.Rejoin == nil || other.Next.Rejoined.ID != "r1" {
		t.Errorf("another node's rejoin: %+v", other.Next)
	}
}

func TestRejoin_EndsOnReplicationOrFailure(t *testing.T) {
	withResult := func(failed string) worldOption {
		return editFact("db3", func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0", Failed: failed} })
	}
	ended := func(w World) *cluster.FinishedRejoin {
		if out := Next(w, testNow); out.Next != nil && out.Next.Rejoin == nil {
			return out.Next.Rejoined
		}
		return nil
	}

	if got := ended(newWorld(withRejoin("db3"))); got != nil {
		t.Errorf("the rejoin ended without a result from the node: %+v", got)
	}
	if got := ended(newWorld(withRejoin("db3"), editFact("db3",
		func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "an older one"} }))); got != nil {
		t.Errorf("the rejoin ended on the result of another rejoin: %+v", got)
	}
	if got := ended(newWorld(withRejoin("db3"), withResult(""),
		editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false }))); got != nil {
		t.Errorf("the rejoin ended before the node replicates: %+v", got)
	}
	if got := ended(newWorld(withRejoin("db3"), withResult(""))); got == nil || got.Failed != "" || got.ID != "r0" {
		t.Errorf("want a successful end once the node replicates, got %+v", got)
	}
	if got := ended(newWorld(withRejoin("db3"), withResult(""), withPurgedSource("db3"))); got == nil ||
		!strings.Contains(got.Failed, "baton rejoin db3 --reclone") {
		t.Errorf("want a failure because the logs are purged, got %+v", got)
	}
	if got := ended(newWorld(withDivergence("db3"), withRejoin("db3"), withResult("the copy broke off"))); got == nil ||
		got.Failed != "the copy broke off" {
		t.Errorf("want the node's failure, got %+v", got)
	}
	rewinds := editRecord(func(r *cluster.Record) { r.Rejoin.Method = cluster.RejoinRewind })
	if got := ended(newWorld(withDivergence("db3"), withRejoin("db3"), rewinds, withResult(""))); got == nil ||
		!strings.Contains(got.Failed, "further errant transactions") {
		t.Errorf("want a failure because the node is held again after its rewind, got %+v", got)
	}
}

func TestRejoin_KeepsItsResultIfNextRejoinBeginsEarly(t *testing.T) {
	w := newWorld(withRejoin("db3"), withDivergence("db2"),
		editFact("db3", func(f *cluster.Fact) {
			f.RejoinResult, f.Server.Replica.Receiver = &cluster.RejoinResult{ID: "r0", Detail: "copied"}, false
		}),
		editFact("db2", func(f *cluster.Fact) {
			f.ErrantReport.ReportPath, f.ErrantReport.NoDataChanged, f.ErrantReport.Undoable = "report", true, true
		}))
	want := cluster.FinishedRejoin{ID: "r0", Node: "db3", Method: cluster.RejoinReclone, Detail: "copied", EndedEarly: true}
	if next := startAutomaticRejoin(w, testNow).Next; next == nil || next.Rejoin.Node != "db2" || next.Rejoined == nil || *next.Rejoined != want {
		t.Errorf("want the rejoin of db2 and the result of db3, got %+v", next)
	}
}

func TestRejoin_ThatEndsEarlyReportsFurtherErrantTransactions(t *testing.T) {
	w := newWorld(withRejoin("db3"), withDivergence("db3"), editFact("db3", func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0"} }))
	w.Record.Rejoin.Method = cluster.RejoinRewind
	if got := w.beginRejoin(w.Record, cluster.Rejoin{ID: "r1", Node: "db2"}).Rejoined; !strings.Contains(got.Failed, "further errant transactions") {
		t.Errorf("want a failure, got %+v", got)
	}
}

func TestRewind_NewRequestWaitsForAudit(t *testing.T) {
	w := newWorld(withDivergence("db3"), withRequest(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3", Method: cluster.RejoinRewind}))
	w.Requests[0].At = testNow
	if out := Next(w, testNow); len(out.Refused)+len(out.DoneRequests) > 0 {
		t.Errorf("refused %v, done %v", out.Refused, out.DoneRequests)
	}
}

// A restarted agent forgets that the rejoin had finished. If the rejoin stayed in the record, it
// could undo clients' writes after the node loses the primary role.
func TestRejoin_EndsWhenNodeIsPromoted(t *testing.T) {
	for name, result := range map[string]*cluster.RejoinResult{
		"the node has reported no result":  nil,
		"the node has reported its result": {ID: "r0", Detail: "three rows"},
	} {
		out := Next(newWorld(electingAfterDb1, withRejoin("db2"), withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
			editFact("db3", func(f *cluster.Fact) { f.HoldReason = "a client wrote there" }),
			editFact("db2", func(f *cluster.Fact) { f.RejoinResult = result })), testNow)
		if out.Next == nil || out.Next.Primary != "db2" {
			t.Fatalf("%s: %+v", name, out)
		}
		if r := out.Next; r.Rejoin != nil || r.Rejoined == nil || r.Rejoined.ID != "r0" || r.Rejoined.Detail == "" {
			t.Errorf("%s: the rejoin would resume after the role is lost: %+v, %+v", name, r.Rejoin, r.Rejoined)
		}
	}
}

// No election may rely on a node while its data is being replaced.
func TestRejoin_RejoiningNodeDoesNotEnterAckSet(t *testing.T) {
	enters := func(changes ...worldOption) bool {
		w := newWorld(append([]worldOption{seenFrom("db1"), acknowledgedBy("db2")}, changes...)...)
		out := Next(w, testNow)
		return out.Next != nil && slices.Contains(out.Next.CurrentAckQuorum().Members, "db3")
	}

	if !enters() {
		t.Fatal("invalid test setup: db3 does not enter the ack set even without a rejoin")
	}
	if enters(withRejoin("db3")) {
		t.Error("db3 entered the ack set while its data is about to be replaced")
	}
	lost := editFact("db3", func(f *cluster.Fact) {
		f.Server.ID, f.Server.Replica = 3, cluster.ReplicaFact{}
		f.Server.Executed = mustParseGTID("0-1-100")
	})
	wrote := editFact("db1", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-100,0-3-90") })
	if !enters(lost, wrote) {
		t.Fatal("invalid test setup: a node that lost its own transactions does not enter the ack set")
	}
	if enters(lost, wrote, withRejoin("db3")) {
		t.Error("db3 entered the ack set to recover its own transactions while its data is about to be replaced")
	}
}

// withErrantReport sets the audit summary of a node's errant transactions.
func withErrantReport(n cluster.NodeName, l cluster.ErrantSummary) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.ErrantReport = l })
}

func TestRejoin_RewindsOnRequestOrByPolicy(t *testing.T) {
	policy := func(acknowledged, unacknowledged cluster.RejoinMethod) worldOption {
		return func(w *World) {
			w.Settings.Rejoin = cluster.RejoinPolicy{Acknowledged: acknowledged, Unacknowledged: unacknowledged}
		}
	}

	ask := withRequest(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3", Method: cluster.RejoinRewind, Epoch: 5, At: "now"})
	summary := cluster.ErrantSummary{What: "3 transactions", ReportPath: "there", Undoable: true, WrittenAsReplica: true}
	untold := cluster.ErrantSummary{What: "3 transactions", ReportPath: "there", Undoable: true, Unacknowledged: true}
	for name, tt := range map[string]struct {
		world World
		want  string // the rejoin that should start; empty if none
		why   string // a substring of the expected refusal, if there is a request
	}{
		"audited transactions are rewound on request": {newWorld(withDivergence("db3"), withErrantReport("db3", summary), ask),
			"rewind of db3, requested by alice", ""},
		"refused before the audit has finished": {newWorld(withDivergence("db3"), ask), "", "still auditing"},
		"refused if not undoable, and the event is named": {
			newWorld(withDivergence("db3"), withErrantReport("db3", cluster.ErrantSummary{ReportPath: "there",
				UndoObstacle: "0-3-101 is logged as a statement: DROP TABLE t"}), ask), "",
			"DROP TABLE t. So reclone db3 instead: baton rejoin db3 --reclone"},
		"refused if the audit failed": {
			newWorld(withDivergence("db3"), withErrantReport("db3", cluster.ErrantSummary{UndoObstacle: "no decoder"}), ask), "", "no decoder"},
		"an interrupted rewind resumes": {
			newWorld(editFact("db3", func(f *cluster.Fact) { f.HoldReason = "a rewind of 0-3-101 is not finished" }),
				acknowledgedBy("db2"), ask), "rewind of db3, requested by alice", ""},
		"unacknowledged transactions are rewound automatically": {
			newWorld(withDivergence("db3"), withErrantReport("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind)), "rewind of db3", ""},
		"possibly acknowledged transactions are not rewound automatically": {
			newWorld(withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"transactions that changed no data are rewound despite the policy": {
			newWorld(withDivergence("db3"), withErrantReport("db3", cluster.ErrantSummary{ReportPath: "there", Undoable: true, NoDataChanged: true}),
				policy(cluster.RejoinHold, cluster.RejoinHold)), "rewind of db3", ""},
		"the policy for acknowledged transactions applies": {
			newWorld(withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinReclone, cluster.RejoinRewind)),
			"reclone of db3 from db2", ""},
		"a replica with purged logs is recloned automatically": {newWorld(withPurgedSource("db3"), policy(cluster.RejoinHold, cluster.RejoinReclone)),
			"reclone of db3 from db2", ""},
		"no automatic reclone without a reclone policy": {
			newWorld(withPurgedSource("db3"), policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"no automatic rewind before the audit": {
			newWorld(withDivergence("db3"), policy(cluster.RejoinRewind, cluster.RejoinRewind)), "", ""},
		"no automatic rewind if not undoable": {
			newWorld(withDivergence("db3"), withErrantReport("db3", cluster.ErrantSummary{ReportPath: "there", UndoObstacle: "DDL", Unacknowledged: true}),
				policy(cluster.RejoinHold, cluster.RejoinRewind)), "", ""},
		"automatic rewind despite the policy if all candidates have diverged": {
			newWorld(withDivergence("db2"), withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinHold, cluster.RejoinRewind)),
			"rewind of db3", ""},
		"no automatic rewind of the previous primary": {
			newWorld(withDivergence("db2"), withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinHold, cluster.RejoinRewind),
				editRecord(func(r *cluster.Record) { r.Previous = "db3" })), "", ""},
		"no automatic rewind after a forced election": {
			newWorld(withDivergence("db2"), withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinHold, cluster.RejoinRewind),
				editRecord(func(r *cluster.Record) { r.ForcedEpoch = 4 })), "", ""},
		"no automatic rewind of a held last candidate": {
			newWorld(withDivergence("db2"), withDivergence("db3"), withErrantReport("db3", summary), policy(cluster.RejoinHold, cluster.RejoinRewind),
				editRecord(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} })), "", ""},
		"no automatic rewind of a held node": {
			newWorld(withDivergence("db3"), withErrantReport("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind),
				editRecord(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db3"} })), "", ""},
		"no automatic rewind while paused": {
			newWorld(withDivergence("db3"), withErrantReport("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind),
				editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{} })), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			got := ""
			if out.Next != nil && out.Next.Rejoin != nil {
				got = out.Next.Rejoin.String()
			}
			refused := ""
			if len(out.Refused) > 0 {
				refused = out.Refused[0].Refused
			}
			if got != tt.want || (tt.why == "") != (refused == "") || !strings.Contains(refused, tt.why) {
				t.Errorf("got rejoin %q and refusal %q", got, refused)
			}
		})
	}

	t.Run("a reclone whose donor died restarts with another donor", func(t *testing.T) {
		w := newWorld(withPurgedSource("db3"), policy(cluster.RejoinHold, cluster.RejoinReclone), withStaleFact("db2"))
		w.Record.Rejoin = &cluster.Rejoin{ID: "policy-1-db3", Node: "db3", Method: cluster.RejoinReclone, Donor: "db2"}
		editFact("db3", func(f *cluster.Fact) {
			f.RejoinResult = &cluster.RejoinResult{ID: "policy-1-db3", Failed: "the connection broke"}
		})(&w)
		out := Next(w, testNow)
		if out.Next == nil || out.Next.Rejoin != nil || slices.Contains(out.Next.HeldNodes, "db3") {
			t.Fatalf("%+v", out)
		}
		w.Record = *out.Next
		if out := Next(w, testNow); out.Next == nil || out.Next.Rejoin == nil || out.Next.Rejoin.Donor != "db1" {
			t.Errorf("%s: %+v", out.Detail, out.Next)
		}
	})

	t.Run("a failed automatic rejoin is left to the operator", func(t *testing.T) {
		w := newWorld(withDivergence("db3"), withErrantReport("db3", untold), policy(cluster.RejoinHold, cluster.RejoinRewind))
		w.Record.Rejoin = &cluster.Rejoin{ID: "policy-1-db3", Node: "db3", Method: cluster.RejoinRewind}
		editFact("db3", func(f *cluster.Fact) {
			f.RejoinResult = &cluster.RejoinResult{ID: "policy-1-db3", Failed: "a client wrote there"}
		})(&w)
		out := Next(w, testNow)
		if out.Next == nil || out.Next.Rejoin != nil || !slices.Contains(out.Next.HeldNodes, "db3") {
			t.Fatalf("%+v", out)
		}
		w.Record = *out.Next
		if out := Next(w, testNow); out.Next != nil {
			t.Errorf("the failed rejoin was restarted: %+v", out.Next)
		}
	})
}

func TestRejoin_ReclonesInsteadOfImpossibleRewindWithinLimit(t *testing.T) {
	for name, tt := range map[string]struct {
		edit func(*cluster.ErrantSummary, *cluster.RejoinPolicy)
		want cluster.RejoinMethod
	}{
		"at the limit":          {func(*cluster.ErrantSummary, *cluster.RejoinPolicy) {}, cluster.RejoinReclone},
		"a rewind is possible":  {func(s *cluster.ErrantSummary, _ *cluster.RejoinPolicy) { s.Undoable = true }, cluster.RejoinRewind},
		"above the limit":       {func(s *cluster.ErrantSummary, _ *cluster.RejoinPolicy) { s.RecloneBytes++ }, ""},
		"the size is unknown":   {func(s *cluster.ErrantSummary, _ *cluster.RejoinPolicy) { s.RecloneBytes = 0 }, ""},
		"possibly acknowledged": {func(s *cluster.ErrantSummary, _ *cluster.RejoinPolicy) { s.Unacknowledged = false }, ""},
		"the limit is not set":  {func(_ *cluster.ErrantSummary, p *cluster.RejoinPolicy) { p.RecloneLimit = 0 }, ""},
		"the policy is hold":    {func(_ *cluster.ErrantSummary, p *cluster.RejoinPolicy) { p.Unacknowledged = cluster.RejoinHold }, ""},
	} {
		report := cluster.ErrantSummary{ReportPath: "there", Unacknowledged: true, RecloneBytes: 1000}
		policy := cluster.RejoinPolicy{Unacknowledged: cluster.RejoinRewind, RecloneLimit: 1000}
		tt.edit(&report, &policy)
		w := newWorld(withDivergence("db3"), withErrantReport("db3", report))
		w.Settings.Rejoin = policy
		var got cluster.RejoinMethod
		if next := Next(w, testNow).Next; next != nil && next.Rejoin != nil {
			got = next.Rejoin.Method
		}
		if got != tt.want {
			t.Errorf("%s: the automatic rejoin has the method %q, want %q", name, got, tt.want)
		}
	}
}

func TestPlanRejoin_NamesRecloneForStoppedApplier(t *testing.T) {
	w := newWorld(editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Broken = true }))
	if p := PlanRejoin(w, cluster.Request{Kind: cluster.RequestRejoin, Node: "db3"}, testNow); p.Refusal == nil || p.Refusal.ID != "rejoin-of-broken-replica" {
		t.Errorf("the plan is %+v", p)
	}
}

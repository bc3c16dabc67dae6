package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func withBinlogReset(n cluster.NodeName, writable bool) worldOption {
	return editFact(n, func(f *cluster.Fact) {
		f.Server.Executed = mustParseGTID("0-1-5")
		f.Server.History = cluster.HistoryChange{ID: "x", What: "the binary log was reset", Writable: writable}
	})
}

// afterReset records a binary log reset of db1. The replicas' facts do not reflect it yet.
func afterReset(w *World) {
	withBinlogReset("db1", true)(w)
	w.Record = *Next(*w, testNow).Next
	editFact("db1", func(f *cluster.Fact) { f.Server.History = cluster.HistoryChange{} })(w)
}

func TestGTIDReset_IsRecordedInEveryPhase(t *testing.T) {
	for name, c := range map[string]worldOption{
		"steady":    editRecord(func(r *cluster.Record) { r.Required, r.EmptyBootstrapEpoch = mustParseGTID("0-1-90"), 5 }),
		"paused":    editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{} }),
		"rejoining": withRejoin("db3"),
		"electing": func(w *World) {
			electingAfterDb1(w)
			withPromise("db2", "0-1-100")(w)
			withPromise("db3", "0-1-100")(w)
		},
		"switchover": func(w *World) {
			w.Record.Phase, w.Record.Candidate = cluster.PhaseHandoff, "db2"
			editFact("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 5, At: mustParseGTID("0-1-5")} })(w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := Next(newWorld(withBinlogReset("db1", true), c), testNow).Next
			if r == nil || !r.HasOutdatedGTIDHistory("db2") || !r.HasOutdatedGTIDHistory("db3") || r.HasOutdatedGTIDHistory("db1") {
				t.Fatalf("the record becomes %+v", r)
			}
			if r.Primary == "db2" || r.Candidate != "" || len(r.CurrentAckQuorum().Members) > 0 || r.CurrentAckQuorum().Primary != "db1" ||
				!r.Required.IsZero() || r.EmptyBootstrapEpoch != 0 || r.Rejoin != nil {
				t.Errorf("the record still relies on the old history: %+v", r)
			}
		})
	}
}

func TestGTIDReset_OnReplicaPutsOnlyThatReplicaOnHold(t *testing.T) {
	w := newWorld(withBinlogReset("db3", false), rejoinPolicyIs(cluster.RejoinReclone), withPurgedSource("db3"))
	if out := Next(w, testNow); out.Next != nil {
		t.Errorf("the record changes: %s", out.Detail)
	}
	if p := PlanRejoin(w, cluster.Request{Node: "db3"}, testNow); p.Method != cluster.RejoinReclone || p.Donor != "db2" || p.Cause == "" {
		t.Errorf("the plan is %+v", p)
	}
	if _, ok := PreviewSwitchover(w.restrictToOneGTIDHistory(testNow), "db3", testNow); ok {
		t.Error("db3 could be promoted")
	}
}

func TestReplicaRestoredWithoutGTIDs_IsPutOnHold(t *testing.T) {
	restored := editFact("db3", func(f *cluster.Fact) { f.Server.Executed, f.Server.Replica = mustParseGTID(""), cluster.ReplicaFact{} })
	w := newWorld(restored, acknowledgedBy("db2"), rejoinPolicyIs(cluster.RejoinReclone))
	if out := Next(w, testNow); out.Next != nil {
		t.Errorf("the record changes: %s", out.Detail)
	}
	if hold := w.Record.GTIDHistoryMismatchReason("db3", w.fact("db3").Server); !strings.Contains(hold, "empty GTID state") {
		t.Errorf("the hold is %q", hold)
	}
	w.Record = cluster.Record{Epoch: 6, Phase: cluster.PhaseElecting, Quorums: []cluster.AckQuorum{{Members: w.Settings.DataNodes(), K: 1}}}
	if hold := w.Record.GTIDHistoryMismatchReason("db3", w.fact("db3").Server); hold != "" {
		t.Errorf("a cluster restored from one backup cannot elect: %s", hold)
	}
}

func TestGTIDReset_ElectionUsesOnlyOneHistory(t *testing.T) {
	replicas := func(w *World) { withPromise("db2", "0-1-100")(w); withPromise("db3", "0-1-100")(w) }
	restarted := func(w *World) {
		editFact("db1", func(f *cluster.Fact) { f.Server.Incarnation, f.Server.ID, f.ServingEpoch = "again", 1, 0 })(w)
		withPromise("db1", "0-1-5")(w)
	}
	forced := func(to cluster.NodeName) worldOption {
		return editRecord(func(r *cluster.Record) { r.Force, r.Candidate = true, to })
	}
	async := editRecord(func(r *cluster.Record) { r.Quorums[0].K = 0 })
	for name, tt := range map[string]struct {
		changes  []worldOption
		winner   cluster.NodeName
		required string
		outdated []cluster.NodeName
	}{
		"primary lost":               {[]worldOption{withStaleFact("db1")}, "", "", nil},
		"primary lost, asynchronous": {[]worldOption{withStaleFact("db1"), async}, "", "", nil},
		"primary restarted":          {[]worldOption{restarted}, "db1", "0-1-5", []cluster.NodeName{"db2", "db3"}},
		"forced, primary restarted":  {[]worldOption{restarted, forced("")}, "db1", "0-1-5", []cluster.NodeName{"db2", "db3"}},
		"forced, primary lost":       {[]worldOption{withStaleFact("db1"), forced("")}, "db2", "0-1-100", []cluster.NodeName{"db1"}},
		"forced to a replica":        {[]worldOption{restarted, forced("db3")}, "db3", "0-1-100", []cluster.NodeName{"db1"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(append([]worldOption{afterReset, electingAfterDb1, inPhase(cluster.PhaseElecting, testSettings().HandoffTimeout), replicas},
				tt.changes...)...)
			out := Next(w, testNow)
			if tt.winner == "" {
				if out.Next != nil {
					t.Fatalf("%s is promoted without the writes since the reset", out.Next.Primary)
				}
				return
			}
			r := out.Next
			if r == nil || r.Primary != tt.winner || r.Required.String() != tt.required || !slices.Equal(r.Reset.Outdated, tt.outdated) {
				t.Fatalf("%s: %+v", out.Detail, r)
			}
			if slices.ContainsFunc(r.CurrentAckQuorum().Members, r.HasOutdatedGTIDHistory) {
				t.Errorf("the ack set is %v", r.CurrentAckQuorum().Members)
			}
		})
	}
}

func TestGTIDReset_OutdatedReplicaDoesNotJoinAckSet(t *testing.T) {
	// This simulates a replica with an older agent, which resumes replication by itself.
	if out := Next(newWorld(afterReset, seenFrom("db1")), testNow); out.Next != nil {
		t.Errorf("the record changes: %s", out.Detail)
	}
}

func TestGTIDReset_RestrictsRejoinMethods(t *testing.T) {
	wait := func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }
	positionSet := editFact("db3", func(f *cluster.Fact) {
		f.Server.Executed, f.Server.Replica = mustParseGTID("0-1-3"), cluster.ReplicaFact{}
	})
	for name, tt := range map[string]struct {
		world   World
		request cluster.Request
		refused string
	}{
		"reclone":                      {newWorld(afterReset), cluster.Request{}, ""},
		"rewind":                       {newWorld(afterReset), cluster.Request{Method: cluster.RejoinRewind}, "--reclone"},
		"from an outdated donor":       {newWorld(afterReset), cluster.Request{To: "db2"}, "db2 cannot be the donor"},
		"while commits wait":           {newWorld(afterReset, wait), cluster.Request{}, "durability.alone"},
		"as is":                        {newWorld(afterReset, positionSet), cluster.Request{Method: cluster.RejoinAsIs}, ""},
		"as is, with the old position": {newWorld(afterReset), cluster.Request{Method: cluster.RejoinAsIs}, "0-1-6..100"},
		"as is, errant transactions":   {newWorld(withDivergence("db3")), cluster.Request{Method: cluster.RejoinAsIs}, "no other hold"},
	} {
		tt.request.Node = "db3"
		if p := PlanRejoin(tt.world, tt.request, testNow); (p.Refused == "") != (tt.refused == "") || !strings.Contains(p.Refused, tt.refused) {
			t.Errorf("%s: refused %q, want %q", name, p.Refused, tt.refused)
		}
	}
}

func TestGTIDReset_NodeKeepsOutdatedMarkUntilRepaired(t *testing.T) {
	for failed, outdated := range map[string]bool{"": false, "the copy broke off": true} {
		r := Next(newWorld(afterReset, withRejoin("db3"),
			editFact("db3", func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0", Failed: failed} })), testNow).Next
		if r == nil || r.HasOutdatedGTIDHistory("db3") != outdated || !r.HasOutdatedGTIDHistory("db2") {
			t.Errorf("failed %q: the record becomes %+v", failed, r)
		}
	}
}

func TestGTIDReset_RejoinLastsUntilFirstTransaction(t *testing.T) {
	broken := editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Broken, f.Server.Replica.Applier = true, false })
	for name, tt := range map[string]struct {
		executed           string
		changes            []worldOption
		ends, blocksOthers bool
	}{
		"empty GTID state":  {blocksOthers: true},
		"first transaction": {executed: "0-1-1", ends: true},
		"node lost":         {changes: []worldOption{withStaleFact("db3")}},
		"applier failed":    {changes: []worldOption{broken}},
	} {
		for _, method := range []cluster.RejoinMethod{cluster.RejoinAsIs, cluster.RejoinReclone} {
			w := newWorld(append([]worldOption{withRejoin("db3"), editFact("db3", func(f *cluster.Fact) {
				f.RejoinResult, f.Server.Executed = &cluster.RejoinResult{ID: "r0"}, mustParseGTID(tt.executed)
			})}, tt.changes...)...)
			w.Record.Rejoin.Method = method
			if ends := finishRejoin(w, testNow).Next != nil; ends != tt.ends {
				t.Errorf("%s, %s: the rejoin ends: %t, want %t", name, method, ends, tt.ends)
			}
			for n, want := range map[cluster.NodeName]bool{"db2": tt.blocksOthers, "db3": false} {
				if why := w.whyRejoinRefused(cluster.Request{Node: n, Method: cluster.RejoinReclone}, testNow); (why != nil && why.ID == "rejoin-in-progress") != want {
					t.Errorf("%s, %s: the refusal of a rejoin of %s is %q", name, method, n, why)
				}
			}
		}
	}
}

package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The primary is lost, and both replicas have errant transactions, so neither may promise.
func TestElection_RewindsWhenAllReplicasAreOnHold(t *testing.T) {
	undoable := cluster.ErrantSummary{What: "1 transaction", ReportPath: "there", Undoable: true}
	harmless := undoable
	harmless.NoDataChanged = true
	forced := editRecord(func(r *cluster.Record) { r.Force = true })
	acked := editRecord(func(r *cluster.Record) { r.Quorums[0].Members, r.Quorums[0].K = []cluster.NodeName{"db2", "db3"}, 1 })
	gone := func(w *World) { electingAfterDb1(w); delete(w.Facts, "db1") }
	both := func(l cluster.ErrantSummary) worldOption {
		return func(w *World) {
			for _, n := range []cluster.NodeName{"db2", "db3"} {
				withDivergence(n)(w)
				withErrantReport(n, l)(w)
			}
		}
	}

	received := func(n cluster.NodeName, at string) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID(at) })
	}
	for name, tt := range map[string]struct {
		world World
		want  string // the rejoin that should start; empty if none
		why   string // a substring of the expected detail
	}{
		"a forced election rewinds one replica": {newWorld(both(undoable), gone, forced), "rewind of db2", ""},
		"the replica that received more is rewound": {
			newWorld(both(undoable), gone, forced, received("db3", "0-1-120")), "rewind of db3", ""},
		"the requested replica is rewound": {
			newWorld(both(undoable), gone, forced, editRecord(func(r *cluster.Record) { r.Candidate = "db3" })), "rewind of db3",
			""},
		"the election waits for a replica that has not diverged": {
			newWorld(withDivergence("db3"), withErrantReport("db3", undoable), gone, forced), "", "waiting for the vote of db2"},
		"the second replica is rewound after the first fails": {
			newWorld(both(undoable), gone, forced, withRejoin("db2"), withRejoinResult("db2", "half-way")), "rewind of db3", ""},
		"one rewind at a time": {newWorld(both(undoable), gone, forced, withRejoin("db2")), "",
			"waiting for the reclone of db2 from db2, requested by bob"},
		"no rewind without force": {newWorld(both(undoable), gone), "",
			"only its own data may be elected"},
		"no force is needed if no data changed": {newWorld(both(harmless), gone, acked), "rewind of db2", ""},
		"no force is needed if the other replica's promise is not enough": {
			newWorld(withDivergence("db3"), withErrantReport("db3", harmless), gone, acked, withPromise("db2", "0-1-100")), "rewind of db3", ""},
		"held replicas are not rewound": {
			newWorld(both(harmless), gone, acked, editRecord(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db2", "db3"} })),
			"", "missing: db2 (server up), db3 (server up)"},
		"one rewind failed, and the other replica needs force": {
			newWorld(both(harmless), withErrantReport("db3", undoable), gone, acked, withRejoin("db2"), withRejoinResult("db2", "half-way")), "",
			"missing: db2 (server up), db3 (server up)"},
		"the operator requests a rewind": {
			newWorld(both(undoable), gone, withRequest(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3",
				Method: cluster.RejoinRewind, Epoch: 6})), "rewind of db3, requested by alice", ""},
		"a reclone request is refused with a remedy": {
			newWorld(both(undoable), gone, withRequest(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3",
				Method: cluster.RejoinReclone, Epoch: 6})), "", "baton failover --force"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			got, detail := "", out.Detail
			if out.Next != nil && out.Next.Rejoin != nil {
				got = out.Next.Rejoin.String()
			}
			if got != tt.want || !strings.Contains(detail, tt.why) {
				t.Errorf("got rejoin %q and detail %q", got, detail)
			}
		})
	}

	if o, ok := ForecastFailover(newWorld(both(undoable)), testNow); !ok || o.BlockReason == cluster.NoReason || o.ForcedWinner != "db2" {
		t.Errorf("unexpected forecast: %+v", o)
	}
}

// The winner's errant transactions cannot be undone, and the operator forces the election. MariaDB
// replicas never receive those transactions by replication.
func TestElection_ReplicasNeedRecloneIfDivergedNodeWins(t *testing.T) {
	w := newWorld(withDivergence("db2"), withErrantReport("db2", cluster.ErrantSummary{ReportPath: "there", UndoObstacle: "DDL"}), withStaleFact("db3"),
		electingAfterDb1, editRecord(func(r *cluster.Record) { r.Force = true }))
	delete(w.Facts, "db1")
	editFact("db2", func(f *cluster.Fact) {
		f.Errant, f.Server.Executed = mustParseGTID("0-2-101..101"), mustParseGTID("0-1-100,0-2-101")
		f.Promise = &cluster.Promise{Epoch: 6, Incarnation: f.Server.Incarnation, Executed: f.Server.Executed,
			Received: f.Server.Executed, Marker: 5}
	})(&w)

	out := Next(w, testNow)
	if out.Next == nil || out.Next.Primary != "db2" ||
		!out.Next.PrimaryOnly.Equal(mustParseGTID("0-2-101..101")) || out.Next.ForcedEpoch != 6 {
		t.Fatalf("%s %s: %+v", out.Why, out.Detail, out.Next)
	}
	other := cluster.ServerFact{State: cluster.ServerUp, Executed: mustParseGTID("0-1-100")}
	if why := out.Next.RecloneReason(other); why == "" {
		t.Error("db3 would replicate while permanently lacking transactions")
	}
	other.Executed = mustParseGTID("0-1-100,0-2-101") // after a reclone
	if why := out.Next.RecloneReason(other); why != "" {
		t.Errorf("a recloned server still needs a reclone: %s", why)
	}
	other = cluster.ServerFact{State: cluster.ServerUp, Flavor: "mysql",
		Executed: mustParseGTID("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5")}
	if why := out.Next.RecloneReason(other); why != "" {
		t.Errorf("a MySQL replica can replicate everything, but got: %s", why)
	}
}

// A node with errant transactions was elected but failed before it served. The next primary lacks
// those transactions, so no replica needs them.
func TestElection_ForgetsErrantGTIDsOfWinnerThatFailedBeforeServing(t *testing.T) {
	w := newWorld(withStaleFact("db3"), electingAfterDb1, editRecord(func(r *cluster.Record) {
		r.PrimaryOnly = mustParseGTID("0-3-101..101")
	}))
	editFact("db2", func(f *cluster.Fact) {
		f.Promise = &cluster.Promise{Epoch: 6, Incarnation: f.Server.Incarnation, Executed: f.Server.Executed, Received: f.Server.Executed, Marker: 5}
	})(&w)
	w.Record.Force = true
	out := Next(w, testNow)
	if out.Next == nil || out.Next.Primary != "db2" {
		t.Fatalf("%s %s: %+v", out.Why, out.Detail, out.Next)
	}
	if !out.Next.PrimaryOnly.IsZero() {
		t.Errorf("replicas that lack %s would be recloned from a primary that lacks it too", out.Next.PrimaryOnly)
	}
}

// withRejoinResult makes a node report the result of its rejoin.
func withRejoinResult(n cluster.NodeName, failed string) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0", Failed: failed} })
}

func TestAutomaticRewind_UndoesWriteProbesOfFormerPrimary(t *testing.T) {
	for _, policy := range []cluster.RejoinMethod{cluster.RejoinRewind, cluster.RejoinHold} {
		for _, isBatonOnly := range []bool{true, false} {
			w := newWorld(withDivergence("db3"), editFact("db3", func(f *cluster.Fact) {
				f.ErrantReport = cluster.ErrantSummary{ReportPath: "report", Undoable: true, BatonOnly: isBatonOnly}
				f.Commits = cluster.CommitWatch{Epoch: 4, After: f.Errant, HasAfter: true}
			}))
			w.Settings.Rejoin.Unacknowledged = policy
			if got := startAutomaticRejoin(w, testNow).Next != nil; got != (isBatonOnly && policy == cluster.RejoinRewind) {
				t.Errorf("policy %s, only probes: %t; a rejoin starts: %t", policy, isBatonOnly, got)
			}
		}
	}
}

func TestRewind_LateRefusalFallsBackToReclone(t *testing.T) {
	for name, tt := range map[string]struct {
		by                           string
		size, limit                  int64
		isOtherError, isAcknowledged bool
		wantHeld, wantReclone        bool
	}{
		"within the limit":      {size: 5, limit: 5, wantReclone: true},
		"not measured yet":      {limit: 5},
		"above the limit":       {size: 6, limit: 5},
		"no limit is set":       {wantHeld: true},
		"requested rewind":      {by: "bob", size: 5, limit: 5, wantHeld: true},
		"another error":         {isOtherError: true, size: 5, limit: 5, wantHeld: true},
		"possibly acknowledged": {isAcknowledged: true, size: 5, limit: 5, wantHeld: true},
	} {
		w := newWorld(withDivergence("db3"), withRejoinResult("db3", "refused"), withErrantReport("db3", cluster.ErrantSummary{
			ReportPath: "there", Undoable: true, Unacknowledged: !tt.isAcknowledged, RewindRefused: !tt.isOtherError, RecloneBytes: tt.size}))
		w.Settings.Rejoin = cluster.RejoinPolicy{Unacknowledged: cluster.RejoinRewind, RecloneLimit: tt.limit}
		w.Record.Rejoin = &cluster.Rejoin{ID: "r0", Node: "db3", Method: cluster.RejoinRewind, By: tt.by}
		w.Record = *finishRejoin(w, testNow).Next
		if isHeld := len(w.Record.HeldNodes) > 0; isHeld != tt.wantHeld {
			t.Errorf("%s: the node is held: %t", name, isHeld)
		}
		if next := startAutomaticRejoin(w, testNow).Next; (next != nil) != tt.wantReclone || next != nil && next.Rejoin.Method != cluster.RejoinReclone {
			t.Errorf("%s: the next record is %+v", name, next)
		}
	}
}

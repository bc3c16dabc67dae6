package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestHeldServersDoNotLeaveAClusterWithoutAWayOut: the primary is gone, and both replicas
// have transactions of their own, so that neither may promise.
func TestHeldServersDoNotLeaveAClusterWithoutAWayOut(t *testing.T) {
	undoable := cluster.ErrantSummary{What: "1 transaction", ReportPath: "there", Undoable: true}
	harmless := undoable
	harmless.NoDataChanged = true
	forced := record(func(r *cluster.Record) { r.Force = true })
	acked := record(func(r *cluster.Record) { r.Quorums[0].Members, r.Quorums[0].K = []cluster.NodeName{"db2", "db3"}, 1 })
	gone := func(w *World) { electingAfterDb1(w); delete(w.Facts, "db1") }
	both := func(l cluster.ErrantSummary) change {
		return func(w *World) {
			for _, n := range []cluster.NodeName{"db2", "db3"} {
				diverged(n)(w)
				lost(n, l)(w)
			}
		}
	}

	received := func(n cluster.NodeName, at string) change {
		return fact(n, func(f *cluster.Fact) { f.Server.Replica.Received = position(at) })
	}
	for name, tt := range map[string]struct {
		world World
		want  string // the rejoin that begins; empty: none
		why   string // a part of what is said instead
	}{
		"a person forces it: one of them is made fit": {newWorld(both(undoable), gone, forced), "rewind of db2", ""},
		"the one that has received more": {
			newWorld(both(undoable), gone, forced, received("db3", "0-1-120")), "rewind of db3", ""},
		"the one that was named": {
			newWorld(both(undoable), gone, forced, record(func(r *cluster.Record) { r.Candidate = "db3" })), "rewind of db3",
			""},
		"the other one is sound and promises in a moment": {
			newWorld(diverged("db3"), lost("db3", undoable), gone, forced), "", "db2 may promise, too"},
		"the first could not be undone: the other one": {
			newWorld(both(undoable), gone, forced, rejoins("db2"), rejoinedBy("db2", "half-way")), "rewind of db3", ""},
		"one at a time": {newWorld(both(undoable), gone, forced, rejoins("db2")), "",
			"reclone of db2 from db2, asked by bob comes first"},
		"nobody forces it": {newWorld(both(undoable), gone), "",
			"only its own data may be elected"},
		"no data changed, so nobody has to force it": {newWorld(both(harmless), gone, acked), "rewind of db2", ""},
		"nor where the other one is sound and not enough": {
			newWorld(diverged("db3"), lost("db3", harmless), gone, acked, promise("db2", "0-1-100")), "rewind of db3", ""},
		"a person wants both left alone": {
			newWorld(both(harmless), gone, acked, record(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db2", "db3"} })),
			"", "missing: db2 (server up), db3 (server up)"},
		"it has been tried, and the other one cannot be undone": {
			newWorld(both(harmless), lost("db3", undoable), gone, acked, rejoins("db2"), rejoinedBy("db2", "half-way")), "",
			"missing: db2 (server up), db3 (server up)"},
		"a person has one undone": {
			newWorld(both(undoable), gone, asked(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3",
				Method: cluster.RejoinRewind, Epoch: 6})), "rewind of db3, asked by alice", ""},
		"whoever asks for a copy is told what can be done then": {
			newWorld(both(undoable), gone, asked(cluster.Request{Kind: cluster.RequestRejoin, Node: "db3",
				Method: cluster.RejoinReclone, Epoch: 6})), "", "baton failover --force"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			got, said := "", out.Detail
			if out.Next != nil && out.Next.Rejoin != nil {
				got = out.Next.Rejoin.String()
			}
			if got != tt.want || !strings.Contains(said, tt.why) {
				t.Errorf("%q begins; it says %q", got, said)
			}
		})
	}

	if o, ok := IfPrimaryWereGone(newWorld(both(undoable)), noon); !ok || o.Stuck == cluster.NoReason || o.Forced != "db2" {
		t.Errorf("foretold is %+v", o)
	}
}

// TestWhoFollowsAServerThatWasElectedAsItWasNeedsACopyOfIt: what it alone had cannot be
// undone, a person forces the election, and MariaDB's replicas never get that from it.
func TestWhoFollowsAServerThatWasElectedAsItWasNeedsACopyOfIt(t *testing.T) {
	w := newWorld(diverged("db2"), lost("db2", cluster.ErrantSummary{ReportPath: "there", UndoObstacle: "DDL"}), silent("db3"),
		electingAfterDb1, record(func(r *cluster.Record) { r.Force = true }))
	delete(w.Facts, "db1")
	fact("db2", func(f *cluster.Fact) {
		f.Errant, f.Server.Executed = position("0-2-101..101"), position("0-1-100,0-2-101")
		f.Promise = &cluster.Promise{Epoch: 6, Incarnation: f.Server.Incarnation, Executed: f.Server.Executed,
			Received: f.Server.Executed, Marker: 5}
	})(&w)

	out := Next(w, noon)
	if out.Next == nil || out.Next.Primary != "db2" ||
		!out.Next.PrimaryOnly.Equal(position("0-2-101..101")) || out.Next.ForcedEpoch != 6 {
		t.Fatalf("%s %s: %+v", out.Why, out.Detail, out.Next)
	}
	other := cluster.ServerFact{State: cluster.ServerUp, Executed: position("0-1-100")}
	if why := out.Next.RecloneReason(other); why == "" {
		t.Error("db3 would follow, and lack a part for ever")
	}
	other.Executed = position("0-1-100,0-2-101") // a copy
	if why := out.Next.RecloneReason(other); why != "" {
		t.Errorf("a copy of it: %s", why)
	}
	other = cluster.ServerFact{State: cluster.ServerUp, Flavor: "mysql",
		Executed: position("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5")}
	if why := out.Next.RecloneReason(other); why != "" {
		t.Errorf("on MySQL it gets all of it: %s", why)
	}
}

// TestWhatNobodyServedWithIsAskedOfNobody: who had it alone was elected, and given up before it served. The next
// primary lacks it, and so may everybody.
func TestWhatNobodyServedWithIsAskedOfNobody(t *testing.T) {
	w := newWorld(silent("db3"), electingAfterDb1, record(func(r *cluster.Record) {
		r.PrimaryOnly = position("0-3-101..101")
	}))
	fact("db2", func(f *cluster.Fact) {
		f.Promise = &cluster.Promise{Epoch: 6, Incarnation: f.Server.Incarnation, Executed: f.Server.Executed, Received: f.Server.Executed, Marker: 5}
	})(&w)
	w.Record.Force = true
	out := Next(w, noon)
	if out.Next == nil || out.Next.Primary != "db2" {
		t.Fatalf("%s %s: %+v", out.Why, out.Detail, out.Next)
	}
	if !out.Next.PrimaryOnly.IsZero() {
		t.Errorf("whoever lacks %s is to get a copy of a server that lacks it, too", out.Next.PrimaryOnly)
	}
}

// rejoinedBy has a node say what came of the rejoin that it was asked for.
func rejoinedBy(n cluster.NodeName, failed string) change {
	return fact(n, func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r0", Failed: failed} })
}

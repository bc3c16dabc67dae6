package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// errantOn gives a replica errant transactions that can be undone, and gives every server a unique
// server_id.
func errantOn(n cluster.NodeName, gtids string, audit cluster.ErrantSummary) worldOption {
	return func(w *World) {
		withDivergence(n)(w)
		audit.ReportPath, audit.Undoable = "report.txt", true
		editFact(n, func(f *cluster.Fact) { f.Errant, f.ErrantReport = mustParseGTID(gtids), audit })(w)
		for i, name := range w.Settings.DataNodes() {
			editFact(name, func(f *cluster.Fact) { f.Server.ID = uint32(i + 1) })(w)
		}
	}
}

func rejoinPolicyIs(m cluster.RejoinMethod) worldOption {
	return func(w *World) { w.Settings.Rejoin = cluster.RejoinPolicy{Acknowledged: m, Unacknowledged: m} }
}

func TestAutomaticRejoin_SkippedIfDataMayBeNeeded(t *testing.T) {
	otherDiverged := errantOn("db2", "0-2-101..101", cluster.ErrantSummary{WrittenAsReplica: true})
	otherHeld := editRecord(func(r *cluster.Record) { r.HeldNodes = []cluster.NodeName{"db2"} })
	elected := editRecord(func(r *cluster.Record) { r.Required = mustParseGTID("0-3-40") })
	for name, tt := range map[string]struct {
		world  World
		begins bool
	}{
		"last candidate, written on the replica": {
			newWorld(otherDiverged, otherHeld, errantOn("db3", "0-3-101..101", cluster.ErrantSummary{WrittenAsReplica: true})), true},
		"last candidate, written by the primary": {
			newWorld(otherDiverged, otherHeld, errantOn("db3", "0-1-5..100", cluster.ErrantSummary{WrittenAsReplica: true})), false},
		"last candidate, written by a third server": {
			newWorld(otherDiverged, otherHeld, errantOn("db3", "0-2-5..100", cluster.ErrantSummary{WrittenAsReplica: true})), false},
		"last candidate, server_id is not unique": {
			newWorld(otherDiverged, otherHeld, errantOn("db3", "0-3-101..101", cluster.ErrantSummary{WrittenAsReplica: true}),
				editFact("db2", func(f *cluster.Fact) { f.Server.ID = 3 })), false},
		"no data changed, written by the primary": {
			newWorld(errantOn("db3", "0-1-5..100", cluster.ErrantSummary{NoDataChanged: true})), false},
		"rewind policy, written by the primary": {
			newWorld(errantOn("db3", "0-1-5..100", cluster.ErrantSummary{WrittenAsReplica: true}), rejoinPolicyIs(cluster.RejoinRewind)), false},
		"reclone policy, written by the primary": {
			newWorld(errantOn("db3", "0-1-5..100", cluster.ErrantSummary{WrittenAsReplica: true}), rejoinPolicyIs(cluster.RejoinReclone)), false},
		"unacknowledged, but the primary was elected with them": {
			newWorld(elected, errantOn("db3", "0-3-40", cluster.ErrantSummary{Unacknowledged: true}), rejoinPolicyIs(cluster.RejoinRewind)), false},
		"unacknowledged tail of the previous primary": {
			newWorld(elected, errantOn("db3", "0-3-41..42", cluster.ErrantSummary{Unacknowledged: true}), rejoinPolicyIs(cluster.RejoinRewind)), true},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if begins := out.Next != nil && out.Next.Rejoin != nil; begins != tt.begins {
				t.Errorf("a rejoin begins: %t, want %t (%s)", begins, tt.begins, out.Detail)
			}
		})
	}
}

func TestAutomaticRejoin_WaitsOnlyIfReplicasCannotUsePrimary(t *testing.T) {
	login := func(s cluster.HealthState, by ...cluster.NodeName) worldOption {
		return seenAs("db1", cluster.NodeView{Login: cluster.LoginResult{State: s}}, by...)
	}
	primary := func(edit func(*cluster.Fact)) worldOption { return editFact("db1", edit) }
	clientsCannotConnect := primary(func(f *cluster.Fact) {
		f.Conditions = append(f.Conditions, cluster.Condition{Reason: cluster.NoNewConnections, Detail: "the VIP refuses connections"})
	})
	manualFailover := func(w *World) { w.Settings.ManualFailover = true }
	for name, tt := range map[string]struct {
		with   []worldOption
		begins bool
	}{
		"only clients cannot connect":      {nil, true},
		"the diverged node cannot connect": {[]worldOption{login(cluster.HealthDown, "db3")}, true},
		"a replica cannot connect":         {[]worldOption{login(cluster.HealthDown, "db2")}, false},
		"the primary hangs":                {[]worldOption{primary(func(f *cluster.Fact) { f.Server.State = cluster.ServerHung })}, false},
		"the primary is overloaded":        {[]worldOption{primary(func(f *cluster.Fact) { f.Server.BusyReason = "many running threads" })}, false},
		"a failover is pending":            {[]worldOption{manualFailover, primary(func(f *cluster.Fact) { f.Server.WriteError = "disk full" })}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(append([]worldOption{errantOn("db3", "0-3-41..42", cluster.ErrantSummary{Unacknowledged: true}),
				rejoinPolicyIs(cluster.RejoinRewind), login(cluster.HealthUp, "db2", "db3"), clientsCannotConnect}, tt.with...)...)
			out := Next(w, testNow)
			if begins := out.Next != nil && out.Next.Rejoin != nil; begins != tt.begins {
				t.Errorf("a rejoin begins: %t, want %t (%s: %s)", begins, tt.begins, out.Why, out.Detail)
			}
		})
	}
}

func TestPlanRejoin_ReclonesIfRewindWouldDeleteRowsThatPrimaryHas(t *testing.T) {
	w := newWorld(errantOn("db3", "0-1-5..100", cluster.ErrantSummary{WrittenAsReplica: true}), rejoinPolicyIs(cluster.RejoinRewind))
	if p := PlanRejoin(w, cluster.Request{Node: "db3", Method: cluster.RejoinRewind}, testNow); !strings.Contains(p.Refused, "--reclone") {
		t.Errorf("a rewind would delete rows that the primary has: %+v", p)
	}
	if p := PlanRejoin(w, cluster.Request{Node: "db3"}, testNow); p.Method != cluster.RejoinReclone || p.Refused != "" {
		t.Errorf("without a method the plan is %+v, want a reclone", p)
	}
}

func TestPlanRejoin_RefusesRewindIfNewWritesAreNotAnalyzedYet(t *testing.T) {
	w := newWorld(errantOn("db3", "0-3-101", cluster.ErrantSummary{WrittenAsReplica: true}), editFact("db3", func(f *cluster.Fact) {
		f.Server.Executed = mustParseGTID("0-1-100,0-3-105")
		f.ErrantReport.Undoable, f.ErrantReport.UndoObstacle = false, "0-3-102 came after the first of them"
	}))
	p := PlanRejoin(w, cluster.Request{Node: "db3", Method: cluster.RejoinRewind}, testNow)
	if !strings.Contains(p.Refused, "0-3-102..105") || !strings.Contains(p.Refused, "again") || strings.Contains(p.Refused, "reclone") {
		t.Errorf("refused: %q, want the advice to wait for the audit", p.Refused)
	}
}

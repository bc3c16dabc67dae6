package reconcile

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestAServersDataIsReplacedOnlyOnceNobodyCountsOnIt(t *testing.T) {
	reclone := func(in *Input) {
		in.Record.Rejoin = &cluster.Rejoin{ID: "r1", Node: "db2", Method: cluster.RejoinReclone, Donor: "db3"}
	}
	left := func(in *Input) {
		in.Record.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db3"}, K: 1}}
	}
	stopped := server(func(s *cluster.ServerFact) { s.State = cluster.ServerStopped })
	held := own(func(f *cluster.Fact) { f.HoldReason = "it has transactions that the primary does not" })
	async := func(in *Input) { in.Settings.Durability = cluster.Async; left(in); in.Record.Quorums[0].K = 0 }
	electing := phase(cluster.PhaseElecting, 6, "", "db1")
	shut := host(func(h *Host) { h.Gate = GateClosed })
	for name, tt := range map[string]struct {
		in    Input
		steps string
	}{
		"a member of the ack set stops receiving first": {replicaOf(reclone), "stop-replication"},
		"and waits until it has left the set":           {replicaOf(reclone, detached), ""},
		"it is counted on as one that joins, too": {
			replicaOf(reclone, left, detached, func(in *Input) { in.Record.Joining = "db2" }), ""},
		"one that still receives stops": {replicaOf(reclone, left), "stop-replication"},
		"one that would acknowledge switches that off": {
			replicaOf(reclone, left, detached, server(func(s *cluster.ServerFact) { s.Replica.SemiSync = true })),
			"semi-replica off"},
		"then it gets its data": {
			replicaOf(reclone, left, detached), "reclone db3"},
		"so does a server that does not run, and it is not started before": {
			replicaOf(reclone, left, stopped, shut, host(func(h *Host) { h.Startable = true })), "reclone db3"},
		"another node's rejoin is none of its business": {
			replicaOf(reclone, func(in *Input) { in.Record.Rejoin.Node = "db3" }), ""},
		"once it has done its part it follows": {
			replicaOf(reclone, left, detached, own(func(f *cluster.Fact) { f.RejoinResult = &cluster.RejoinResult{ID: "r1"} })),
			"follow db1"},
		"one that a primary of before still counts on takes part in the election": {
			replicaOf(reclone, detached, electing, func(in *Input) {
				in.Peers = nil
			}), "probe-addresses promise"},
		"a copy goes on during an election that does not need it": {
			replicaOf(reclone, left, stopped, shut, electing), "reclone db3"},
		"so does that of a diverged server": {
			replicaOf(reclone, left, detached, held, shut, electing), "reclone db3"},
		"in async mode its data may be the best there is: it stops": {
			replicaOf(reclone, async, detached, electing), "probe-addresses promise"},
		"in async mode one without a server has nothing to lose": {
			replicaOf(reclone, async, stopped, shut, electing), "reclone db3"},
		"the primary never": {
			primaryOf(func(in *Input) {
				in.Record.Rejoin = &cluster.Rejoin{ID: "r1", Node: "db1", Method: cluster.RejoinReclone}
			}),
			""},
		"a rewind needs a server that runs": {
			replicaOf(reclone, left, stopped, shut, host(func(h *Host) { h.Startable = true }),
				func(in *Input) { in.Record.Rejoin.Method = cluster.RejoinRewind }), "start-server"},
		"what its server has beyond the primary is undone": {
			replicaOf(reclone, left, detached, held, shut, func(in *Input) { in.Record.Rejoin.Method = cluster.RejoinRewind }),
			"rewind db1"},
		"in an election too, whoever counts on it: held, it gives no word": {
			replicaOf(reclone, detached, held, shut, electing, func(in *Input) { in.Record.Rejoin.Method = cluster.RejoinRewind }),
			"rewind"},
		"where commits wait for it, it never leaves the set: it is undone there": {
			replicaOf(reclone, detached, held, shut, func(in *Input) {
				in.Record.Rejoin.Method = cluster.RejoinRewind
				in.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait
			}), "rewind db1"},
		"it is undone there, and its agent died before it could say so": {
			replicaOf(reclone, detached, func(in *Input) {
				in.Record.Rejoin.Method = cluster.RejoinRewind
				in.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait
			}), "rewind db1"},
		"a copy waits for an election that may need what it replaces": {
			replicaOf(reclone, detached, held, shut, electing), "probe-addresses"},
		"a way back that a later version knows changes nothing here": {
			replicaOf(reclone, left, func(in *Input) { in.Record.Rejoin.Method = "time-travel" },
				server(func(s *cluster.ServerFact) { s.Replica.SemiSync = false; s.Replica.Started = false })), "follow db1"},
	} {
		t.Run(name, func(t *testing.T) {
			if text := stepsOf(tt.in); text != tt.steps {
				t.Errorf("steps %q, want %q (waits: %s)", text, tt.steps, Next(tt.in).Waits)
			}
		})
	}
}

// TestWhoHasSomethingAloneGivesItsWordOnlyAsTheLastResort: a person has forced the
// election, and what it alone has cannot be undone.
func TestWhoHasSomethingAloneGivesItsWordOnlyAsTheLastResort(t *testing.T) {
	diverged := own(func(f *cluster.Fact) {
		f.Errant, f.HoldReason, f.ErrantReport = position("0-2-101"), "it has what the primary lacks",
			cluster.ErrantSummary{ReportPath: "there", UndoObstacle: "DDL"}
	})
	force := func(in *Input) { in.Record.Force = true }
	electing := phase(cluster.PhaseElecting, 6, "", "db1")
	for name, tt := range map[string]struct {
		in       Input
		promises bool
	}{
		"nobody forces it":   {replicaOf(detached, electing, diverged), false},
		"a person forces it": {replicaOf(detached, electing, diverged, force), true},
		"it can be undone": {replicaOf(detached, electing, diverged, force,
			own(func(f *cluster.Fact) { f.ErrantReport = cluster.ErrantSummary{ReportPath: "there", Undoable: true} })), false},
		"undoing it failed": {replicaOf(detached, electing, diverged, force, func(in *Input) {
			in.Record.Rejoin = &cluster.Rejoin{ID: "r1", Node: "db2", Method: cluster.RejoinRewind}
			in.Own.ErrantReport, in.Own.RejoinResult = cluster.ErrantSummary{ReportPath: "there", Undoable: true},
				&cluster.RejoinResult{ID: "r1", Failed: "a row is another"}
		}), true},
		"it is half undone": {replicaOf(detached, electing, diverged, force,
			host(func(h *Host) { h.Rewinding = "a rewind is not finished" })), false},
		"its data is half replaced": {replicaOf(detached, electing, diverged, force,
			host(func(h *Host) { h.Unfinished = "a copy is not in place" })), false},
		"it waits for something else": {replicaOf(detached, electing, force, own(func(f *cluster.Fact) { f.HoldReason = "x" })),
			false},
		"on MySQL nothing can be undone": {replicaOf(detached, electing, diverged, force,
			own(func(f *cluster.Fact) { f.ErrantReport = cluster.ErrantSummary{} }), server(func(s *cluster.ServerFact) { s.Flavor = "mysql" })),
			true},
	} {
		if got := strings.Contains(stepsOf(tt.in), "promise"); got != tt.promises {
			t.Errorf("%s: its steps are %q", name, stepsOf(tt.in))
		}
	}
}

// TestWhoCanNeverFollowDoesNotTryForEver: the server's own message, which says why, would
// be gone with each attempt.
func TestWhoCanNeverFollowDoesNotTryForEver(t *testing.T) {
	purged := server(func(s *cluster.ServerFact) {
		s.Replica = cluster.ReplicaFact{Source: "db1", Error: "1236: purged", Purged: true}
	})
	if got := stepsOf(replicaOf(purged)); got != "" {
		t.Errorf("steps %q", got)
	}
	if got := stepsOf(replicaOf(purged, phase(cluster.PhaseSteady, 6, "db3", "db1"),
		func(in *Input) { in.Peers["db3"] = in.Peers["db1"] })); !strings.Contains(got, "follow db3") {
		t.Errorf("another primary may still have those logs: steps %q", got)
	}
}

func stepsOf(in Input) string {
	var all []string
	for _, s := range Next(in).Steps {
		all = append(all, s.String())
	}
	return strings.Join(all, " ")
}

// TestWhatAServerHasAloneIsRememberedOverRestarts: after a loss of power there is no
// primary to compare it with.
func TestWhatAServerHasAloneIsRememberedOverRestarts(t *testing.T) {
	in := replicaOf(detached, phase(cluster.PhaseElecting, 6, "", "db1"),
		server(func(s *cluster.ServerFact) { s.Executed = position("0-1-100,0-2-105") }))
	known := Divergence{Errant: position("0-2-101..105")} // by an agent before this one
	if got := known.Look(in).Errant; !got.Equal(known.Errant) {
		t.Errorf("it is %s", got)
	}
	in.Own.Server.Incarnation, in.Own.Server.Executed = "s2", position("0-1-100,0-2-103")
	if got := known.Look(in).Errant; !got.Equal(position("0-2-101..103")) {
		t.Errorf("crash recovery dropped the rest, and it is %s", got)
	}
	in.Own.Server.Executed = position("0-1-100,0-2-90")
	if got := known.Look(in).Errant; !got.IsZero() {
		t.Errorf("its data is another server's now, and it is %s", got)
	}
}

// A copy that is under way is not begun anew because the record changed: only
// another request, or another donor, is another step.
func TestACopyGoesOnOverChangesOfTheRecord(t *testing.T) {
	a := Step{Kind: Reclone, Lane: LaneServer, Node: "db3", Asked: "r1"}
	b := a
	b.Asked = "r2"
	if a.Key() == b.Key() || a.Key() != (Step{Kind: Reclone, Node: "db3", Asked: "r1"}).Key() {
		t.Error("the key of the step")
	}
}

// TestWhoCountsGoesOnReceivingWhileNobodyCanTakeItOut: it stops at once when the store answers.
func TestWhoCountsGoesOnReceivingWhileNobodyCanTakeItOut(t *testing.T) {
	in := replicaOf(own(func(f *cluster.Fact) { f.HoldReason = "it has transactions that the primary does not" }))
	for _, silent := range []bool{true, false} {
		in.StoreSilent = silent
		if stops := Next(in).Has(StopReplication); stops == silent {
			t.Errorf("the store is silent: %t, and it stops receiving: %t", silent, stops)
		}
	}
}

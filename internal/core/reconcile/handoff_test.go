package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// handingOver is db1's term at epoch 6, which it hands over to db2 while db3
// still follows db1. All three have everything.
func handingOver(in Input, changes ...change) Input {
	phase(cluster.PhaseHandoff, 6, "db1", "")(&in)
	in.Settings.HandoffTimeout = 10 * time.Second
	in.Record.Candidate, in.Host.Done[BeginLog] = "db2", 6
	in.Record.Quorums = []cluster.AckQuorum{{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}
	in.Peers["db1"] = cluster.Fact{Node: "db1", Epoch: 6, ServingEpoch: 6,
		Server: cluster.ServerFact{State: cluster.ServerUp, Executed: position("0-1-100")}}
	for _, n := range []cluster.NodeName{"db2", "db3"} {
		in.Peers[n] = cluster.Fact{Node: n, Server: cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true,
			Executed: position("0-1-100"), Replica: following("db1")}}
	}
	delete(in.Peers, in.Self)
	if in.Self == "db1" {
		in.Lease = lease.Lease{Epoch: 6, Until: noon.Add(500 * time.Millisecond)}
	}
	return with(in, changes)
}

func following(n cluster.NodeName) cluster.ReplicaFact {
	return cluster.ReplicaFact{Source: n, Started: true, Receiver: true, Applier: true, SemiSync: true,
		Received: position("0-1-100")}
}

// lostItsOwn says that n, once primary with server id 3, has lost what it wrote
// then, and that the present primary has it.
func lostItsOwn(n cluster.NodeName) change {
	return func(in *Input) {
		if in.Self == "db1" {
			in.Own.Server.Executed = position("0-1-100,0-3-90")
		}
		for _, name := range []cluster.NodeName{"db1", n} {
			f, known := in.Peers[name]
			if !known {
				continue
			}
			if name == "db1" {
				f.Server.Executed = position("0-1-100,0-3-90")
			} else {
				f.Server.ID = 3
			}
			in.Peers[name] = f
		}
	}
}

// sites says where db1, db2 and db3 are, and that commits are to be at another site.
func sites(at ...string) change {
	return func(in *Input) {
		in.Settings.AcrossSites = true
		in.Settings.Nodes = slices.Clone(in.Settings.Nodes)
		for i, site := range at {
			in.Settings.Nodes[i].Site = site
		}
	}
}

func acks(members ...cluster.NodeName) change {
	return func(in *Input) { in.Record.Quorums[0].Members = members }
}

func peer(n cluster.NodeName, edit func(*cluster.Fact)) change {
	return func(in *Input) { f := in.Peers[n]; edit(&f); in.Peers[n] = f }
}

// TestHandoff holds what each node of a planned switch does before the role
// moves.
func TestHandoff(t *testing.T) {
	third := func(changes ...change) Input {
		in := replicaOf()
		in.Self, in.Own.Node = "db3", "db3"
		return handingOver(in, changes...)
	}

	moved := peer("db3", func(f *cluster.Fact) { f.Server.Replica = following("db2") })
	drained := peer("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 6, At: position("0-1-110")} })
	stopped := server(func(s *cluster.ServerFact) { s.Replica.Started, s.Replica.Receiver = false, false })
	for name, tt := range map[string]struct {
		in    Input
		steps string
		waits string
	}{
		// The primary.
		"writes go on until the other replica has moved": {handingOver(primaryOf()), "", "db3 move to db2 first"},
		"the other replica has moved: it drains":         {handingOver(primaryOf(), moved), "drain", ""},
		"the other replica does not move: it drains all the same": {
			handingOver(primaryOf(), func(in *Input) { in.PhaseAt = noon.Add(-time.Second) }), "drain", ""},
		"it drains already: it does not go back to waiting": {
			handingOver(primaryOf(), server(func(s *cluster.ServerFact) { s.ReadOnly = true })), "drain", ""},
		"clients go on writing until the candidate has applied what there was before": {
			handingOver(primaryOf(), moved, func(in *Input) { in.Begun = position("0-1-105") }), "",
			"db2 has to apply 0-1-101..105 first"},
		"one that only observes is not waited for": {
			handingOver(primaryOf(), peer("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })), "drain", ""},
		"one whose server is down is not waited for": {
			handingOver(primaryOf(), peer("db3", func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped })), "drain",
			""},
		"one that is held is not waited for": {
			handingOver(primaryOf(), peer("db3", func(f *cluster.Fact) { f.HoldReason = "errant" })), "drain", ""},
		"the candidate does not acknowledge, so the other one stays": {
			handingOver(primaryOf(), peer("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })), "drain", ""},
		"one that lost what it wrote itself is not waited for": {
			handingOver(primaryOf(), lostItsOwn("db3")), "drain", ""},
		"one that was never heard is not waited for": {
			handingOver(primaryOf(), func(in *Input) { delete(in.Peers, "db3") }), "drain", ""},
		"one that has moved but does not receive yet is waited for": {
			handingOver(primaryOf(), moved, peer("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })), "",
			"db3 move to db2 first"},

		// The other replica.
		"it stops receiving from the old primary": {third(), "stop-replication", ""},
		"it applies what it received before it moves": {
			third(stopped, server(func(s *cluster.ServerFact) { s.Replica.Received = position("0-1-103") })), "apply 0-1-103",
			""},
		"it has more than the candidate so far, and waits": {
			third(stopped, server(func(s *cluster.ServerFact) { s.Executed = position("0-1-104") })), "",
			"db2 has not applied 0-1-101..104 yet"},
		"the candidate has all of it: it moves": {third(stopped), "follow db2 on", ""},
		"it has moved": {
			third(server(func(s *cluster.ServerFact) { s.Replica = following("db2") })), "", ""},
		"two acknowledgements per commit: it stays, for commits wait for it": {
			third(func(in *Input) { in.Record.Quorums[0].K = 2 }), "", ""},
		"the candidate's acknowledgement does not count: it stays": {
			third(func(in *Input) { in.Record.Quorums[0].Members = []cluster.NodeName{"db3"} }), "", ""},
		"the candidate does not acknowledge yet: it stays": {
			third(peer("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })), "", ""},
		"the candidate is not connected: it stays": {
			third(peer("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })), "", ""},
		"nobody's acknowledgement counts: it moves": {
			third(func(in *Input) { in.Record.Quorums[0].Members = nil }), "stop-replication", ""},
		"it follows somebody else: that is not touched now": {
			third(server(func(s *cluster.ServerFact) { s.Replica.Source = "db9" })), "", ""},

		"it lost what it wrote itself, and gets that back where it is": {third(func(in *Input) {
			lostItsOwn("db3")(in)
			in.Own.Server.ID = 3
		}), "", ""},
		"what it wrote itself is all there: it moves": {third(func(in *Input) {
			lostItsOwn("db3")(in)
			in.Own.Server.ID, in.Own.Server.Executed = 3, position("0-1-100,0-3-90")
		}), "stop-replication", ""},

		// Every commit is to be at another site.
		"the candidate is next to the primary, and another one acknowledges elsewhere: that one stays": {
			third(sites("a", "a", "b"), acks("db3")), "", ""},
		"and nobody waits for it to move": {handingOver(primaryOf(), sites("a", "a", "b"), acks("db3")), "drain", ""},
		"the candidate is elsewhere, and those next to the old primary acknowledge to it from the beginning": {
			third(sites("a", "b", "a"), acks("db2"), stopped), "follow db2 on", ""},
		"the candidate is next to this one, so others do": {
			third(sites("a", "b", "b"), acks("db2", "db3"), stopped), "follow db2", ""},

		// The candidate.
		"the candidate begins a new log while there is time": {
			handingOver(replicaOf(), host(func(h *Host) { h.Done[BeginLog] = 5 })), "probe-addresses begin-log", ""},
		"the candidate follows on until the position is final": {handingOver(replicaOf()), "probe-addresses", ""},
		"commits wait on the old primary for an acknowledgement that got lost: it is repeated": {
			handingOver(replicaOf(), peer("db1", func(f *cluster.Fact) {
				f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77
			})), "probe-addresses ack-again", ""},
		"the candidate applies the final position": {handingOver(replicaOf(), drained),
			"probe-addresses apply 0-1-110", ""},
		"it has the final position": {
			handingOver(replicaOf(), drained, server(func(s *cluster.ServerFact) { s.Executed = position("0-1-110") })),
			"probe-addresses", ""},
		"a final position of another handoff is not taken for one": {
			handingOver(replicaOf(), peer("db1", func(f *cluster.Fact) {
				f.FinalPosition = &cluster.Position{Epoch: 4, At: position("0-1-90")}
			})), "probe-addresses", ""},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Next(tt.in)
			var steps []string
			for _, s := range plan.Steps {
				steps = append(steps, s.String())
			}
			if got := strings.Join(steps, " "); got != tt.steps {
				t.Errorf("steps %q, want %q (%s)", got, tt.steps, plan.Waits)
			}
			if tt.waits != "" && plan.Waits != tt.waits {
				t.Errorf("waits for %q, want %q", plan.Waits, tt.waits)
			}
		})
	}
}

// TestAnAcknowledgementThatIsBeingRepeatedIsNotBegunAgain by every new reading that
// says the same: the source would hear none of them.
func TestAnAcknowledgementThatIsBeingRepeatedIsNotBegunAgain(t *testing.T) {
	under := Step{Lane: LaneServer, Kind: AckAgain, Epoch: 76}
	stuck := peer("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck, f.Server.ReadCount = true, 77 })
	for name, in := range map[string]Input{
		"a replica":                  replicaOf(stuck, running(under)),
		"the candidate of a handoff": handingOver(replicaOf(), stuck, running(under)),
	} {
		if plan := Next(in); !slices.ContainsFunc(plan.Steps, func(s Step) bool { return s.Key() == under.Key() }) {
			t.Errorf("%s: wanted are %v", name, plan.Steps)
		}
	}
}

// TestPlannedPromotionTakesTheLeaseEarly: the candidate of a planned switch was
// shown to hold everything; the one of a failover was not.
func TestPlannedPromotionTakesTheLeaseEarly(t *testing.T) {
	promoting := func(planned bool, changes ...change) Input {
		return replicaOf(append([]change{phase(cluster.PhasePromoting, 7, "db2", "db1"), func(in *Input) {
			in.Record.Planned, in.Record.Required = planned, position("0-1-100")
			in.Host.Done[ProbeAddresses] = 7
			cutOff("db1", "db3")(in)
		}}, changes...)...)
	}

	if plan := Next(promoting(true)); plan.Lease != 7 {
		t.Errorf("planned: lease of epoch %d wanted while it prepares, want 7", plan.Lease)
	}
	if plan := Next(promoting(false)); plan.Lease != 0 {
		t.Errorf("failover: lease of epoch %d wanted while it prepares, want none", plan.Lease)
	}
}

// TestAPromotionGoesOnOnceItHasCutTheSourceOff: clients wait for it.
func TestAPromotionGoesOnOnceItHasCutTheSourceOff(t *testing.T) {
	promoting := func(changes ...change) Step {
		plan := Next(replicaOf(append([]change{phase(cluster.PhasePromoting, 7, "db2", "db1"), func(in *Input) {
			in.Record.Required = position("0-1-100")
			in.Host.Done[ProbeAddresses] = 7
		}}, changes...)...))
		i := slices.IndexFunc(plan.Steps, func(s Step) bool { return s.Kind == Promote })
		if i < 0 {
			t.Fatalf("it is not promoted: %v, %s", plan.Steps, plan.Waits)
		}
		return plan.Steps[i]
	}

	before := promoting()
	after := promoting(func(in *Input) { in.Host.Blocked = []cluster.NodeName{"db1"} })
	if before.Node != "db1" || after.Node != "" || before.Key() != after.Key() {
		t.Errorf("%s becomes %s", before.Key(), after.Key())
	}
}

package node

import (
	"errors"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// hasSaid returns a node that has written a fact at the beginning of a phase, and that fact.
func hasSaid(phase cluster.Phase) (*Node, cluster.Fact) {
	n := &Node{Self: "db2", Agent: "a", Settings: cluster.Settings{Lease: time.Second, HeartbeatInterval: time.Second}, Board: NewBoard()}
	n.links.all = true
	n.Board.SawRecord(cluster.Record{Epoch: 2, Phase: phase, Primary: "db1",
		Quorums: []cluster.AckQuorum{{Members: []cluster.NodeName{"db2"}}}}, 1, cluster.Instant(time.Hour))
	f := *n.publish(n.Own(), n.Board.PhaseAt)
	n.Board.SawFact(n.Self, f, 2, n.Board.PhaseAt)
	return n, f
}

func TestWhileClientsWaitOnlyWhatIsAwaitedIsWritten(t *testing.T) {
	gate := func(f *cluster.Fact) { f.Gate = "closed" }
	for name, tt := range map[string]struct {
		phase   cluster.Phase
		after   time.Duration
		news    func(*cluster.Fact)
		written bool
	}{
		"a promise":               {cluster.PhaseElecting, 0, func(f *cluster.Fact) { f.Promise = &cluster.Promise{} }, true},
		"a server that has died":  {cluster.PhasePromoting, 0, func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped }, true},
		"the gate in an election": {cluster.PhaseElecting, 0, gate, false},
		"the gate in a promotion": {cluster.PhasePromoting, 0, gate, false},
		"in one that takes long":  {cluster.PhasePromoting, rushLasts, gate, true},
		"while clients write":     {cluster.PhaseSteady, 0, gate, true},
	} {
		n, f := hasSaid(tt.phase)
		tt.news(&f)
		if written := n.publish(f, n.Board.PhaseAt.Add(tt.after)) != nil; written != tt.written {
			t.Errorf("%s: written is %t", name, written)
		}
	}
}

// The clients of the old primary wait until it has read that the new one has the addresses.
func TestANewPrimarySaysAtOnceThatItHasTheAddresses(t *testing.T) {
	for _, addresses := range [][]string{nil, {"10.0.0.50", "fd00::50"}} {
		n, f := hasSaid(cluster.PhasePromoting)
		n.Host.Addresses = len(addresses)

		for bound := range len(addresses) + 1 {
			f.ServingEpoch, f.Addresses = 2, addresses[:bound]
			if written := n.publish(f, n.Board.PhaseAt) != nil; written != (bound == len(addresses)) {
				t.Errorf("with %d of %d addresses written is %t", bound, len(addresses), written)
			}
		}
	}
}

// Beats say something only of the very fact that their agent has written.
func TestAFactThatTheStoreHasLostIsWrittenAtTheNextBeat(t *testing.T) {
	for name, lose := range map[string]func(*Board){
		"an earlier agent's came late": func(b *Board) { b.SawFact("db2", cluster.Fact{Agent: "z"}, 3, b.PhaseAt) },
		"it was deleted":               func(b *Board) { delete(b.Facts, "db2") },
		"it was written over":          func(b *Board) { b.CannotRead("fact/db2", errors.New("no JSON"), 3, b.PhaseAt) },
	} {
		n, f := hasSaid(cluster.PhaseSteady)
		beat := n.Board.PhaseAt.Add(n.Settings.HeartbeatInterval)
		if n.publish(f, beat) != nil {
			t.Fatal("it is written although nothing has happened")
		}
		if lose(&n.Board); n.publish(f, beat) == nil {
			t.Errorf("%s: it is not written", name)
		}
	}
}

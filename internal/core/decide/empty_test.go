package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func emptied(n cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) {
		f.Server.Replica, f.Server.Empty, f.Server.Executed, f.Server.Marker = cluster.ReplicaFact{}, true, gtid.Set{}, 0
	})
}

// TestAnEmptyServerGetsTheData: nobody has to ask for it, as there is nothing to lose.
func TestAnEmptyServerGetsTheData(t *testing.T) {
	leaves := func(w *World) { w.Record.Quorums[len(w.Record.Quorums)-1].Members = []cluster.NodeName{"db2"} }
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"one that is empty is filled": {newWorld(leaves, emptied("db3")), "db3"},
		"not while a person wants it left alone": {
			newWorld(leaves, emptied("db3"), func(w *World) { w.Record.HeldNodes = []cluster.NodeName{"db3"} }), ""},
		"not where the binary logs hold everything": {
			newWorld(leaves, emptied("db3"), func(w *World) { w.Record.EmptyBootstrapEpoch = w.Record.Epoch }), ""},
		"in a later term nobody knows that": {
			newWorld(leaves, emptied("db3"), func(w *World) { w.Record.EmptyBootstrapEpoch = w.Record.Epoch - 1 }), "db3"},
		"servers with data are left alone": {newWorld(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, noon)
			var got cluster.NodeName
			if out.Next != nil && out.Next.Rejoin != nil && out.Next.Rejoin.Method == cluster.RejoinReclone {
				got = out.Next.Rejoin.Node
			}
			if got != tt.want {
				t.Errorf("%q gets a copy (%s %s), want %q", got, out.Why, out.Detail, tt.want)
			}
		})
	}
}

// TestNobodyEmptyTakesOverData: an asynchronous election goes by any promise, and an
// empty server gives one like the others.
func TestNobodyEmptyTakesOverData(t *testing.T) {
	electing := func(w *World) {
		w.Settings.Durability = cluster.Async
		w.Record.Phase, w.Record.Epoch, w.Record.Previous, w.Record.Primary = cluster.PhaseElecting, 2, "db1", ""
		w.Record.Quorums = []cluster.AckQuorum{{Epoch: 1, Primary: "db1"}}
	}

	promises := func(n cluster.NodeName) change {
		return fact(n, func(f *cluster.Fact) {
			f.Epoch, f.Promise = 2, &cluster.Promise{Epoch: 2, Incarnation: f.Server.Incarnation}
		})
	}
	later := noon.Add(newWorld().Settings.PromoteStallTimeout * 10)
	w := newWorld(electing, silent("db1"), emptied("db2"), emptied("db3"), promises("db2"), promises("db3"))
	for _, force := range []bool{false, true} {
		w.Record.Force = force
		if out := Next(w, later); out.Next != nil && out.Next.Primary != "" {
			t.Errorf("force %v: %s was chosen although it is empty (%s)", force, out.Next.Primary, out.Detail)
		}
	}
}

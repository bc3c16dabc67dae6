package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func withEmptyServer(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) {
		f.Server.Replica, f.Server.Empty, f.Server.Executed, f.Server.Marker = cluster.ReplicaFact{}, true, gtid.Set{}, 0
	})
}

// An empty server has no data to lose, so its reclone needs no request.
func TestEmptyServer_IsClonedAutomatically(t *testing.T) {
	leaves := func(w *World) { w.Record.Quorums[len(w.Record.Quorums)-1].Members = []cluster.NodeName{"db2"} }
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"an empty server is cloned": {newWorld(leaves, withEmptyServer("db3")), "db3"},
		"not if it is held": {
			newWorld(leaves, withEmptyServer("db3"), func(w *World) { w.Record.HeldNodes = []cluster.NodeName{"db3"} }), ""},
		"not if the binary logs have the full history": {
			newWorld(leaves, withEmptyServer("db3"), func(w *World) { w.Record.EmptyBootstrapEpoch = w.Record.Epoch }), ""},
		"cloned in a later epoch, when the logs may be incomplete": {
			newWorld(leaves, withEmptyServer("db3"), func(w *World) { w.Record.EmptyBootstrapEpoch = w.Record.Epoch - 1 }), "db3"},
		"servers with data are not cloned": {newWorld(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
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

// Any promise can decide an asynchronous election, and an empty server promises like the others. It
// must still not be elected.
func TestElection_RejectsEmptyServer(t *testing.T) {
	electing := func(w *World) {
		w.Settings.Durability = cluster.Async
		w.Record.Phase, w.Record.Epoch, w.Record.Previous, w.Record.Primary = cluster.PhaseElecting, 2, "db1", ""
		w.Record.Quorums = []cluster.AckQuorum{{Epoch: 1, Primary: "db1"}}
	}

	promises := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) {
			f.Epoch, f.Promise = 2, &cluster.Promise{Epoch: 2, Incarnation: f.Server.Incarnation}
		})
	}
	later := testNow.Add(newWorld().Settings.PromoteStallTimeout * 10)
	w := newWorld(electing, withStaleFact("db1"), withEmptyServer("db2"), withEmptyServer("db3"), promises("db2"), promises("db3"))
	for _, force := range []bool{false, true} {
		w.Record.Force = force
		if out := Next(w, later); out.Next != nil && out.Next.Primary != "" {
			t.Errorf("force %v: %s was chosen although it is empty (%s)", force, out.Next.Primary, out.Detail)
		}
	}
}

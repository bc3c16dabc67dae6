package decide

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db2 was primary, crashed, and lost the end of its binary log. It can recover those transactions
// only while it acknowledges, so it waits to enter the ack set.
func TestAckSet_AdmitsFormerPrimaryWithTruncatedBinlog(t *testing.T) {
	back := func(edit func(*cluster.Fact)) worldOption {
		return func(w *World) {
			editFact("db1", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-100,0-2-90") })(w)
			editFact("db2", func(f *cluster.Fact) {
				f.Server.ID, f.Server.ReadOnly, f.Server.Executed = 2, true, mustParseGTID("0-1-100")
				f.Server.Replica = cluster.ReplicaFact{Applier: true, Received: mustParseGTID("0-1-100")}
				edit(f)
			})(w)
		}
	}
	nowhere := back(func(*cluster.Fact) {})
	stopped := back(func(f *cluster.Fact) { f.Server.Replica.Source = "db1" })
	connecting := back(func(f *cluster.Fact) { f.Server.Replica.Source, f.Server.Replica.Started = "db1", true })
	members := func(names ...cluster.NodeName) worldOption {
		return editRecord(func(r *cluster.Record) { r.Quorums[0].Members = names })
	}
	wait := func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }
	db3Gone := withStaleFact("db3")

	for name, tt := range map[string]struct {
		world   World
		members []cluster.NodeName
		joining cluster.NodeName
	}{
		"without a source, it enters the set before it replicates": {newWorld(seenFrom("db1"), members("db3"), nowhere),
			[]cluster.NodeName{"db2", "db3"}, ""},
		"with a stopped receiver, it enters the set before it replicates": {newWorld(seenFrom("db1"), members("db3"), stopped),
			[]cluster.NodeName{"db2", "db3"}, ""},
		"while it is connecting, nothing changes": {
			newWorld(seenFrom("db1"), members("db3"), connecting), nil, ""},
		"with an empty set and alone: wait, it starts joining": {
			newWorld(seenFrom("db1"), members(), wait, db3Gone, nowhere), nil, "db2"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			var got []cluster.NodeName
			var joining cluster.NodeName
			if out.Next != nil {
				got, joining = out.Next.CurrentAckQuorum().Members, out.Next.Joining
			}
			if !slices.Equal(got, tt.members) || joining != tt.joining {
				t.Errorf("acknowledging %v, joining %q; want %v, %q (%s %s)", got, joining, tt.members,
					tt.joining, out.Why, out.Detail)
			}
		})
	}
}

// The first election after `baton recover` has no ack set, although the cluster had a primary.
func TestElection_WithoutAckSetNamesOnlyTheMissingVotes(t *testing.T) {
	w := newWorld(electingAfterDb1, withStaleFact("db3"))
	got := describeMissingVotes(w, cluster.AckQuorum{Members: []cluster.NodeName{"db2", "db3"}, K: 1}, []cluster.NodeName{"db2"}, testNow)
	if want := "this election needs the positions of all of db2, db3; missing: db3 (its agent does not respond)"; got.Text != want {
		t.Errorf("got  %q\nwant %q", got.Text, want)
	}
}

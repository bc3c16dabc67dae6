package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// What a replica says of itself may all be well, and its acknowledgements do not come.
func TestCommitsDoNotWaitLongForOneThatIsOnlyJoining(t *testing.T) {
	stuck := fact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true })
	joining := record(func(r *cluster.Record) { r.Quorums[0].Members, r.Joining = nil, "db2" })
	for name, tt := range map[string]struct {
		world World
		want  []cluster.NodeName
	}{
		"commits stand still for it": {
			newWorld(from("db1"), joining, stuck), []cluster.NodeName{"db2"}},
		"commits get on": {newWorld(from("db1"), joining), nil},
		"commits wait for somebody in any case": {
			newWorld(from("db1"), joining, stuck, func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }), nil},
		"commits stand still for members: they are needed": {newWorld(from("db1"), stuck), nil},
	} {
		silent := TrackAcks(nil, tt.world, noon)
		if got := AckSilent(silent, tt.world.Settings, noon.Add(tt.world.Settings.AckLeaveTimeout)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v are let go, want %v", name, got, tt.want)
		}
	}
}

func TestOneThatDoesNotManageToJoinIsAskedAgainAfterAPauseThatGrows(t *testing.T) {
	alone := record(func(r *cluster.Record) { r.Quorums[0].Members = nil })
	only := fact("db3", func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped })
	joining := record(func(r *cluster.Record) { r.Joining = "db2" })
	idle, asked := newWorld(from("db1"), alone, only), newWorld(from("db1"), alone, only, joining)

	var j Joins
	now := noon
	var pauses []time.Duration
	for range 3 {
		j = j.Look(asked, now)
		j = j.Look(idle, now)
		from := now
		for w := idle; ; now = now.Add(100 * time.Millisecond) {
			j = j.Look(w, now)
			w.Joins = j
			if out := acks(w, noon); now.Sub(from) > 2*time.Minute || !j.pauses("db2", now) {
				break
			} else if out.Next != nil {
				t.Fatalf("it is asked again at once: %s", out.Detail)
			}
		}
		pauses = append(pauses, now.Sub(from))
	}
	if !slices.IsSorted(pauses) || pauses[0] < idle.Settings.AckLeaveTimeout || pauses[0] == pauses[2] {
		t.Errorf("the pauses were %v", pauses)
	}
	idle.Joins, idle.HeardAt = j, now
	seen := idle.Facts["db2"]
	seen.At = now
	idle.Facts["db2"] = seen
	if out := acks(idle, now); out.Next == nil || out.Next.Joining != "db2" {
		t.Errorf("after the pause it is to join: %+v", out)
	}
	member := newWorld(from("db1"), record(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{"db2"} }))
	if j = j.Look(asked, now).Look(member, now).Look(idle, now); j.pauses("db2", now) {
		t.Error("it was a member since, and is made to wait")
	}
}

// Restarting the only replica keeps clients from writing for as long as it takes to see that
// its server is down.
func TestCommitsDoNotWaitForAServerThatIsKnownToBeDown(t *testing.T) {
	down, only := fact("db2", serverDown), record(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{"db2"} })
	let := func(w World) []cluster.NodeName { return AckSilent(TrackAcks(nil, w, noon), w.Settings, noon) }
	if got := let(newWorld(from("db1"), only, down)); !slices.Equal(got, []cluster.NodeName{"db2"}) {
		t.Errorf("%v are let go, want db2 at once", got)
	}
	if got := let(newWorld(from("db1"), down)); len(got) > 0 {
		t.Errorf("%v are let go, and db3 acknowledges: db2 may be back in a moment", got)
	}
	if got := let(newWorld(from("db1"), only, silent("db2"))); len(got) > 0 {
		t.Errorf("%v are let go, and nothing is known of them yet", got)
	}
}

// What keeps commits waiting is let go after a moment, however long members may be silent.
func TestJoiningHasAShorterLimitThanMembersHave(t *testing.T) {
	w := newWorld(from("db1"), record(func(r *cluster.Record) { r.Quorums[0].Members, r.Joining = nil, "db2" }),
		fact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true }),
		func(w *World) { w.Settings.AckLeaveTimeout = time.Minute })
	silent := TrackAcks(nil, w, noon)
	later := noon.Add(joinPatience)
	if got := AckSilent(TrackAcks(silent, w, later), w.Settings, later); !slices.Equal(got, []cluster.NodeName{"db2"}) {
		t.Errorf("after %s %v are let go, want db2", joinPatience, got)
	}
}

// TestWhoIsConnectedAndHearsNothingIsSilent: the primary takes commits in, which wait, and
// sends nothing to a replica that is connected.
func TestWhoIsConnectedAndHearsNothingIsSilent(t *testing.T) {
	stuck := fact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true })
	deaf := fact("db2", func(f *cluster.Fact) { f.Server.Replica.Receiving = false })
	if silent := TrackAcks(nil, newWorld(from("db1"), stuck, deaf), noon); silent["db2"] == 0 || silent["db3"] != 0 {
		t.Errorf("silent are %v, want db2", silent)
	}
	if silent := TrackAcks(nil, newWorld(from("db1"), deaf), noon); len(silent) != 0 {
		t.Errorf("nobody waits, and silent are %v", silent)
	}
}

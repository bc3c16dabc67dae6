package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db2 and db3 acknowledged db1's writes from relay logs that were not synced, so a power loss may
// have lost them.
func TestElection_VoteOfRebootedReplicaIsNotEnough(t *testing.T) {
	boots := func(names ...cluster.NodeName) worldOption {
		return editRecord(func(r *cluster.Record) {
			r.Quorums[0].PrimaryIncarnation = "b1-db1"
			r.Quorums[0].BootIDs = make(map[cluster.NodeName]string)
			for _, n := range names {
				r.Quorums[0].BootIDs[n] = "b1"
			}
		})
	}

	inBoot := func(boot string, names ...cluster.NodeName) worldOption {
		return func(w *World) {
			for _, n := range names {
				editFact(n, func(f *cluster.Fact) { f.Server.Incarnation = boot + "-" + string(n) })(w)
			}
		}
	}

	both := boots("db2", "db3")
	less, all := "0-1-90", "0-1-100"
	executed := func(n cluster.NodeName, has string) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Executed = mustParseGTID(has) })
	}
	for name, tt := range map[string]struct {
		w      World
		winner cluster.NodeName // empty if the election must wait
	}{
		"no host lost power": {w: newWorld(electingAfterDb1, both, inBoot("b1", "db2", "db3"), withPromise("db2", all),
			withPromise("db3", all)), winner: "db2"},
		"all hosts lost power, and db1 has not promised yet": {
			w: newWorld(electingAfterDb1, both, inBoot("b2", "db1", "db2", "db3"), executed("db2", less), executed("db3", less),
				withPromise("db2", less), withPromise("db3", less))},
		"all hosts lost power, and only db1 has all transactions": {
			w: newWorld(electingAfterDb1, both, inBoot("b2", "db1", "db2", "db3"), executed("db2", less), executed("db3", less),
				withPromise("db1", all), withPromise("db2", less), withPromise("db3", less)), winner: "db2"},
		"one of two ack set members lost power": {
			w: newWorld(electingAfterDb1, both, inBoot("b1", "db2"), inBoot("b2", "db3"),
				withPromise("db2", all), withPromise("db3", all))},
		"the record has no boot IDs": {
			w:      newWorld(electingAfterDb1, boots(), inBoot("b2", "db2", "db3"), withPromise("db2", all), withPromise("db3", all)),
			winner: "db2"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.w, testNow)
			if tt.winner == "" {
				if out.Next != nil || out.Why != cluster.AwaitingPromises {
					t.Fatalf("got %+v", out)
				}
				return
			}
			if out.Next == nil || out.Next.Primary != tt.winner {
				t.Fatalf("want %s, got %+v", tt.winner, out)
			}
			if !out.Next.Required.Contains(mustParseGTID(all)) {
				t.Errorf("only %s is required, but %s was acknowledged", out.Next.Required, all)
			}
		})
	}
}

// A replica's host rebooted so quickly that it never left the ack set.
func TestAckSet_UpdatesBootIDOnlyAfterRebootedReplicaCatchesUp(t *testing.T) {
	before := func(w *World) {
		w.Self = "db1"
		w.Record.Quorums[0].BootIDs = map[cluster.NodeName]string{"db2": "b1", "db3": "s"}
		editFact("db2", func(f *cluster.Fact) { f.Server.Incarnation = "b2-db2" })(w)
	}
	behind := editFact("db2", func(f *cluster.Fact) {
		f.Server.Executed, f.Server.Replica.Received = mustParseGTID("0-1-90"), mustParseGTID("0-1-90")
	})
	if out := Next(newWorld(before, behind), testNow); out.Next != nil {
		t.Errorf("the reboot was recorded before the replica caught up: %+v", out)
	}
	out := Next(newWorld(before), testNow)
	if out.Next == nil || out.Next.CurrentAckQuorum().BootIDs["db2"] != "b2" || out.Next.CurrentAckQuorum().BootIDs["db3"] != "s" {
		t.Errorf("the reboot was not recorded after the replica caught up: %+v", out)
	}
}

package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestWhoLostItsPowerCannotSayWhatItHadAcknowledged: db2 and db3 acknowledged db1's writes,
// which were in no file that their servers sync.
func TestWhoLostItsPowerCannotSayWhatItHadAcknowledged(t *testing.T) {
	boots := func(names ...cluster.NodeName) change {
		return record(func(r *cluster.Record) {
			r.Quorums[0].PrimaryIncarnation = "b1-db1"
			r.Quorums[0].BootIDs = make(map[cluster.NodeName]string)
			for _, n := range names {
				r.Quorums[0].BootIDs[n] = "b1"
			}
		})
	}

	inBoot := func(boot string, names ...cluster.NodeName) change {
		return func(w *World) {
			for _, n := range names {
				fact(n, func(f *cluster.Fact) { f.Server.Incarnation = boot + "-" + string(n) })(w)
			}
		}
	}

	both := boots("db2", "db3")
	less, all := "0-1-90", "0-1-100"
	executed := func(n cluster.NodeName, has string) change {
		return fact(n, func(f *cluster.Fact) { f.Server.Executed = position(has) })
	}
	for name, tt := range map[string]struct {
		w      World
		winner cluster.NodeName // empty: the election waits
	}{
		"nobody lost its power": {w: newWorld(electingAfterDb1, both, inBoot("b1", "db2", "db3"), promise("db2", all),
			promise("db3", all)), winner: "db2"},
		"all lost it, and db1 has not promised yet": {
			w: newWorld(electingAfterDb1, both, inBoot("b2", "db1", "db2", "db3"), executed("db2", less), executed("db3", less),
				promise("db2", less), promise("db3", less))},
		"all lost it, and db1 alone has everything": {
			w: newWorld(electingAfterDb1, both, inBoot("b2", "db1", "db2", "db3"), executed("db2", less), executed("db3", less),
				promise("db1", all), promise("db2", less), promise("db3", less)), winner: "db2"},
		"one of two that acknowledged lost it": {
			w: newWorld(electingAfterDb1, both, inBoot("b1", "db2"), inBoot("b2", "db3"),
				promise("db2", all), promise("db3", all))},
		"the term began before boots were noted": {
			w:      newWorld(electingAfterDb1, boots(), inBoot("b2", "db2", "db3"), promise("db2", all), promise("db3", all)),
			winner: "db2"},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.w, noon)
			if tt.winner == "" {
				if out.Next != nil || out.Why != cluster.AwaitingPromises {
					t.Fatalf("got %+v", out)
				}
				return
			}
			if out.Next == nil || out.Next.Primary != tt.winner {
				t.Fatalf("want %s, got %+v", tt.winner, out)
			}
			if !out.Next.Required.Contains(position(all)) {
				t.Errorf("it may serve with %s, and clients were told of %s", out.Next.Required, all)
			}
		})
	}
}

// TestABootIsNotedOnceAllIsThereAgain: a replica's host was restarted so quickly that it
// never left those who acknowledge.
func TestABootIsNotedOnceAllIsThereAgain(t *testing.T) {
	before := func(w *World) {
		w.Self = "db1"
		w.Record.Quorums[0].BootIDs = map[cluster.NodeName]string{"db2": "b1", "db3": "s"}
		fact("db2", func(f *cluster.Fact) { f.Server.Incarnation = "b2-db2" })(w)
	}
	behind := fact("db2", func(f *cluster.Fact) {
		f.Server.Executed, f.Server.Replica.Received = position("0-1-90"), position("0-1-90")
	})
	if out := Next(newWorld(before, behind), noon); out.Next != nil {
		t.Errorf("it lacks something: %+v", out)
	}
	out := Next(newWorld(before), noon)
	if out.Next == nil || out.Next.CurrentAckQuorum().BootIDs["db2"] != "b2" || out.Next.CurrentAckQuorum().BootIDs["db3"] != "s" {
		t.Errorf("it has everything: %+v", out)
	}
}

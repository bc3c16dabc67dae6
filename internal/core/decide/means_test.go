package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// late has a node apply what it receives an hour late.
func late(n cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) { f.Server.Replica.Delay, f.Server.Executed = 3600, position("0-1-50") })
}

func unfit(n cluster.NodeName) change {
	return fact(n, func(f *cluster.Fact) { f.Server.UnfitReason = "it leaves changes out" })
}

func TestAServerThatRefusesItsAgentIsNeitherReplacedNorChosen(t *testing.T) {
	refuses := func(n cluster.NodeName) change {
		return fact(n, func(f *cluster.Fact) { f.Server.LoginError = "the password has expired" })
	}
	if out := Next(newWorld(refuses("db1")), noon); out.Next != nil {
		t.Errorf("the primary serves, and the record becomes %+v: %s", out.Next, out.Detail)
	}
	w := newWorld(electingAfterDb1, promise("db2", "0-1-100"), promise("db3", "0-1-100"), refuses("db2"))
	if out := Next(w, noon); out.Next == nil || out.Next.Primary != "db3" {
		t.Errorf("db2 can be told nothing, so db3 is to be primary: %+v %s", out.Next, out.Detail)
	}
	if silent := TrackAcks(nil, newWorld(from("db1"), refuses("db2")), noon); silent["db2"] == 0 || silent["db3"] != 0 {
		t.Errorf("of db2 nothing is known any more, and missed are %v", silent)
	}
	for name, w := range map[string]World{
		"both are": newWorld(from("db1"), refuses("db2"), refuses("db3")),
		"the primary's is, so that no cut could be followed": newWorld(from("db1"),
			refuses("db1"), silent("db3")),
		"one is, and it is the only one that acknowledges still: the server of the other one is down": newWorld(from("db1"),
			refuses("db2"), fact("db3", serverDown)),
	} {
		if silent := TrackAcks(nil, w, noon); silent["db2"] != 0 {
			t.Errorf("turned away by their servers: %s, and missed are %v", name, silent)
		}
	}

	if out := Next(newWorld(electingAfterDb1, refuses("db2"), refuses("db3")), noon); !strings.Contains(out.Detail,
		"db2 (its server refuses the agent: the password has expired)") {
		t.Errorf("an election does not say what it waits for: %s", out.Detail)
	}
}

func TestADelayedReplicaIsNeverWaitedFor(t *testing.T) {
	only := func(members ...cluster.NodeName) change {
		return record(func(r *cluster.Record) { r.Quorums[0].Members = members })
	}
	for name, tt := range map[string]struct {
		world    World
		winner   cluster.NodeName
		required string
	}{
		"another one has all that was acknowledged": {
			newWorld(only("db3"), electingAfterDb1, late("db2"), promise("db2", "0-1-120"), promise("db3", "0-1-100")), "db3",
			"0-1-100"},
		"its acknowledgement still counted": {
			newWorld(only("db2", "db3"), electingAfterDb1, late("db2"), promise("db2", "0-1-120"), promise("db3", "0-1-100")),
			"db2", "0-1-120"},
		"there is nobody else: it applies all it received": {
			newWorld(only("db2"), electingAfterDb1, late("db2"), promise("db2", "0-1-120"), fact("db3", serverDown)), "db2",
			"0-1-120"},
	} {
		out := Next(tt.world, noon)
		if out.Next == nil || out.Next.Primary != tt.winner || !out.Next.Required.Equal(position(tt.required)) {
			t.Errorf("%s: %+v (%s), want %s with %s", name, out.Next, out.Detail, tt.winner, tt.required)
		}
	}

	if silent := TrackAcks(nil, newWorld(from("db1"), late("db2")), noon); silent["db2"] == 0 {
		t.Error("it stays in the ack set")
	}
	if out := Next(newWorld(from("db1"), only("db3"), late("db2")), noon); out.Next != nil {
		t.Errorf("it is let into the ack set: %s", out.Detail)
	}
}

func TestWithWhomClientsWouldMissSomethingServesOnlyIfThereIsNobodyElse(t *testing.T) {
	promises := func(w *World) {
		electingAfterDb1(w)
		promise("db2", "0-1-100")(w)
		promise("db3", "0-1-100")(w)
	}

	if out := Next(newWorld(promises, unfit("db2")), noon); out.Next == nil || out.Next.Primary != "db3" ||
		out.Choice.Rejected[1].Reason != cluster.UnfitAsPrimary {
		t.Errorf("db3 is to be primary: %+v %s", out.Next, out.Detail)
	}
	if out := Next(newWorld(promises, unfit("db2"), unfit("db3")), noon); out.Next == nil || out.Next.Primary == "" {
		t.Errorf("somebody is to be primary: %s", out.Detail)
	}

	// db1 listens where nobody comes, as the others do: the role would go round for ever.
	unreachable := []change{sees("db2", cluster.HealthDown, "db1"), sees("db3", cluster.HealthDown, "db1"),
		receivesNothing("db2", "db3")}
	if out := Next(newWorld(append(unreachable, unfit("db2"), unfit("db3"))...), noon); out.Next != nil {
		t.Errorf("nobody is better off, and the role moves: %s", out.Detail)
	}
	if out := Next(newWorld(append(unreachable, unfit("db2"))...), noon); out.Next == nil {
		t.Error("db3 could be reached, and the role stays")
	}
}

package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withDelay gives a node a replication delay of one hour.
func withDelay(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.Server.Replica.Delay, f.Server.Executed = 3600, mustParseGTID("0-1-50") })
}

func withUnfitSettings(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.Server.UnfitReason = "it leaves changes out" })
}

func TestLoginError_CausesNoFailoverAndPreventsElection(t *testing.T) {
	refuses := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.LoginError = "the password has expired" })
	}
	if out := Next(newWorld(refuses("db1")), testNow); out.Next != nil {
		t.Errorf("the primary serves, and the record becomes %+v: %s", out.Next, out.Detail)
	}
	w := newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"), refuses("db2"))
	if out := Next(w, testNow); out.Next == nil || out.Next.Primary != "db3" {
		t.Errorf("db2 refuses its agent, want db3 as primary: %+v %s", out.Next, out.Detail)
	}
	if silent := TrackMissingAcks(nil, newWorld(seenFrom("db1"), refuses("db2")), testNow); silent["db2"] == 0 || silent["db3"] != 0 {
		t.Errorf("got missing acks %v, want only db2", silent)
	}
	for name, w := range map[string]World{
		"both replicas": newWorld(seenFrom("db1"), refuses("db2"), refuses("db3")),
		"the primary, so no cut position can be read": newWorld(seenFrom("db1"),
			refuses("db1"), withStaleFact("db3")),
		"the only replica that is still up": newWorld(seenFrom("db1"),
			refuses("db2"), editFact("db3", serverDown)),
	} {
		if silent := TrackMissingAcks(nil, w, testNow); silent["db2"] != 0 {
			t.Errorf("login refused on %s: got missing acks %v, want db2 to stay", name, silent)
		}
	}

	if out := Next(newWorld(electingAfterDb1, refuses("db2"), refuses("db3")), testNow); !strings.Contains(out.Detail,
		"db2 (its server refuses the agent: the password has expired)") {
		t.Errorf("the election does not report the login error: %s", out.Detail)
	}
}

func TestElection_HandlesDelayedReplica(t *testing.T) {
	only := func(members ...cluster.NodeName) worldOption {
		return editRecord(func(r *cluster.Record) { r.Quorums[0].Members = members })
	}
	for name, tt := range map[string]struct {
		world    World
		winner   cluster.NodeName
		required string
	}{
		"another replica has all acknowledged writes": {
			newWorld(only("db3"), electingAfterDb1, withDelay("db2"), withPromise("db2", "0-1-120"), withPromise("db3", "0-1-100")), "db3",
			"0-1-100"},
		"the delayed replica is still in the ack set": {
			newWorld(only("db2", "db3"), electingAfterDb1, withDelay("db2"), withPromise("db2", "0-1-120"), withPromise("db3", "0-1-100")),
			"db2", "0-1-120"},
		"the delayed replica is the only one and applies its relay log": {
			newWorld(only("db2"), electingAfterDb1, withDelay("db2"), withPromise("db2", "0-1-120"), editFact("db3", serverDown)), "db2",
			"0-1-120"},
	} {
		out := Next(tt.world, testNow)
		if out.Next == nil || out.Next.Primary != tt.winner || !out.Next.Required.Equal(mustParseGTID(tt.required)) {
			t.Errorf("%s: %+v (%s), want %s with %s", name, out.Next, out.Detail, tt.winner, tt.required)
		}
	}

	if silent := TrackMissingAcks(nil, newWorld(seenFrom("db1"), withDelay("db2")), testNow); silent["db2"] == 0 {
		t.Error("the delayed replica stays in the ack set")
	}
	if out := Next(newWorld(seenFrom("db1"), only("db3"), withDelay("db2")), testNow); out.Next != nil {
		t.Errorf("the delayed replica entered the ack set: %s", out.Detail)
	}
}

func TestElection_UnfitReplicaIsLastResort(t *testing.T) {
	promises := func(w *World) {
		electingAfterDb1(w)
		withPromise("db2", "0-1-100")(w)
		withPromise("db3", "0-1-100")(w)
	}

	if out := Next(newWorld(promises, withUnfitSettings("db2")), testNow); out.Next == nil || out.Next.Primary != "db3" ||
		out.Choice.Rejected[1].Reason != cluster.UnfitAsPrimary {
		t.Errorf("want db3 as primary: %+v %s", out.Next, out.Detail)
	}
	if out := Next(newWorld(promises, withUnfitSettings("db2"), withUnfitSettings("db3")), testNow); out.Next == nil || out.Next.Primary == "" {
		t.Errorf("want a winner although all replicas are unfit: %s", out.Detail)
	}

	// All servers listen on an address that clients cannot reach, so failovers would repeat
	// endlessly.
	unreachable := []worldOption{withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1"),
		receivesNothing("db2", "db3")}
	if out := Next(newWorld(append(unreachable, withUnfitSettings("db2"), withUnfitSettings("db3"))...), testNow); out.Next != nil {
		t.Errorf("a failover started although all replicas are unfit: %s", out.Detail)
	}
	if out := Next(newWorld(append(unreachable, withUnfitSettings("db2"))...), testNow); out.Next == nil {
		t.Error("no failover started although db3 is suitable")
	}
}

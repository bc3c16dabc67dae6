package decide

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestTrackMissingAcks_KeepsOnlyMembersThatMakeProgress(t *testing.T) {
	stuck := editFact("db1", func(f *cluster.Fact) {
		f.Server.SemiSyncSource.Stuck, f.Server.StuckAt, f.Server.Executed = true, mustParseGTID("0-1-101"), mustParseGTID("0-1-150")
	})
	stalled := func(f *cluster.Fact) { f.Server.Replica.IsStalled = true }
	refusing := func(f *cluster.Fact) { f.Server.LoginError = "access denied" }
	received := editFact("db2", func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID("0-1-120") })
	needsTwo := editFact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.WaitCount = 2 })
	cutting := editFact("db1", func(f *cluster.Fact) { f.PendingCuts = []cluster.NodeName{"db2"} })
	scanning := editFact("db1", func(f *cluster.Fact) { f.Server.ScanningBinlog = true })
	for name, tt := range map[string]struct {
		with []worldOption
		want string
	}{
		"both receive a large commit":     {nil, "[]"},
		"one gets only heartbeats":        {[]worldOption{editFact("db2", stalled)}, "[db2]"},
		"the primary searches its log":    {[]worldOption{editFact("db2", stalled), scanning}, "[]"},
		"its acknowledgements are lost":   {[]worldOption{received}, "[db2]"},
		"its removal has begun":           {[]worldOption{received, cutting}, "[db2]"},
		"commits wait for the second one": {[]worldOption{received, needsTwo, editFact("db2", stalled), editFact("db3", stalled)}, "[db3]"},
		"their progress is unknown":       {[]worldOption{editFact("db2", refusing), editFact("db3", refusing)}, "[db2 db3]"},
	} {
		missing := TrackMissingAcks(nil, newWorld(append(tt.with, seenFrom("db1"), stuck)...), testNow)
		if got := fmt.Sprint(slices.Sorted(maps.Keys(missing))); got != tt.want {
			t.Errorf("%s: %s would leave, want %s", name, got, tt.want)
		}
	}
}

func TestTrackMissingAcks_CountsDetectionTimeOnlyWhileCommitsWait(t *testing.T) {
	stuck := editFact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true })
	poll := testSettings().PollInterval()
	for name, tt := range map[string]struct {
		fault        worldOption
		waited, want time.Duration
	}{
		"its host is lost":                {withStaleFact("db2"), 5 * poll, 5 * poll},
		"its server hangs":                {editFact("db2", func(f *cluster.Fact) { f.Server.State = cluster.ServerHung }), time.Minute, testSettings().HangTimeout},
		"it receives nothing":             {receivesNothing("db2"), poll, poll},
		"it stalls in a large commit":     {receivesNothing("db2"), time.Minute, 3 * poll},
		"it reconnects in a large commit": {editFact("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false }), time.Minute, 0},
	} {
		w := newWorld(seenFrom("db1"), stuck, tt.fault)
		w.CommitsWaitSince = testNow.Add(-tt.waited)
		if got := testNow.Sub(TrackMissingAcks(nil, w, testNow)["db2"]); got != tt.want {
			t.Errorf("%s: the timeout began %s ago, want %s", name, got, tt.want)
		}
	}
}

func TestTrackMissingAcks_WaitsForMemberInMaintenanceOnlyWhileItReconnects(t *testing.T) {
	maintenance := editRecord(func(r *cluster.Record) { *r = r.WithMaintenance(cluster.Maintenance{Node: "db2"}) })
	noReceiver := editFact("db2", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })
	for name, tt := range map[string]struct {
		change worldOption
		leaves bool
	}{
		"the operator stopped the receiver": {func(*World) {}, true},
		"the primary is being promoted":     {editRecord(func(r *cluster.Record) { r.Phase = cluster.PhasePromoting }), false},
		"its report is from the election":   {editFact("db2", func(f *cluster.Fact) { f.RecordRev-- }), false},
		"it joins the ack set":              {editRecord(func(r *cluster.Record) { r.Quorums[0].Members, r.Joining = nil, "db2" }), false},
		"its server stopped before it saw the record": {
			editFact("db2", func(f *cluster.Fact) { f.RecordRev, f.Server.State = f.RecordRev-1, cluster.ServerStopped }), true},
	} {
		w := newWorld(seenFrom("db1"), withAckMembers("db2"), maintenance, noReceiver, tt.change)
		if leaves := len(TimedOutAckMembers(TrackMissingAcks(nil, w, testNow), w.Settings, testNow)) > 0; leaves != tt.leaves {
			t.Errorf("%s: db2 leaves at once: %t, want %t", name, leaves, tt.leaves)
		}
	}
}

func TestUnreceivedCommits_LimitEachCommitsWait(t *testing.T) {
	limit := testSettings().HandoffTimeout
	for name, tt := range map[string]struct {
		receivedPerSecond int // clients commit two transactions per second
		policy            cluster.EmptyAckSetPolicy
		want              time.Duration // 0 if the members stay
	}{
		"one large commit":        {0, cluster.EmptyAckSetContinue, limit},
		"a queue of slow commits": {1, cluster.EmptyAckSetContinue, 2 * limit},
		"slow, but no queue":      {2, cluster.EmptyAckSetContinue, 0},
		"commits must wait":       {0, cluster.EmptyAckSetWait, 0},
	} {
		var unreceived UnreceivedCommits
		var got time.Duration
		for second := 0; second < 60 && got == 0; second++ {
			logged, received := mustParseGTID(fmt.Sprint("0-1-", 102+2*second)), mustParseGTID(fmt.Sprint("0-1-", 100+tt.receivedPerSecond*second))
			receives := func(f *cluster.Fact) { f.Server.Replica.Received = received }
			w := newWorld(seenFrom("db1"), editFact("db2", receives), editFact("db3", receives), editFact("db1", func(f *cluster.Fact) {
				f.Server.SemiSyncSource.Waiting, f.Server.SemiSyncSource.Stuck, f.Server.StuckAt, f.Server.Executed = 1, true, logged, logged
			}))
			now := testNow.Add(time.Duration(second) * time.Second)
			w.Settings.OnEmptyAckSet, w.CommitsWaitSince, w.StoreRecoveredAt = tt.policy, now, now
			unreceived = unreceived.Update(w, w.fact("db1").Server, now)
			if w.UnreceivedCommits = unreceived; len(TimedOutAckMembers(TrackMissingAcks(nil, w, now), w.Settings, now)) == 2 {
				got = now.Sub(testNow)
			}
		}
		if (got - tt.want).Abs() > time.Second {
			t.Errorf("%s: the members left after %s, want %s", name, got, tt.want)
		}
	}
}

func TestAckSet_ReleasesStuckCommitsBeforeReplicaJoins(t *testing.T) {
	for _, isStuck := range []bool{false, true} {
		w := newWorld(seenFrom("db1"), withAckMembers(), editFact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = isStuck }))
		if out := Next(w, testNow); (out.Why == cluster.AckSetJoining) == isStuck {
			t.Errorf("stuck commits: %t, got %q", isStuck, out.Why)
		}
	}
}

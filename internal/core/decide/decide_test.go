package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The test checks the next record for each described state of the cluster.
func TestNext_MovesClusterThroughFailoverPhases(t *testing.T) {
	hung := editFact("db1", func(f *cluster.Fact) { f.Server.State = cluster.ServerHung })
	promotingDb2 := func(w *World) {
		electingAfterDb1(w)
		w.Record.Phase, w.Record.Primary, w.Record.Required = cluster.PhasePromoting, "db2", mustParseGTID("0-1-100")
		w.Record.Quorums = append(w.Record.Quorums,
			cluster.AckQuorum{Epoch: 6, Primary: "db2", Members: []cluster.NodeName{"db3"}, K: 1})
	}
	handingOver := func(w *World) {
		w.Record.Epoch, w.Record.Phase, w.Record.Candidate = 6, cluster.PhaseHandoff, "db2"
		w.Lease.Epoch = 6
		w.PhaseStartedAt = testNow.Add(-10 * time.Millisecond)
	}
	serves := func(n cluster.NodeName, epoch cluster.Epoch) worldOption {
		return func(w *World) {
			editFact(n, func(f *cluster.Fact) {
				f.Epoch, f.ServingEpoch, f.MarkerAckedEpoch, f.EndpointsEpoch = epoch, epoch, epoch, epoch
			})(w)
			w.Lease.Epoch, w.Lease.Holder = epoch, n
		}
	}
	drained := editFact("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 6, At: mustParseGTID("0-1-100")} })

	type want struct {
		phase   cluster.Phase // empty if the record must not change
		epoch   cluster.Epoch
		primary cluster.NodeName
		why     cluster.Reason
	}
	for name, tt := range map[string]struct {
		world World
		want  want
	}{
		"healthy cluster": {newWorld(), want{why: cluster.NoReason}},

		// Failures of a serving primary.
		"an expired lease skips fencing": {
			newWorld(withLeaseAge(1031 * time.Millisecond)), want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"a lease that may be valid on a slower clock has not expired": {
			newWorld(withLeaseAge(1029 * time.Millisecond)), want{why: cluster.NoReason}},
		"no lease expires while the store is unavailable": {
			newWorld(withLeaseAge(time.Hour), func(w *World) { w.StoreUnavailable = true }), want{why: cluster.StoreUnavailable}},
		"the primary gets time to renew after the store recovers": {
			newWorld(withLeaseAge(2*time.Second), func(w *World) { w.Lease.StoreRecoveredAt = testNow.Add(-400 * time.Millisecond) }),
			want{why: cluster.NoReason}},
		"the lease expires once the store's grace period is over": {
			newWorld(withLeaseAge(2*time.Second), func(w *World) { w.Lease.StoreRecoveredAt = testNow.Add(-600 * time.Millisecond) }),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"an orderly shutdown ignores the failover limits": {
			newWorld(primaryFenced(5), editFact("db1", func(f *cluster.Fact) {
				f.Server.State,
					f.Server.ShutDown = cluster.ServerExiting, true
			}),
				editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_800, 999_900, 1_000_000} })),
			want{cluster.PhaseElecting, 6, "", cluster.PrimaryResigned}},
		"the primary reports that it is fenced": {newWorld(primaryFenced(5)),
			want{cluster.PhaseElecting, 6, "", cluster.PrimaryResigned}},
		"a fence report older than the last renewal is ignored": {
			newWorld(primaryFenced(5), func(w *World) { w.Lease.Rev += 5 }), want{why: cluster.NoReason}},
		"a fence report of an earlier epoch is ignored": {newWorld(primaryFenced(4)), want{why: cluster.NoReason}},
		"the primary is hung and another node confirms it": {newWorld(hung, withView("db2", cluster.HealthSuspect, "db1")),
			want{cluster.PhaseFencing, 6, "", cluster.PrimaryHung}},
		"the primary is hung but responds to other nodes": {
			newWorld(hung, withView("db2", cluster.HealthUp, "db1")), want{why: cluster.NoMajority}},
		"the primary reports that writes fail": {
			newWorld(editFact("db1", func(f *cluster.Fact) { f.Server.WriteError = "disk full" })),
			want{cluster.PhaseFencing, 6, "", cluster.PrimaryCannotWrite}},
		"the primary reports that writes fail on a full disk": {
			newWorld(editFact("db1", func(f *cluster.Fact) {
				f.Server.WriteError, f.Server.WriteErrorReason = "no room", cluster.PrimaryDiskFull
			})), want{cluster.PhaseFencing, 6, "", cluster.PrimaryDiskFull}},
		"an unknown write failure reason maps to the generic one": {
			newWorld(editFact("db1", func(f *cluster.Fact) {
				f.Server.WriteError, f.Server.WriteErrorReason = "odd", "of-a-newer-version"
			})), want{cluster.PhaseFencing, 6, "", cluster.PrimaryCannotWrite}},
		"a check breach alone causes no failover": {newWorld(withBreach("db1", "locks")), want{why: cluster.NoReason}},
		"a breach of a failover check causes a failover": {
			newWorld(withBreach("db1", "locks"), failOverOn("locks")), want{cluster.PhaseFencing, 6, "", cluster.PrimaryDegraded}},
		"a breach of another check causes no failover": {
			newWorld(withBreach("db1", "cpu"), failOverOn("locks")), want{why: cluster.NoReason}},
		"a breach on all nodes causes no failover": {
			newWorld(withBreach("db1", "cpu"), withBreach("db2", "cpu"), withBreach("db3", "cpu"), failOverOn("cpu")),
			want{why: cluster.NoReason}},
		"a breach causes a failover if one replica is healthy": {
			newWorld(withBreach("db1", "cpu"), withBreach("db2", "cpu"), failOverOn("cpu")),
			want{cluster.PhaseFencing, 6, "", cluster.PrimaryDegraded}},
		"a breach during the cool-down is deferred": {
			newWorld(withBreach("db1", "locks"), failOverOn("locks"), func(w *World) {
				w.Settings.CoolDown, w.Record.FailoverTimes = time.Minute, []int64{w.WallTime - 10}
			}), want{why: cluster.CoolingDown}},
		"no failover while replicas still receive": {
			newWorld(withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1")), want{why: cluster.ObserversPartitioned}},
		"a majority cannot reach the primary and no replica receives": {
			newWorld(withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1"), receivesNothing("db2", "db3")),
			want{cluster.PhaseFencing, 6, "", cluster.PrimaryUnreachable}},
		"one of three observers is not a majority": {
			newWorld(withView("db2", cluster.HealthDown, "db1"), receivesNothing("db2", "db3")), want{why: cluster.NoMajority}},
		"the primary is unreachable but no node can take over": {
			newWorld(withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1"), receivesNothing("db2", "db3"),
				editFact("db2", func(f *cluster.Fact) { f.Server.State = cluster.ServerStopped }),
				editFact("db3", func(f *cluster.Fact) { f.HoldReason = "diverged" })), want{why: cluster.NoReason}},
		"the client network is down on the primary": {newWorld(withNetworkState("db1", cluster.HealthDown)),
			want{cluster.PhaseFencing, 6, "", cluster.NetworkLost}},
		"the client network is suspect on the primary": {
			newWorld(withNetworkState("db1", cluster.HealthSuspect)), want{why: cluster.NoReason}},
		"the client network is down on a replica": {
			newWorld(withNetworkState("db2", cluster.HealthDown)), want{why: cluster.NoReason}},
		"the client network is down on the primary and one replica": {
			newWorld(withNetworkState("db1", cluster.HealthDown), withNetworkState("db2", cluster.HealthDown)),
			want{cluster.PhaseFencing, 6, "", cluster.NetworkLost}},
		"the client network fails on all nodes": {
			newWorld(withNetworkState("db1", cluster.HealthDown), withNetworkState("db2", cluster.HealthDown), withNetworkState("db3", cluster.HealthSuspect)),
			want{why: cluster.NoReason}},

		// Limits on automatic failovers.
		"a paused cluster does not fail over": {
			newWorld(withLeaseAge(time.Hour), editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "alice"} })),
			want{why: cluster.ClusterPaused}},
		"a node with different settings blocks the failover": {
			newWorld(withLeaseAge(time.Hour), editFact("db3", func(f *cluster.Fact) { f.ConfigHash = "c2" })),
			want{why: cluster.ConfigDiffers}},
		"settings differ but the election rules are equal": {
			newWorld(withLeaseAge(time.Hour), editFact("db3", func(f *cluster.Fact) { f.ConfigHash, f.RulesHash = "c2", "r1" }),
				func(w *World) { w.RulesHash = "r1" }),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"settings differ only in timing during a rollout": {
			newWorld(withLeaseAge(time.Hour), editFact("db3", func(f *cluster.Fact) { f.ConfigHash, f.RulesHash = "c2", "r2" }),
				func(w *World) { w.RulesHash, w.CompatibleRules = "r1", []string{"r2"} }),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"settings differ in more than timing": {
			newWorld(withLeaseAge(time.Hour), editFact("db3", func(f *cluster.Fact) { f.ConfigHash, f.RulesHash = "c2", "r3" }),
				func(w *World) { w.RulesHash, w.CompatibleRules = "r1", []string{"r2"} }),
			want{why: cluster.ConfigDiffers}},
		"a hung primary is kept during the warm-up": {
			newWorld(hung, withView("db2", cluster.HealthDown, "db1"),
				editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{1_000_000 - 9} })), want{why: cluster.CoolingDown}},
		"a hung primary is replaced after the warm-up despite the cool-down": {
			newWorld(hung, withView("db2", cluster.HealthDown, "db1"),
				editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{1_000_000 - 10} })),
			want{cluster.PhaseFencing, 6, "", cluster.PrimaryHung}},
		"a dead primary right after a failover is replaced": {
			newWorld(withLeaseAge(time.Hour), editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{1_000_000 - 30} })),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"the fourth failover in an hour proceeds if no primary serves": {
			newWorld(withLeaseAge(time.Hour), editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_000, 999_100, 999_200} })),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"the fourth failover waits one second after the third": {
			newWorld(withLeaseAge(time.Hour), editFact("db1", serverDown),
				editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_800, 999_900, 1_000_000} })),
			want{why: cluster.TooManyFailovers}},
		"no backoff if the old primary is healthy again": {
			newWorld(withLeaseAge(time.Hour), editRecord(func(r *cluster.Record) {
				r.FailoverTimes = []int64{999_800, 999_900, 1_000_000}
			})), want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"the tenth failover has a longer backoff": {
			newWorld(withLeaseAge(time.Hour), editFact("db1", serverDown), editRecord(func(r *cluster.Record) {
				r.FailoverTimes = []int64{999_100, 999_200, 999_300, 999_400, 999_500, 999_600, 999_700, 999_800, 999_980}
			})), want{why: cluster.TooManyFailovers}},
		"the backoff is at most 30 seconds": {
			newWorld(withLeaseAge(time.Hour), editFact("db1", serverDown), editRecord(func(r *cluster.Record) {
				r.FailoverTimes = []int64{999_100, 999_200, 999_300, 999_400, 999_500, 999_600, 999_700, 999_800, 999_970}
			})), want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},
		"a check breach does not exceed the hourly limit": {
			newWorld(withBreach("db1", "locks"), failOverOn("locks"),
				editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_000, 999_100, 999_200} })),
			want{why: cluster.TooManyFailovers}},
		"failovers older than an hour do not count": {
			newWorld(withLeaseAge(time.Hour), editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{900_000, 999_100, 999_200} })),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},

		// Fencing.
		"the old primary reports that it is fenced": {
			newWorld(electingAfterDb1, inPhase(cluster.PhaseFencing, 0), primaryFenced(5)),
			want{cluster.PhaseElecting, 6, "", cluster.PrimaryFenced}},
		"no fence report and the lease may be valid": {
			newWorld(electingAfterDb1, inPhase(cluster.PhaseFencing, 0)), want{why: cluster.AwaitingFence}},
		"an adopted primary has had no lease, and its new agent cannot query it": {
			newWorld(electingAfterDb1, inPhase(cluster.PhaseFencing, 0), withLeaseAge(2*time.Second), func(w *World) { w.Lease.Rev = 0 },
				editFact("db1", func(f *cluster.Fact) { f.Server = cluster.ServerFact{State: cluster.ServerStarting} })),
			want{why: cluster.AwaitingFence}},
		"no fence report and the lease has expired": {
			newWorld(electingAfterDb1, inPhase(cluster.PhaseFencing, 0), withLeaseAge(2*time.Second)),
			want{cluster.PhaseElecting, 6, "", cluster.LeaseExpired}},

		// Elections.
		"the failed primary promised first, so the election waits for the others": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100")), want{why: cluster.AwaitingPromises}},
		"the failed primary wins if the others do not promise": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), inPhase(cluster.PhaseElecting, time.Second)),
			want{cluster.PhasePromoting, 6, "db1", cluster.ElectionDecided}},
		"the failed primary wins if no other node is alive": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), editFact("db2", serverDown), editFact("db3", serverDown)),
			want{cluster.PhasePromoting, 6, "db1", cluster.ElectionDecided}},
		"the first replica to promise has no client network": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), withPromise("db2", "0-1-100"), withNetworkState("db2", cluster.HealthDown)),
			want{why: cluster.AwaitingPromises}},
		"the second replica to promise has a client network": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
				withNetworkState("db2", cluster.HealthDown)), want{cluster.PhasePromoting, 6, "db3", cluster.ElectionDecided}},
		"one of two promises is not enough": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100")), want{why: cluster.AwaitingPromises}},
		"two equal promises are decided by name": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100")),
			want{cluster.PhasePromoting, 6, "db2", cluster.ElectionDecided}},
		"the old primary's own promise is enough": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), editRecord(func(r *cluster.Record) { r.Failed = nil })),
			want{cluster.PhasePromoting, 6, "db1", cluster.ElectionDecided}},
		"the election waits for a healthy old primary that is not at fault": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
				editFact("db1", func(f *cluster.Fact) { f.FencedEpoch = 5 }),
				editRecord(func(r *cluster.Record) { r.Failed = nil })), want{why: cluster.AwaitingPromises}},
		"a healthy old primary that promised is elected again": {
			newWorld(electingAfterDb1, withPromise("db1", "0-1-100"), withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
				editRecord(func(r *cluster.Record) { r.Failed, r.Previous = nil, "db3" })),
			want{cluster.PhasePromoting, 6, "db3", cluster.ElectionDecided}},
		"the election does not wait for an old primary that failed": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
				editFact("db1", func(f *cluster.Fact) { f.FencedEpoch = 5 })),
			want{cluster.PhasePromoting, 6, "db2", cluster.ElectionDecided}},
		"a promise for an earlier epoch is ignored": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"),
				editFact("db3", func(f *cluster.Fact) { f.Promise.Epoch = 5 })), want{why: cluster.AwaitingPromises}},
		"both quorums must be satisfied until the marker is acknowledged": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), editRecord(func(r *cluster.Record) {
				r.Quorums = []cluster.AckQuorum{{Epoch: 4, Primary: "db3", Members: []cluster.NodeName{"db1"}, K: 1},
					{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1}}
			})), want{why: cluster.AwaitingPromises}},
		"an empty ack set requires the old primary's promise": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"), editRecord(func(r *cluster.Record) {
				r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1", K: 1}}
			})), want{why: cluster.AwaitingPromises}},
		"the operator forces the election with one promise": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), editRecord(func(r *cluster.Record) { r.Force = true })),
			want{cluster.PhasePromoting, 6, "db2", cluster.ElectionDecided}},
		"asynchronous: the election waits for a live replica": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), asyncMode), want{why: cluster.AwaitingPromises}},
		"asynchronous: the wait for more promises is over": {
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), asyncMode, inPhase(cluster.PhaseElecting, 2*time.Second)),
			want{cluster.PhasePromoting, 6, "db2", cluster.ElectionDecided}},

		// Promotion.
		"the candidate is still applying": {
			newWorld(promotingDb2), want{why: cluster.AwaitingCatchUp}},
		"the candidate stops responding before it holds the lease": {
			newWorld(promotingDb2, inPhase(cluster.PhasePromoting, 3*time.Second), withStaleFact("db2")),
			want{cluster.PhaseFencing, 7, "", cluster.CandidateLost}},
		"the candidate makes no progress": {
			newWorld(promotingDb2, inPhase(cluster.PhasePromoting, 6*time.Second)),
			want{cluster.PhaseFencing, 7, "", cluster.CandidateStalled}},
		"the candidate waits for a source that makes progress": {
			newWorld(promotingDb2, inPhase(cluster.PhasePromoting, 6*time.Second), func(w *World) {
				w.Record.Source, w.Record.Required = "db3", mustParseGTID("0-1-9999")
				source := w.Facts["db3"]
				source.ProgressAt = testNow
				w.Facts["db3"] = source
			}), want{why: cluster.AwaitingCatchUp}},
		"the candidate has not reached the stall timeout": {
			newWorld(promotingDb2, inPhase(cluster.PhasePromoting, 4*time.Second)), want{why: cluster.AwaitingCatchUp}},
		"the candidate serves but its marker is not acknowledged": {
			newWorld(promotingDb2, serves("db2", 6), editFact("db2", func(f *cluster.Fact) { f.MarkerAckedEpoch = 0 })),
			want{why: cluster.AwaitingEpochMarker}},
		"the candidate serves and is still configured as a replica": {
			newWorld(promotingDb2, serves("db2", 6)), want{why: cluster.AwaitingDetach}},
		"the candidate serves and everything is verified": {
			newWorld(promotingDb2, serves("db2", 6), editFact("db2", func(f *cluster.Fact) { f.Server.Replica = cluster.ReplicaFact{} })),
			want{cluster.PhaseSteady, 6, "db2", cluster.EpochBegan}},
		"an unverified endpoint delays the steady phase only until a timeout": {
			newWorld(promotingDb2, serves("db2", 6), editFact("db2", func(f *cluster.Fact) { f.EndpointsEpoch = 0 }),
				inPhase(cluster.PhasePromoting, 6*time.Second)), want{cluster.PhaseSteady, 6, "db2", cluster.EpochBegan}},
		"the candidate's lease expires during verification": {
			newWorld(promotingDb2, serves("db2", 6), withLeaseAge(2*time.Second)),
			want{cluster.PhaseElecting, 7, "", cluster.LeaseExpired}},

		// Switchovers.
		"the primary is still draining": {newWorld(handingOver), want{why: cluster.AwaitingDrain}},
		"the candidate has applied the final position": {newWorld(handingOver, drained),
			want{cluster.PhasePromoting, 7, "db2", cluster.DrainedAndApplied}},
		"the candidate has not reached the final position": {
			newWorld(handingOver, drained, editFact("db2", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-99") })),
			want{why: cluster.AwaitingDrain}},
		"a final position of another handoff does not count": {
			newWorld(handingOver, editFact("db1", func(f *cluster.Fact) {
				f.FinalPosition = &cluster.Position{Epoch: 4, At: mustParseGTID("0-1-1")}
			})), want{why: cluster.AwaitingDrain}},
		"a handoff that times out is rolled back": {
			newWorld(handingOver, inPhase(cluster.PhaseHandoff, 11*time.Second)),
			want{cluster.PhasePromoting, 7, "db1", cluster.HandoffTimedOut}},
		"a handoff whose candidate is lost is rolled back": {
			newWorld(handingOver, withStaleFact("db2")), want{cluster.PhasePromoting, 7, "db1", cluster.HandoffAborted}},
		"the primary dies during the handoff": {
			newWorld(handingOver, withLeaseAge(2*time.Second)), want{cluster.PhaseElecting, 7, "", cluster.LeaseExpired}},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			got := want{why: out.Why}
			if out.Next != nil {
				got.phase, got.epoch, got.primary = out.Next.Phase, out.Next.Epoch, out.Next.Primary
			}
			if got != tt.want {
				t.Fatalf("got %+v (%s), want %+v", got, out.Detail, tt.want)
			}
			endsTerm := out.Next != nil && out.Next.Primary != tt.world.Record.Primary && tt.world.Record.Primary != ""
			if endsTerm && (out.LeaseRev == nil || *out.LeaseRev != tt.world.Lease.Rev) {
				t.Error("a swap that ends an epoch must be guarded by the lease's revision")
			}
		})
	}
}

func asyncMode(w *World) {
	w.Settings.Durability = cluster.Async
	for i := range w.Record.Quorums {
		w.Record.Quorums[i].K, w.Record.Quorums[i].Members = 0, nil
	}
}

// The test checks which operator requests are accepted and which are refused.
func TestRequests_AreAcceptedOrRefusedDependingOnClusterState(t *testing.T) {
	for name, tt := range map[string]struct {
		world   World
		phase   cluster.Phase
		refused bool
	}{
		"a switchover to a replica that keeps up begins": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db3"})), cluster.PhaseHandoff, false},
		"a switchover without a target begins": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover})), cluster.PhaseHandoff, false},
		"a switchover to the primary is refused": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db1"})), "", true},
		"a switchover to an unknown node is refused": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db9"})), "", true},
		"a switchover while another runs is refused": {
			newWorld(electingAfterDb1, withRequest(cluster.Request{Kind: cluster.RequestSwitchover})), "", true},
		"a switchover for an old epoch is refused": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, Epoch: 4})), "", true},
		"a switchover to a diverged replica is refused": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db3"}),
				editFact("db3", func(f *cluster.Fact) { f.Errant = mustParseGTID("0-3-7") })), "", true},
		"a switchover to a node that does not replicate is refused": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db3"}),
				editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false })), "", true},
		"a failover fences a live primary": {
			newWorld(withRequest(cluster.Request{Kind: cluster.RequestFailover})), cluster.PhaseFencing, false},
		"a failover while one runs already is refused": {
			newWorld(electingAfterDb1, withRequest(cluster.Request{Kind: cluster.RequestFailover})), "", true},
		"a forced failover decides a blocked election": {
			newWorld(electingAfterDb1, withRequest(cluster.Request{Kind: cluster.RequestFailover, Force: true})),
			cluster.PhaseElecting, false},
		"a pause":  {newWorld(withRequest(cluster.Request{Kind: cluster.RequestPause})), cluster.PhaseSteady, false},
		"a resume": {newWorld(withRequest(cluster.Request{Kind: cluster.RequestResume})), cluster.PhaseSteady, false},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if tt.refused {
				if out.Next != nil || len(out.Refused) != 1 || out.Refused[0].Refused == "" {
					t.Fatalf("want a refusal with its reason, got %+v", out)
				}
				return
			}
			if out.Next == nil || out.Next.Phase != tt.phase || !slices.Equal(out.DoneRequests, []string{"r1"}) {
				t.Fatalf("want phase %s and the request done, got %+v", tt.phase, out)
			}
		})
	}
}

// TestBootstrapClusterRecord_ChoosesFirstPrimary checks how a cluster gets its first record.
func TestBootstrapClusterRecord_ChoosesFirstPrimary(t *testing.T) {
	fresh := func(w *World) {
		w.RecordRev, w.Record, w.Lease.Rev = 0, cluster.Record{}, 0
		for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
			editFact(n, func(f *cluster.Fact) { f.Epoch, f.ServingEpoch, f.MarkerAckedEpoch = 0, 0, 0 })(w)
		}
	}

	readOnly := editFact("db1", func(f *cluster.Fact) { f.Server.ReadOnly = true })
	alone := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica = cluster.ReplicaFact{} })
	}
	empty := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica, f.Server.Empty = cluster.ReplicaFact{}, true })
	}
	ids := func(w *World) {
		for i, n := range []cluster.NodeName{"db1", "db2", "db3"} {
			editFact(n, func(f *cluster.Fact) { f.Server.ID = uint32(i + 1) })(w)
		}
	}

	// byName makes a node replicate from a host name that is not in the configuration.
	byName := func(n cluster.NodeName, id uint32, has string) worldOption {
		return editFact(n, func(f *cluster.Fact) {
			f.Server.Replica.Source, f.Server.Replica.Foreign, f.Server.Replica.SourceID = "", "db1.example.com:3306", id
			f.Server.Executed, f.Server.Replica.Received = mustParseGTID(has), mustParseGTID(has)
		})
	}

	for name, tt := range map[string]struct {
		world   World
		phase   cluster.Phase
		primary cluster.NodeName
		why     cluster.Reason
	}{
		"a source under another address is identified by server_id": {
			newWorld(fresh, ids, byName("db2", 1, "0-1-100"), byName("db3", 1, "0-1-99")),
			cluster.PhasePromoting, "db1", cluster.Bootstrapped},
		"an external source is not identified as a node": {newWorld(fresh, ids, byName("db2", 9, "0-1-100")),
			"", "", cluster.NoCompleteReplica},
		"a source with a node's server_id but other data is not identified": {newWorld(fresh, ids, byName("db2", 1, "0-1-101")),
			"", "", cluster.NoCompleteReplica},
		"a node has not reported": {newWorld(fresh, withStaleFact("db3")),
			"", "", cluster.AwaitingNodes},
		"a server's read_only is known only from an old status": {newWorld(fresh, editFact("db3", func(f *cluster.Fact) { f.Server.LoginError = "denied" })),
			"", "", cluster.AwaitingNodes},
		"one writable server with replicas is adopted": {newWorld(fresh),
			cluster.PhasePromoting, "db1", cluster.Bootstrapped},
		"a writable server is not adopted if another node has its own data": {newWorld(fresh, alone("db3")),
			"", "", cluster.NoCompleteReplica},
		"two writable servers need the operator": {
			newWorld(fresh, editFact("db2", func(f *cluster.Fact) { f.Server.ReadOnly = false })), "", "", cluster.MultipleWritable},
		"three standalone read-only servers hold an election": {
			newWorld(fresh, readOnly, alone("db2"), alone("db3")), cluster.PhaseElecting, "", cluster.Bootstrapped},
		"the only server with data is adopted": {
			newWorld(fresh, readOnly, empty("db2"), empty("db3")), cluster.PhasePromoting, "db1", cluster.Bootstrapped},
		"a writable server with empty peers is adopted": {newWorld(fresh, empty("db2"), empty("db3")),
			cluster.PhasePromoting, "db1", cluster.Bootstrapped},
		"an empty server next to a replica does not block adoption": {newWorld(fresh, empty("db3")),
			cluster.PhasePromoting, "db1", cluster.Bootstrapped},
		"three empty servers hold an election": {
			newWorld(fresh, readOnly, empty("db1"), empty("db2"), empty("db3")),
			cluster.PhaseElecting, "", cluster.Bootstrapped},
		"empty servers cannot be cloned while commits wait for acks": {
			newWorld(fresh, readOnly, empty("db2"), empty("db3"), func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }),
			"", "", cluster.NoCompleteReplica},
		"different settings block the bootstrap": {
			newWorld(fresh, readOnly, editFact("db3", func(f *cluster.Fact) { f.ConfigHash = "c2" })), "", "", cluster.ConfigDiffers},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			var phase cluster.Phase
			var primary cluster.NodeName
			if out.Next != nil {
				phase, primary = out.Next.Phase, out.Next.Primary
			}
			if phase != tt.phase || primary != tt.primary || out.Why != tt.why {
				t.Fatalf("got %q %q %q (%s), want %q %q %q", phase, primary, out.Why, out.Detail, tt.phase, tt.primary, tt.why)
			}
		})
	}
}

// An agent refuses a record with an older epoch than it has seen, so the first record of a
// re-created store must have a higher epoch than any node remembers.
func TestBootstrapClusterRecord_StartsAboveEveryEpochThatNodesHaveSeen(t *testing.T) {
	noRecord := func(w *World) { w.Record, w.RecordRev = cluster.Record{}, 0 }
	remembers := func(n cluster.NodeName, seen, marker cluster.Epoch) func(*World) {
		return editFact(n, func(f *cluster.Fact) { f.NewestSeenEpoch, f.Server.Marker = seen, marker })
	}
	for name, tt := range map[string]struct {
		world World
		want  cluster.Epoch
	}{
		"no node remembers an epoch": {
			newWorld(noRecord, remembers("db1", 0, 0), remembers("db2", 0, 0), remembers("db3", 0, 0)), 1},
		"an agent has seen more than the others": {
			newWorld(noRecord, remembers("db1", 6, 6), remembers("db2", 9, 6), remembers("db3", 0, 0)), 10},
		"only the markers in the data remember epochs": {
			newWorld(noRecord, remembers("db1", 0, 7), remembers("db2", 0, 7), remembers("db3", 0, 6)), 8},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if out.Next == nil || out.Next.Epoch != tt.want ||
				!slices.ContainsFunc(out.Next.Quorums, func(q cluster.AckQuorum) bool { return q.Epoch == tt.want }) {
				t.Errorf("%s %s: %+v, want epoch %d", out.Why, out.Detail, out.Next, tt.want)
			}
		})
	}

	old := newWorld(func(w *World) { w.StoreRollback = "the record is of epoch 1" })
	if out := Next(old, testNow); out.Next != nil || out.Why != cluster.StoreRolledBack {
		t.Errorf("a record from a rolled-back store was used: %+v", out)
	}
}

func TestAckSet_AddsAndRemovesReplicas(t *testing.T) {
	cut := func(at string, names ...cluster.NodeName) worldOption {
		return editFact("db1", func(f *cluster.Fact) { f.CutReplicas, f.CutPosition = names, mustParseGTID(at) })
	}
	empty := editRecord(func(r *cluster.Record) { r.Quorums[0].Members = nil })
	only := func(n cluster.NodeName) worldOption {
		return editRecord(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{n} })
	}
	acknowledgesNot := func(n cluster.NodeName) worldOption {
		return editFact(n, func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })
	}
	for name, tt := range map[string]struct {
		world   World
		why     cluster.Reason
		members []cluster.NodeName
		joining cluster.NodeName
	}{
		"no member leaves before it is cut off": {newWorld(seenFrom("db1")), cluster.NoReason, nil, ""},
		"a member leaves when the other has the cut position": {newWorld(seenFrom("db1"), cut("0-1-100", "db3")),
			cluster.AckSetLeft, []cluster.NodeName{"db2"}, ""},
		"no member leaves before the other has the cut position": {
			newWorld(seenFrom("db1"), cut("0-1-101", "db3")), cluster.NoReason, nil, ""},
		"the last member leaves and the set is empty": {
			newWorld(seenFrom("db1"), only("db2"), cut("0-1-101", "db2", "db3")), cluster.AckSetLeft, []cluster.NodeName{}, ""},
		"the last member stays with alone: wait": {
			newWorld(seenFrom("db1"), only("db2"), cut("0-1-101", "db2", "db3"),
				func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }), cluster.NoReason, nil, ""},
		"only the primary changes the ack set": {
			newWorld(seenFrom("db2"), cut("0-1-100", "db3")), cluster.NoReason, nil, ""},
		"a replica that caught up enters before it acknowledges": {newWorld(seenFrom("db1"), only("db2"), acknowledgesNot("db3")),
			cluster.AckSetJoined, []cluster.NodeName{"db2", "db3"}, ""},
		"a replica far behind does not enter": {
			newWorld(seenFrom("db1"), only("db2"), editFact("db1", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-5000") })),
			cluster.NoReason, nil, ""},
		"a replica that is cut off does not enter": {
			newWorld(seenFrom("db1"), only("db2"), cut("0-1-100", "db3")), cluster.NoReason, nil, ""},
		"a replica first becomes the joining node of an empty set": {newWorld(seenFrom("db1"), empty),
			cluster.AckSetJoining, nil, "db2"},
		"the joining replica enters once it has the checkpoint": {
			newWorld(seenFrom("db1"), empty, editRecord(func(r *cluster.Record) { r.Joining = "db2" })), cluster.AckSetJoined,
			[]cluster.NodeName{"db2"}, ""},
		"the joining replica does not enter before it acknowledges": {
			newWorld(seenFrom("db1"), empty, editRecord(func(r *cluster.Record) { r.Joining = "db2" }), acknowledgesNot("db2")),
			cluster.NoReason, nil, ""},
		"the joining replica does not enter before commits wait": {
			newWorld(seenFrom("db1"), empty, editRecord(func(r *cluster.Record) { r.Joining = "db2" }),
				editFact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Enabled = false })), cluster.NoReason, nil, ""},
		"a replica that lost its own transactions enters before it replicates": {
			newWorld(seenFrom("db1"), only("db2"), editFact("db1",
				func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-100,0-7-95") }),
				editFact("db3", func(f *cluster.Fact) {
					f.Server.ID, f.Server.Executed, f.Server.Replica = 7, mustParseGTID("0-1-50,0-7-90"), cluster.ReplicaFact{}
				})), cluster.AckSetJoined, []cluster.NodeName{"db2", "db3"}, ""},
		"an unresponsive joining replica is dropped": {
			newWorld(seenFrom("db1"), empty, editRecord(func(r *cluster.Record) { r.Joining = "db2" }), withStaleFact("db2"),
				cut("0-1-100", "db2")), cluster.AckSetLeft, []cluster.NodeName{}, ""},
		"a joining replica that is cut off is dropped despite its fact": {
			newWorld(seenFrom("db1"), empty, editRecord(func(r *cluster.Record) { r.Joining = "db2" }), cut("0-1-100", "db2")),
			cluster.AckSetLeft, []cluster.NodeName{}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if out.Why != tt.why {
				t.Fatalf("got %q (%s), want %q", out.Why, out.Detail, tt.why)
			}
			if out.Next == nil {
				return
			}
			if got := out.Next.CurrentAckQuorum().Members; !slices.Equal(got, tt.members) || out.Next.Joining != tt.joining {
				t.Errorf("members %v, joining %q; want %v, %q", got, out.Next.Joining, tt.members, tt.joining)
			}
			if out.Next.Epoch != 5 || out.Next.Primary != "db1" {
				t.Errorf("the epoch must not change, got epoch %d of %s", out.Next.Epoch, out.Next.Primary)
			}
		})
	}
}

func withBreach(n cluster.NodeName, check string) func(*World) {
	return editFact(n, func(f *cluster.Fact) {
		f.CheckBreaches = []cluster.CheckBreach{{Check: check, Detail: check + ": too much"}}
	})
}

// primaryFenced makes db1 report, after its latest renewal, that it is fenced.
func primaryFenced(epoch cluster.Epoch) worldOption {
	return func(w *World) {
		editFact("db1", func(f *cluster.Fact) { f.FencedEpoch, f.Server.State = epoch, cluster.ServerStopped })(w)
		s := w.Facts["db1"]
		s.Rev = w.Lease.Rev + 1
		w.Facts["db1"] = s
	}
}

func failOverOn(checks ...string) func(*World) {
	return func(w *World) { w.Settings.FailOverOn = checks }
}

// An upgrade that restarts one server after another must not use up the hourly failover limit.
func TestFailoverLimits_DoNotCountOrderlyShutdown(t *testing.T) {
	for shutDown, counted := range map[bool]int{true: 0, false: 1} {
		w := newWorld(primaryFenced(5), editFact("db1", func(f *cluster.Fact) {
			f.Server.State, f.Server.ShutDown = cluster.ServerStopped, shutDown
		}))
		if o := Next(w, testNow); o.Next == nil || len(o.Next.FailoverTimes) != counted {
			t.Errorf("shut down %t: the record becomes %+v, want %d counted failovers", shutDown, o.Next, counted)
		}
	}
}

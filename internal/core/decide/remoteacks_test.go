package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withTwoSites puts db1 and db2 at site a, and db3 at site b. Only db3 acknowledges.
func withTwoSites(w *World) {
	w.Self = "db1"
	w.Settings.AcrossSites = true
	for i, site := range []string{"a", "a", "b"} {
		w.Settings.Nodes[i].Site = site
	}
	w.Record.Quorums[0].Members = []cluster.NodeName{"db3"}
	editFact("db2", func(f *cluster.Fact) { f.Server.Replica.SemiSync = false })(w)
}

func withAckMembers(names ...cluster.NodeName) worldOption {
	return editRecord(func(r *cluster.Record) { r.Quorums[0].Members = names })
}

var commitsStalled = editFact("db1", func(f *cluster.Fact) { f.Server.SemiSyncSource.Stuck = true })

// observedFor updates the ack tracking every 100 ms for the duration d, ending at testNow.
func (w World) observedFor(d time.Duration) World {
	var a RemoteSiteAckTracker
	silent := w.AckMissingSince
	for now := testNow.Add(-d); now <= testNow; now = now.Add(100 * time.Millisecond) {
		silent = TrackMissingAcks(silent, w, now)
		w.AckMissingSince = silent
		a = a.Update(w, now)
	}
	w.RemoteAcks = a
	return w
}

func TestAckSet_PrefersReplicasAtOtherSites(t *testing.T) {
	down := editFact("db3", func(f *cluster.Fact) { f.Server.State, f.Server.Replica.Receiver = cluster.ServerStopped, false })
	for name, tt := range map[string]struct {
		world World
		enter cluster.NodeName // the node that should enter the ack set
		spare cluster.NodeName // the node that may leave the ack set
	}{
		"remote replica acknowledges, so no local one joins": {newWorld(withTwoSites).observedFor(time.Minute), "", ""},
		"commits have stalled briefly": {
			newWorld(withTwoSites, commitsStalled).observedFor(900 * time.Millisecond), "", ""},
		"commits have stalled for a lease": {
			newWorld(withTwoSites, commitsStalled).observedFor(1200 * time.Millisecond), "db2", ""},
		"remote server is down": {newWorld(withTwoSites, down).observedFor(200 * time.Millisecond), "db2", ""},
		"remote replica is in maintenance": {
			newWorld(withTwoSites, inMaintenance("db3")).observedFor(200 * time.Millisecond), "db2", ""},
		"remote replica is rejoining": {
			newWorld(withTwoSites, withRejoin("db3")).observedFor(200 * time.Millisecond), "db2", ""},
		"local replica substitutes while the remote one is down": {
			newWorld(withTwoSites, withAckMembers("db2"), down).observedFor(time.Minute), "", ""},
		"remote replica returns": {newWorld(withTwoSites, withAckMembers("db2")).observedFor(time.Minute), "db3", ""},
		"remote replica is on probation": {
			newWorld(withTwoSites, withAckMembers("db2", "db3"), withSemiSync("db2")).observedFor(2 * time.Second), "", ""},
		"remote replica has passed probation": {
			newWorld(withTwoSites, withAckMembers("db2", "db3"), withSemiSync("db2")).observedFor(4 * time.Second), "", "db2"},
		"remote replica has not caught up": {newWorld(withTwoSites, withAckMembers("db2", "db3"), withSemiSync("db2"),
			editFact("db1", func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-101") })).observedFor(time.Minute), "", ""},
		"local replica joins to recover its own transactions": {
			newWorld(withTwoSites, lostOwnTransactions("db2")).observedFor(time.Minute), "db2", ""},
		"local replica stays until it has recovered them": {newWorld(withTwoSites, withAckMembers("db2", "db3"), lostOwnTransactions("db2"), withSemiSync("db2"),
			editFact("db2", func(f *cluster.Fact) {
				f.Server.Replica.Source, f.Server.Replica.Started, f.Server.Replica.Receiver = "db1", true, true
			})).observedFor(time.Minute), "", ""},
		"two acks allow one local replica": {
			newWorld(withTwoSites, func(w *World) { w.Settings.Acks, w.Record.Quorums[0].K = 2, 2 }).observedFor(time.Minute), "db2", ""},
		"empty ack set prefers the remote replica": {
			newWorld(withTwoSites, withAckMembers()).observedFor(time.Minute), "db3", ""},
		"cross-site acks are disabled": {newWorld(withTwoSites, func(w *World) { w.Settings.AcrossSites = false }).observedFor(time.Minute), "db2",
			""},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			var enters cluster.NodeName
			if out.Next != nil {
				enters = out.Next.Joining
				for _, m := range out.Next.CurrentAckQuorum().Members {
					if !slices.Contains(tt.world.Record.CurrentAckQuorum().Members, m) {
						enters = m
					}
				}
			}

			if enters != tt.enter {
				t.Errorf("%q enters the ack set, want %q: %s", enters, tt.enter, out.Detail)
			}
			var want []cluster.NodeName
			if tt.spare != "" {
				want = append(want, tt.spare)
			}
			if got := tt.world.RemoteAcks.RemovableLocalAckMembers(tt.world, testNow); !slices.Equal(got, want) {
				t.Errorf("%v may leave the ack set, want %v", got, want)
			}
		})
	}
}

func withSemiSync(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) { f.Server.Replica.SemiSync = true })
}

// lostOwnTransactions makes n a former primary that lost the end of its binary log, which the other
// nodes have.
func lostOwnTransactions(n cluster.NodeName) worldOption {
	return func(w *World) {
		for _, m := range []cluster.NodeName{"db1", "db3"} {
			editFact(m, func(f *cluster.Fact) { f.Server.Executed = mustParseGTID("0-1-100,0-7-95") })(w)
		}
		editFact(n, func(f *cluster.Fact) {
			f.Server.ID, f.Server.Executed, f.Server.Replica = 7, mustParseGTID("0-1-50,0-7-90"), cluster.ReplicaFact{Applier: true}
		})(w)
	}
}

// The link between two sites fails repeatedly. Each failure blocks commits until it is detected, so
// the probation of the remote site must grow.
func TestRemoteSite_MustStayHealthyLongerAfterEachOutage(t *testing.T) {
	both := newWorld(withTwoSites, withAckMembers("db2", "db3"), withSemiSync("db2"))
	cut := newWorld(withTwoSites, withAckMembers("db2", "db3"), withSemiSync("db2"),
		editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Receiver = false }))
	now := testNow
	var a RemoteSiteAckTracker
	observe := func(w World) World {
		now = now.Add(100 * time.Millisecond)
		w.StoreRecoveredAt = now // keep all facts fresh
		w.AckMissingSince = TrackMissingAcks(nil, w, now)
		a = a.Update(w, now)
		w.RemoteAcks = a
		return w
	}

	var trials []time.Duration
	for range 12 {
		for range 15 {
			observe(cut)
		}
		if !a.Unavailable {
			t.Fatal("the remote site was down for longer than a lease, but is not marked unavailable")
		}
		from := now
		for w := observe(both); len(a.RemovableLocalAckMembers(w, now)) == 0; w = observe(both) {
			if now.Sub(from) > time.Hour {
				t.Fatal("the probation of the remote site never ends")
			}
		}
		trials = append(trials, now.Sub(from).Round(time.Second))
	}

	if !slices.IsSorted(trials) || trials[0] > 4*time.Second || trials[1] < 2*trials[0] || trials[11] != maxRemoteProbation {
		t.Errorf("unexpected probation periods: %v", trials)
	}
	for range 36000 {
		observe(both)
	}
	observe(cut)
	for range 15 {
		observe(cut)
	}
	from := now
	for w := observe(both); len(a.RemovableLocalAckMembers(w, now)) == 0; w = observe(both) {
	}
	if got := now.Sub(from).Round(time.Second); got != trials[0] {
		t.Errorf("got probation %s after an hour without outages, want the initial value", got)
	}
}

// The test checks the ack set with which a new epoch starts.
func TestInitialAckSet_DependsOnSiteOfNewPrimary(t *testing.T) {
	four := func(w *World) {
		w.Settings.Nodes = append(w.Settings.Nodes, cluster.Node{Name: "db4", Role: cluster.DataRole, Site: "b"})
		f := w.Facts["db3"]
		f.Value.Node, f.Value.Agent, f.Value.Server.Incarnation = "db4", "a-db4", "s-db4"
		w.Facts["db4"] = f
		w.Record.Quorums[0].Members = []cluster.NodeName{"db3", "db4"}
	}

	// The lost nodes reported recently, but have not seen the election.
	siteLost := func(w *World) {
		withFactAge("db1", 1100*time.Millisecond)(w)
		withFactAge("db2", 1100*time.Millisecond)(w)
	}
	takePart := func(w *World) {
		for _, n := range w.Settings.DataNodes() {
			editFact(n, func(f *cluster.Fact) { f.Epoch = 6 })(w)
		}
	}

	handedTo := func(to cluster.NodeName) worldOption {
		return func(w *World) {
			w.Record.Phase, w.Record.Candidate = cluster.PhaseHandoff, to
			editFact("db1", func(f *cluster.Fact) {
				f.FinalPosition = &cluster.Position{Epoch: 5, At: mustParseGTID("0-1-100")}
				f.Server.ReadOnly = true
			})(w)
		}
	}

	for name, tt := range map[string]struct {
		world   World
		primary cluster.NodeName
		want    []cluster.NodeName
	}{
		"failover within the site": {newWorld(withTwoSites, four, electingAfterDb1, takePart, editFact("db1", serverDown),
			withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"), withPromise("db4", "0-1-100")),
			"db2", []cluster.NodeName{"db3", "db4"}},
		"the primary's site is lost and no remote replica remains": {
			newWorld(withTwoSites, four, electingAfterDb1, siteLost, withPromise("db3", "0-1-100"), withPromise("db4", "0-1-100"),
				editFact("db3", func(f *cluster.Fact) { f.Epoch = 6 }), editFact("db4", func(f *cluster.Fact) { f.Epoch = 6 })),
			"db3", []cluster.NodeName{"db4"}},
		"switchover within the site": {newWorld(withTwoSites, four, handedTo("db2")), "db2", []cluster.NodeName{"db3", "db4"}},
		"switchover to another site": {newWorld(withTwoSites, four, handedTo("db3")), "db3", []cluster.NodeName{"db1", "db2"}},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if out.Next == nil || out.Next.Primary != tt.primary {
				t.Fatalf("%s is not promoted: %s %s %+v", tt.primary, out.Why, out.Detail, out.Next)
			}
			if got := out.Next.CurrentAckQuorum().Members; !slices.Equal(got, tt.want) {
				t.Errorf("the ack set is %v, want %v", got, tt.want)
			}
		})
	}
}

// The promise of a remote replica covers every acknowledged write, but that replica is usually not
// the preferred primary.
func TestElection_WaitsForCandidateAtSameSite(t *testing.T) {
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"the local replica has not promised yet": {newWorld(withTwoSites, electingAfterDb1, withPromise("db3", "0-1-100")), ""},
		"the local replica has promised and fetches": {newWorld(withTwoSites, electingAfterDb1, withPromise("db3", "0-1-101"),
			withPromise("db2", "0-1-100")), "db2"},
		"the local replica does not respond": {newWorld(withTwoSites, electingAfterDb1, withPromise("db3", "0-1-100"),
			withFactAge("db2", 1100*time.Millisecond)), "db3"},
		"the wait for the local replica has timed out": {newWorld(withTwoSites, electingAfterDb1, withPromise("db3", "0-1-100"),
			inPhase(cluster.PhaseElecting, time.Second)), "db3"},
		"the operator requested the remote replica": {newWorld(withTwoSites, electingAfterDb1, withPromise("db3", "0-1-100"),
			editRecord(func(r *cluster.Record) { r.Candidate = "db3" })), "db3"},
	} {
		t.Run(name, func(t *testing.T) {
			got, out := cluster.NodeName(""), Next(tt.world, testNow)
			if out.Next != nil {
				got = out.Next.Primary
			}
			if got != tt.want {
				t.Errorf("%q is chosen, want %q: %s", got, tt.want, out.Detail)
			}
		})
	}
}
